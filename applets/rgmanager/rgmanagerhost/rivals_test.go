//go:build linux

package rgmanagerhost

import (
	"context"
	"errors"
	"os"
	"path"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestInspection_ValidFor(t *testing.T) {
	t.Parallel()
	resources, now := &resource.Set{}, time.Now()
	for name, c := range map[string]struct {
		last inspection
		want bool
	}{
		"none yet":                {inspection{}, false},
		"the periodic one":        {inspection{resources: resources, ended: now.Add(-inspectEvery)}, true},
		"the next one is overdue": {inspection{resources: resources, ended: now.Add(-2 * inspectEvery)}, false},
		"another configuration":   {inspection{resources: &resource.Set{}, ended: now}, false},
	} {
		if got := c.last.validFor(resources, now); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

// stillWorld is the world of an rgmanager without services, to which nothing happens after its start.
type stillWorld struct {
	rgmanager.World
	conf *config.Config
}

func (stillWorld) Now() time.Time              { return time.Unix(1, 0) }
func (stillWorld) After(time.Duration, func()) {}
func (stillWorld) Engine() cluster.Engine      { return enginetest.Silent{} }
func (stillWorld) Do(executor.Action)          {}
func (stillWorld) Stepped()                    {}
func (w stillWorld) Conf() *config.Config      { return w.conf }

func (stillWorld) Services(*config.Config) (*resource.Set, []config.LeftOut) {
	return &resource.Set{}, nil
}

// The client leaves while the loop is busy, so the loop asks the question only after the request has ended.
func TestQueryMembers_ForgetsAClientThatLeavesEarly(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t).Env
	env.FS = host.NewFS(platformtest.ShortDir(t))
	err := errors.Join(env.FS.MkdirAll(path.Dir(config.Path), 0o755), env.FS.WriteFile(config.Path,
		[]byte(`<cluster name="c" config_version="1"><logging to_syslog="no"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes></cluster>`), 0o600))
	if err != nil {
		t.Fatal(err)
	}
	var h *daemonHost
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	cfg := daemon.Config{Name: "rgmanager", Signals: make(chan os.Signal)}
	// The function runs in the loop, and so keeps it busy.
	err = daemon.Run(t.Context(), env, cfg, func(_ context.Context, d *daemon.Daemon) error {
		h = newDaemonHost(d, Options{})
		h.Daemon = rgmanager.New(stillWorld{conf: d.Conf()}, executor.Options{})
		if err := h.Start(nil); err != nil {
			return err
		}
		if _, _, err := h.queryMembers(ended, "", time.Hour); !errors.Is(err, context.Canceled) {
			t.Errorf("got %v, want a cancellation", err)
		}
		d.Loop.Post(func() { d.Stop(nil) })
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if h.queries.lastID != 1 || len(h.queries.asked) != 0 {
		t.Errorf("%d of %d questions are still open, want 0 of 1", len(h.queries.asked), h.queries.lastID)
	}
}
