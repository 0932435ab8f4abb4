//go:build linux

package machine

import (
	"context"

	"github.com/haobox/haobox/internal/admin/drill"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/alert"
)

// NewKey has all nodes switch to a new key. It refuses while one of them is down.
func (m *machine) NewKey(ctx context.Context) (rollout.KeyChange, error) {
	return m.rollout.NewKey(ctx, false)
}

// TestAlert sends the event of "haobox test-alert".
func (m *machine) TestAlert(ctx context.Context, conf *config.Config, to config.Alert) error {
	host := localnode.DisplayName(ctx, m.env, conf)
	e := alert.Notification{Kind: "test", Node: host, Text: "this is a test from " + host}
	return daemon.SendAlert(ctx, m.env, to, daemon.StampAlert(m.env, conf, e))
}

// PrepareDrill returns what RunDrill would do now.
func (m *machine) PrepareDrill(ctx context.Context, r api.DrillRequest) (api.Drill, error) {
	return drill.Prepare(ctx, m.env, r)
}

// RunDrill leads a drill.
func (m *machine) RunDrill(ctx context.Context, r api.DrillRequest, progress func(api.Drill)) (api.Drill, error) {
	return drill.Run(ctx, m.env, r, progress)
}
