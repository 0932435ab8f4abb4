package status

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

const (
	// readinessLimit is how long Shortfalls waits for the first check of a node. Our choice: an agent has 20 s for
	// validate-all.
	readinessLimit = 30 * time.Second
	// readinessPause is the time between two questions. Our choice.
	readinessPause = 100 * time.Millisecond
)

// Shortfalls waits until this node has checked whether it could start the services that it may have to take, and
// returns what it lacks. known is false if rgmanager has not said that in time.
func Shortfalls(ctx context.Context, env platform.Env) (lacks []api.Shortfall, known bool) {
	ctx, cancel := context.WithTimeout(ctx, readinessLimit)
	defer cancel()
	for range platform.Poll(ctx, env.Clock, readinessPause, platform.NoLimit) {
		st, err := api.GetStatus.Call(ctx, api.NewClient(env.FS).WithLimit(pageLimit))
		if api.IsNotRunning(err) {
			return nil, false
		}
		if err == nil {
			i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Local && n.RGManager && !n.Checking })
			if i >= 0 {
				return st.Nodes[i].Lacks, true
			}
		}
	}
	return nil, false
}
