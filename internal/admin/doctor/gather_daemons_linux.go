package doctor

import (
	"context"

	"github.com/haobox/haobox/internal/daemon"
)

// daemons looks at the processes of this machine, and asks fenced for the reports of all nodes.
func (e examiner) daemons(ctx context.Context, _ *Facts) (answer, error) {
	replaced, reports := daemon.Replaced(e.env), daemon.AskReports(ctx, e.env, machineLimit)
	return func(f *Facts) { f.Replaced, f.Reports = replaced, reports }, nil
}
