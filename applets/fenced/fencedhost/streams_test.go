//go:build linux

package fencedhost

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// stillWorld is the world of a fenced to which nothing happens after its start.
type stillWorld struct {
	fenced.World
	conf *config.Config
}

func (stillWorld) Now() time.Time              { return time.Unix(1, 0) }
func (stillWorld) After(time.Duration, func()) {}
func (stillWorld) Engine() cluster.Engine      { return enginetest.Silent{} }
func (stillWorld) Log(slog.Level, string)      {}
func (stillWorld) Changed()                    {}
func (w stillWorld) Conf() *config.Config      { return w.conf }

// The reader leaves while the loop is busy, so the loop subscribes it only after its request has ended.
func TestStream_ForgetsAReaderThatLeavesEarly(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf",
		[]byte(`<cluster name="c"><clusternodes><clusternode name="n1" nodeid="1"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	world := stillWorld{conf: config.Decode(doc)}
	loop := daemon.StartLoop(t.Context(), platform.SystemClock{})
	h := &daemonHost{
		Daemon: fenced.New(world, nil), d: &daemon.Daemon{Loop: loop}, subscribers: map[*subscriber]bool{},
	}
	if err := h.Start(nil); err != nil {
		t.Fatal(err)
	}
	busy := make(chan struct{})
	loop.Post(func() { <-busy })
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	h.streamNodes(ended, func() func(api.FenceNode) error { return func(api.FenceNode) error { return nil } })
	close(busy)

	var left int
	if err := loop.Do(t.Context(), func() { left = len(h.subscribers) }); err != nil || left != 0 {
		t.Errorf("got %d subscribers and the error %v, want neither", left, err)
	}
}
