package statuspage

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// KindUnguarded is the problem of a node that a poison pill might not end.
const KindUnguarded api.ProblemKind = "sbd-not-in-force"

// Unguarded returns that problem.
func Unguarded(node, why string) api.Problem {
	return api.Problem{
		Level: api.LevelBad, Kind: KindUnguarded, Object: node,
		Text: "fence_sbd cannot fence " + node + ": " + why,
		Remedy: `see "journalctl -u sbd" there; after the fix, run "systemctl enable sbd", ` +
			`and stop and start haobox-cluster.target`,
	}
}

// reported says whether a node has found a problem of that kind with itself.
func (f Facts) reported(kind api.ProblemKind, node string) bool {
	is := func(x api.Problem) bool { return x.Kind == kind && x.Object == node }
	return slices.ContainsFunc(f.Reports, func(r api.NodeReport) bool { return slices.ContainsFunc(r.Problems, is) })
}
