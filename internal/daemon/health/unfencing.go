package health

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// KindUnfencing is a node that cannot join the fence domain, because its unfence devices fail.
const KindUnfencing api.ProblemKind = "node-unfencing"

// Unfencing returns the problem of a node whose unfencing waits for something. It returns none if fault is "".
func Unfencing(node, fault string) []api.Problem {
	if fault == "" {
		return nil
	}
	return []api.Problem{{Level: api.LevelBad, Kind: KindUnfencing, Object: node,
		Text:   node + " gets no services until it is unfenced, and keeps trying: " + fault,
		Remedy: "make the disks of its <unfence> devices available on " + node + "; it then joins by itself"}}
}

// explainUnfencing removes what only follows from an unfencing that waits. Those remedies would not help.
func (p *Page) explainUnfencing() {
	waits := map[string]bool{}
	for _, x := range p.Problems {
		waits[x.Object] = waits[x.Object] || x.Kind == KindUnfencing
	}
	p.Problems = slices.DeleteFunc(p.Problems, func(x api.Problem) bool {
		return waits[x.Object] && (x.Kind == KindFencedDown || x.Kind == KindRGManagerDown)
	})
	// The node is out, however young its report is.
	for i, x := range p.Problems {
		if x.Kind == KindUnfencing {
			p.Problems[i].Level = api.LevelBad
		}
	}
}
