package rivals

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// Cure is a call of systemctl that ends a rival.
type Cure struct {
	// Verb is "disable" or "stop".
	Verb, Unit string
}

// InspectNew examines the node for claims that the cluster is about to take over. current are the claims that it
// has now: their units are never stopped. The findings are those that the cures do not end.
func (n Node) InspectNew(ctx context.Context, claims, current []Claim) (cures []Cure, found []api.Finding, err error) {
	s := &inspection{Node: n}
	err = s.checkUnits(ctx, claims)
	if err != nil {
		return nil, nil, err
	}
	ours := &inspection{Node: n}
	if slices.ContainsFunc(s.all, func(x conditionalFinding) bool { return x.cure.Verb == "stop" }) {
		err = ours.checkUnits(ctx, slices.DeleteFunc(slices.Clone(current), func(c Claim) bool { return !c.Own }))
		if err != nil {
			return nil, nil, err
		}
	}
	for _, x := range s.all {
		runByCluster := x.cure.Verb == "stop" &&
			slices.ContainsFunc(ours.all, func(o conditionalFinding) bool { return o.cure == x.cure })
		if x.cure == (Cure{}) {
			found = append(found, x.Finding)
		} else if !runByCluster && !slices.Contains(cures, x.cure) {
			cures = append(cures, x.cure)
		}
	}
	// A boot would mount the disk a second time. What is mounted now is for the agents to judge.
	s.all = nil
	err = s.checkMounts(claims)
	for _, x := range s.all {
		if x.Verdict == api.SeverityWarning {
			x.Verdict = api.SeverityProblem
			found = append(found, x.Finding)
		}
	}
	return cures, found, err
}
