// This file lists the inspections: the parts of a status check that report problems, but never fail it.

package postgres

import (
	"context"

	"github.com/haobox/haobox/conf/resource"
)

// An inspection adds what it finds out about a responsive server to the result of a check. It must end with ctx,
// and it never fails the check.
type inspection func(ctx context.Context, standby bool, found *resource.Health)

// inspections returns those that run in each check, in their order.
func (ck checker) inspections() []inspection {
	return []inspection{
		ck.replication.inspectPromise, // It looks for settings with which a failover could lose commits.
		ck.archive.inspectArchive,
		ck.inspectPromotable,
		ck.access.inspectAdmission, // It keeps the entries for the nodes in pg_hba.conf up to date.
		ck.login.inspectPassword,
		ck.conf.inspectConfiguration,
		ck.conf.inspectSlots,
	}
}

// inspect sets Report.Health of a server that answers.
func (ck checker) inspect(ctx context.Context, standby bool) {
	ck.call.Report.Health = &resource.Health{}
	for _, inspect := range ck.inspections() {
		inspect(ctx, standby, ck.call.Report.Health)
	}
}
