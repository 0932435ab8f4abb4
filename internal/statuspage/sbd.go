package statuspage

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

// KindUnguarded is the problem of a node that fence_sbd cannot be relied on to fence. That agent writes a "poison
// pill" to a shared disk, which has an effect only if the daemon sbd on the node reads it and resets the node.
const KindUnguarded finding.Kind = "sbd-not-in-force"

// Unguarded returns the problem of KindUnguarded for a node. why says what is wrong with its sbd.
func Unguarded(node, why string) finding.Finding {
	return finding.Finding{
		Level: finding.Bad, Kind: KindUnguarded, Object: node,
		Text: "fence_sbd cannot fence " + node + ": " + why,
		Remedy: `see "journalctl -u sbd" there; after the fix, run "systemctl enable sbd", ` +
			`and stop and start haobox-cluster.target`,
	}
}

// reported says whether the reports that the nodes make about themselves have a problem of the given kind for a node.
func (f Facts) reported(kind finding.Kind, node string) bool {
	is := func(x finding.Finding) bool { return x.Kind == kind && x.Object == node }
	return slices.ContainsFunc(f.Reports, func(r api.NodeReport) bool { return slices.ContainsFunc(r.Problems, is) })
}
