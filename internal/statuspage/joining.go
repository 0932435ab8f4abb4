// This file has the problems that keep a node from joining the fence domain. Unfencing is the step before the join in
// which a node regains access to the shared disks.

package statuspage

import (
	"slices"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/finding"
)

// KindUnfencing is a node that cannot join the fence domain, because its unfence devices fail.
const KindUnfencing finding.Kind = "node-unfencing"

// KindIncompatible is a node that cannot join the fence domain, because its release is too far from the others'.
const KindIncompatible finding.Kind = "release-incompatible"

// Incompatible returns a problem of KindIncompatible for each of the nodes.
func Incompatible(nodes []string) (all []finding.Finding) {
	for _, node := range nodes {
		all = append(all, finding.Finding{Level: finding.Bad, Kind: KindIncompatible, Object: node,
			Text: node + " runs a haobox release that is incompatible with the cluster's, " +
				"so it is not fenced if it fails, and its services do not fail over",
			Remedy: cluster.UpdateAdvice})
	}
	return all
}

// Unfencing returns the problem of a node whose unfencing waits for something. It returns none if fault is "".
func Unfencing(node, fault string) []finding.Finding {
	if fault == "" {
		return nil
	}
	return []finding.Finding{{Level: finding.Bad, Kind: KindUnfencing, Object: node,
		Text:   node + " gets no services until it is unfenced, and keeps trying: " + fault,
		Remedy: "make the disks of its <unfence> devices available on " + node + "; it then joins by itself"}}
}

// KindWrongMachine is the problem of a node whose fence devices control another machine.
const KindWrongMachine finding.Kind = "wrong-machine"

// WrongMachine returns the problem of a node whose fence devices control another machine. It returns none if fault is
// "".
func WrongMachine(node, fault, remedy string) []finding.Finding {
	if fault == "" {
		return nil
	}
	return []finding.Finding{{Level: finding.Bad, Kind: KindWrongMachine, Object: node,
		Text:   node + " will not join the cluster or fence other nodes: " + fault,
		Remedy: "on " + node + ": " + remedy}}
}

// explainJoining handles the nodes that one of the problems above keeps from joining. It removes their problems
// "fenced is down" and "rgmanager is down", which are only effects, and whose remedies would not help.
func (p *Page) explainJoining() {
	keepsOut := func(x finding.Finding) bool {
		return x.Kind == KindUnfencing || x.Kind == KindIncompatible || x.Kind == KindWrongMachine
	}
	keptOut := map[string]bool{}
	for _, x := range p.Problems {
		keptOut[x.Object] = keptOut[x.Object] || keepsOut(x)
	}
	p.Problems = slices.DeleteFunc(p.Problems, func(x finding.Finding) bool {
		daemonIsDown := x.Kind == KindFencedDown || x.Kind == KindRGManagerDown
		return daemonIsDown && keptOut[x.Object]
	})
	// A problem that has come in a node's report may have been lowered to Warning, because it is still new. These
	// problems need a person from the start.
	for i, x := range p.Problems {
		if keepsOut(x) {
			p.Problems[i].Level = finding.Bad
		}
	}
}
