package rivals

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/util/finding"
)

// A "claim" names the units or the mount of a resource, which only the cluster may start. A "rival" is anything else
// that would start them. This file finds the rivals of resources that a new configuration adds.

// InspectNew examines the node for claims that the cluster is about to take over. It returns the units that have to be
// stopped for that, and a finding for each other rival. current are the claims that the cluster has now. It leaves out
// the units that the cluster runs for one of these.
func (n Node) InspectNew(
	ctx context.Context, claims, current []Claim,
) (running []string, found []finding.Finding, err error) {
	s := &inspection{Node: n}
	err = s.checkUnits(ctx, claims)
	if err != nil {
		return nil, nil, err
	}
	// The same inspection of the units that the cluster starts itself (Own) finds those to leave out.
	ours := &inspection{Node: n}
	if slices.ContainsFunc(s.all, func(x conditionalFinding) bool { return x.running != "" }) {
		err = ours.checkUnits(ctx, slices.DeleteFunc(slices.Clone(current), func(c Claim) bool { return !c.Own }))
		if err != nil {
			return nil, nil, err
		}
	}
	for _, x := range s.all {
		sameUnit := func(o conditionalFinding) bool { return o.running == x.running }
		if x.running == "" {
			found = append(found, x.Finding)
		} else if !slices.ContainsFunc(ours.all, sameUnit) && !slices.Contains(running, x.running) {
			running = append(running, x.running)
		}
	}
	// checkMounts gives a warning for a line in fstab, and a problem for what is mounted now. For a new resource, the
	// line is a problem, because a boot would mount the disk a second time. What is mounted now is left out, because
	// the check of the resource agent covers it.
	s.all = nil
	err = s.checkMounts(claims)
	for _, x := range s.all {
		if x.Level == finding.Warning {
			x.Level = finding.Bad
			found = append(found, x.Finding)
		}
	}
	return running, found, err
}
