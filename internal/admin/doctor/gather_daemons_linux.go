package doctor

import (
	"context"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/daemon/health"
)

// daemonLimit bounds each question to a daemon, as in "haobox status".
const daemonLimit = 5 * time.Second

// daemons looks at the processes of this machine, and asks its daemons what "haobox status" asks them.
func (e examiner) daemons(ctx context.Context, _ *Facts) (answer, error) {
	replaced := daemon.Replaced(e.env)
	facts, err := status.Facts(ctx, e.env, daemonLimit)
	var problems []api.Problem
	// A node that has yet to start is no fault, and other checks report a configuration that cannot be read.
	if err == nil && (!api.IsNotRunning(facts.RGManager) || !api.IsNotRunning(facts.Fenced)) {
		problems = health.Judge(facts).Problems
	}
	return func(f *Facts) { f.Replaced, f.Reports, f.Problems = replaced, facts.Reports, problems }, nil
}
