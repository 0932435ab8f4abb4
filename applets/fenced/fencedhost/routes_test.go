//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"net/http"
	"os"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestServe_Ending: the control socket outlives the loop. A request that comes in
// between is not carried out, so it must not succeed.
func TestServe_Ending(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t).Env
	env.FS = host.NewFS(platformtest.ShortDir(t))
	ask := func() {
		for _, path := range []string{"/v1/join", "/v1/ack", "/v1/external", "/v1/disarm"} {
			err := api.NewClient(env.FS).Raw(api.Fenced).Do(t.Context(), "POST", path, struct{}{}, nil)
			if e, is := errors.AsType[*unixhttp.Error](err); !is || e.Status != http.StatusServiceUnavailable {
				t.Errorf("%s: got %v, want the status 503", path, err)
			}
		}
	}
	cfg := daemon.Config{Name: Name, NoConfig: true, Signals: make(chan os.Signal)}
	err := daemon.Run(t.Context(), env, cfg, func(_ context.Context, d *daemon.Daemon) error {
		(&daemonHost{d: d}).serve()
		d.OnStop(ask)
		d.Stop(nil)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
