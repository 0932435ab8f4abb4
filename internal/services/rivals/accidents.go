package rivals

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/agents/initsys"
	"github.com/haobox/haobox/internal/util/severity"
	"github.com/haobox/haobox/platform"
)

// Activity is what has just happened to the units of a node.
type Activity struct {
	// Started are the units that have been started.
	Started []string
	// Transaction names the package transaction during which that was, or is "".
	Transaction string
}

// Accidents returns the calls of systemctl that undo what a package or a trigger (a socket, timer or path unit) has
// done to a unit that only the cluster may start. c is the claim of a systemd resource, and so has exactly one unit.
//
//   - Units are disabled only after a package transaction.
//   - Units are stopped only if one of them has just been started, during a transaction or while a trigger is active.
//     Any other start is presumably an administrator's, and is left alone.
//
// The caller must leave out the stops if the cluster is running the unit here.
func (n Node) Accidents(ctx context.Context, c Claim, a Activity) ([]Remedy, error) {
	// The remedies are the stops and disables that a takeover of the unit would need now. found has what those would
	// not cure. If that includes a problem, the unit is left to an administrator.
	remedies, found, err := n.InspectNew(ctx, []Claim{c}, nil)
	needsPerson := slices.ContainsFunc(found, func(f api.Finding) bool { return f.Verdict == severity.Problem })
	if len(remedies) == 0 || needsPerson {
		return nil, err // For a claim without a mount point, an error always comes without remedies.
	}
	// The group is the unit with the others that belong to it, such as its triggers.
	group, err := initsys.UnitGroupOf(ctx, n.Units.Describe, c.Units[0])
	if err != nil {
		return nil, err
	}
	byPackage := a.Transaction != ""
	unintended := byPackage || slices.ContainsFunc(group.Triggers, (*platform.Unit).Up)
	stop := unintended && slices.ContainsFunc(a.Started, group.Has)
	return slices.DeleteFunc(remedies, func(r Remedy) bool {
		if r.Verb == "stop" {
			return !stop
		}
		return !byPackage // The only other verb is "disable".
	}), nil
}
