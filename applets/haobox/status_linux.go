package haobox

import (
	"context"

	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/internal/overview"
)

// facts asks the daemons of this node, and where rgmanager does not answer, the
// cluster engine.
func (t tool) facts(ctx context.Context) (f overview.Facts, err error) {
	fenced := daemon.Client(t.env, "fenced")
	fenced.Limit = daemonLimit
	f.Fenced = fenced.Do(ctx, "GET", "/v1/domain", nil, &f.Domain)
	f.Domain.DisarmedUntil = f.Domain.DisarmedUntil.Local()
	if f.Fenced == nil {
		f.Fenced = fenced.Do(ctx, "GET", "/v1/nodes", nil, &f.Nodes)
	}
	if f.Fenced == nil {
		f.Fenced = fenced.Do(ctx, "GET", "/v1/history", nil, &f.History)
	}
	a, err := daemon.AskStatus(ctx, t.env, daemonLimit)
	f.Status, f.RGManager, f.Engine = a.Status, a.RGManager, a.Engine
	return f, err
}
