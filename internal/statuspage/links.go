package statuspage

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

// linkFault is one kind of fault of a link.
type linkFault struct {
	kind finding.Kind
	// size returns the measure of the fault, such as the loss in percent, or 0 if the link does not have it.
	size func(api.LinkFault) int
	// text takes the number of the link, where the fault is, and its largest size.
	text   func(link int, where string, size int) string
	remedy string
}

var linkFaults = []linkFault{{
	kind: KindLinkDown,
	size: func(l api.LinkFault) int { return phrase.Bit(l.Down()) },
	text: func(link int, where string, _ int) string {
		return fmt.Sprintf("corosync link %d is down %s, which reduces redundancy", link, where)
	},
	remedy: `repair that network; "corosync-cfgtool -s" shows its addresses and its state`,
}, {
	kind: KindLinkLossy,
	size: func(l api.LinkFault) int { return l.LossPercent },
	text: func(link int, where string, percent int) string {
		return fmt.Sprintf("corosync link %d is losing frames %s: %d%% of its heartbeats get no answer",
			link, where, percent)
	},
	remedy: `check that network and its load; "ip -s link" shows errors and drops`,
}, {
	kind: KindLinkMTU,
	size: func(l api.LinkFault) int { return l.MTU },
	text: func(link int, where string, mtu int) string {
		return fmt.Sprintf("corosync link %d does not carry large frames %s: "+
			"those with the MTU of %d bytes are dropped", link, where, mtu)
	},
	remedy: `give the interfaces and the switches the same MTU; "ping -M do -s SIZE" shows what gets through`,
}}

// linkProblems returns one problem for each fault of each link.
func linkProblems(all []api.NodeReport) (out []finding.Finding) {
	for _, f := range linkFaults {
		out = append(out, f.problems(all)...)
	}
	return out
}

// problems returns one problem for each link that has this fault, however many nodes report it.
func (f linkFault) problems(all []api.NodeReport) (out []finding.Finding) {
	// By the number of the link: the pairs of nodes between which it has the fault, the oldest age, the largest size.
	pairs, ages, sizes := map[int][][2]string{}, map[int]api.Age{}, map[int]int{}
	for _, r := range all {
		for _, l := range r.Links {
			if f.size(l) == 0 {
				continue
			}
			pair := [2]string{min(r.Node, l.Peer), max(r.Node, l.Peer)} // Both ends may report it, so it is sorted.
			if !slices.Contains(pairs[l.Link], pair) {
				pairs[l.Link] = append(pairs[l.Link], pair)
			}
			age, has := ages[l.Link]
			if !has || l.Since.Before(age.Since) {
				age.Since = l.Since
			}
			age.Lasting = age.Lasting || l.Lasting
			ages[l.Link], sizes[l.Link] = age, max(sizes[l.Link], f.size(l))
		}
	}
	for _, link := range slices.Sorted(maps.Keys(pairs)) {
		out = append(out, finding.Finding{
			Level: ages[link].Level(), Kind: f.kind, Object: fmt.Sprint("link ", link), Since: ages[link].Since,
			Text: f.text(link, locate(pairs[link]), sizes[link]), Remedy: f.remedy,
		})
	}
	return out
}

// locate names the node that several pairs have in common, or else the pairs. It needs at least one pair.
func locate(pairs [][2]string) string {
	for _, node := range pairs[0] {
		lacksNode := func(pair [2]string) bool { return !slices.Contains(pair[:], node) }
		if len(pairs) > 1 && !slices.ContainsFunc(pairs, lacksNode) {
			return "on " + node
		}
	}
	var texts []string
	for _, pair := range pairs {
		texts = append(texts, pair[0]+" and "+pair[1])
	}
	return "between " + strings.Join(texts, ", ")
}
