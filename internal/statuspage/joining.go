package statuspage

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// KindUnfencing is a node that cannot join the fence domain, because its unfence devices fail.
const KindUnfencing api.ProblemKind = "node-unfencing"

// KindIncompatible is a node that cannot join the fence domain, because its release is too far from the others'.
const KindIncompatible api.ProblemKind = "release-incompatible"

// Incompatible returns that problem for each of the nodes.
func Incompatible(nodes []string) (all []api.Problem) {
	for _, node := range nodes {
		all = append(all, api.Problem{Level: api.LevelBad, Kind: KindIncompatible, Object: node,
			Text: node + " runs a haobox release that is incompatible with the cluster's, " +
				"so it is not fenced if it fails, and its services do not fail over",
			Remedy: cluster.UpdateAdvice})
	}
	return all
}

// Unfencing returns the problem of a node whose unfencing waits for something. It returns none if fault is "".
func Unfencing(node, fault string) []api.Problem {
	if fault == "" {
		return nil
	}
	return []api.Problem{{Level: api.LevelBad, Kind: KindUnfencing, Object: node,
		Text:   node + " gets no services until it is unfenced, and keeps trying: " + fault,
		Remedy: "make the disks of its <unfence> devices available on " + node + "; it then joins by itself"}}
}

// KindWrongMachine is the problem of a node whose fence devices control another machine.
const KindWrongMachine api.ProblemKind = "wrong-machine"

// WrongMachine returns the problem of a node whose fenced has found such a fault, or nil if that is "".
func WrongMachine(node, fault, remedy string) []api.Problem {
	if fault == "" {
		return nil
	}
	return []api.Problem{{Level: api.LevelBad, Kind: KindWrongMachine, Object: node,
		Text:   node + " will not join the cluster or fence other nodes: " + fault,
		Remedy: "on " + node + ": " + remedy}}
}

// explainJoining handles the nodes that one of the problems above keeps from joining. It removes their problems
// "fenced is down" and "rgmanager is down", which are only effects, and whose remedies would not help.
func (p *Page) explainJoining() {
	keepsOut := func(x api.Problem) bool {
		return x.Kind == KindUnfencing || x.Kind == KindIncompatible || x.Kind == KindWrongMachine
	}
	waits := map[string]bool{}
	for _, x := range p.Problems {
		waits[x.Object] = waits[x.Object] || keepsOut(x)
	}
	p.Problems = slices.DeleteFunc(p.Problems, func(x api.Problem) bool {
		daemonIsDown := x.Kind == KindFencedDown || x.Kind == KindRGManagerDown
		return daemonIsDown && waits[x.Object]
	})
	// A problem in a node's report is only LevelBusy until it has lasted. These need a person from the start.
	for i, x := range p.Problems {
		if keepsOut(x) {
			p.Problems[i].Level = api.LevelBad
		}
	}
}
