package rivals

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/severity"
)

// A "claim" names the units or the mount of a resource, which only the cluster may start. A "rival" is anything else
// that would start them. This file finds the rivals of resources that a new configuration adds, and the calls of
// systemctl that end them.

// Remedy is a call of systemctl that ends a rival.
type Remedy struct {
	// Verb is "disable" or "stop".
	Verb, Unit string
}

// InspectNew examines the node for claims that the cluster is about to take over. It returns the remedies for their
// rivals, and a finding for each rival that has no remedy. current are the claims that the cluster has now. No remedy
// stops a unit that the cluster runs for one of these.
func (n Node) InspectNew(
	ctx context.Context, claims, current []Claim,
) (remedies []Remedy, found []api.Finding, err error) {
	s := &inspection{Node: n, beforeStart: true}
	err = s.checkUnits(ctx, claims)
	if err != nil {
		return nil, nil, err
	}
	// The same inspection of the units that the cluster starts itself (Own) yields a "stop" for each that is running.
	// Those are the stops to leave out.
	ours := &inspection{Node: n}
	if slices.ContainsFunc(s.all, func(x conditionalFinding) bool { return x.remedy.Verb == "stop" }) {
		err = ours.checkUnits(ctx, slices.DeleteFunc(slices.Clone(current), func(c Claim) bool { return !c.Own }))
		if err != nil {
			return nil, nil, err
		}
	}
	for _, x := range s.all {
		runByCluster := x.remedy.Verb == "stop" &&
			slices.ContainsFunc(ours.all, func(o conditionalFinding) bool { return o.remedy == x.remedy })
		if x.remedy == (Remedy{}) {
			found = append(found, x.Finding)
		} else if !runByCluster && !slices.Contains(remedies, x.remedy) {
			remedies = append(remedies, x.remedy)
		}
	}
	// checkMounts gives a warning for a line in fstab, and a problem for what is mounted now. For a new resource, the
	// line is a problem, because a boot would mount the disk a second time. What is mounted now is left out, because
	// the check of the resource agent covers it.
	s.all = nil
	err = s.checkMounts(claims)
	for _, x := range s.all {
		if x.Verdict == severity.Warning {
			x.Verdict = severity.Problem
			found = append(found, x.Finding)
		}
	}
	return remedies, found, err
}
