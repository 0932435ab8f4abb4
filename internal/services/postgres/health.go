package postgres

import (
	"context"

	"github.com/haobox/haobox/internal/config/resource"
)

// An inspection adds what it finds out about a server that answers to the result of a check. It must end with ctx,
// and it never fails the check.
type inspection func(p instance, ctx context.Context, standby bool, found *resource.Health)

// inspections run in each check, in this order.
var inspections = []inspection{
	// One on each line.
	instance.inspectArchive,
	instance.inspectFitness,
	instance.inspectAdmission,
	instance.inspectDigests,
	instance.inspectSettings,
	instance.inspectSlots,
}

// inspect sets Report.Health of a server that answers.
func (p instance) inspect(ctx context.Context, standby bool) {
	p.Report.Health = &resource.Health{}
	for _, look := range inspections {
		look(p, ctx, standby, p.Report.Health)
	}
}
