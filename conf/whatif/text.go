// This file puts into words whether a cluster survives an event. The event is the loss of nodes, of a host (their
// hypervisor), of a site, of the link to a site, or of the connection to some nodes (Split). A "gap" is something that
// the cluster lacks to survive it. An SSI cluster is a group of z/VM systems between which guests can move.

package whatif

import (
	"slices"
	"strings"
)

// onlyLink is the subject of a LinkLoss between two sites.
const onlyLink = "the link between the sites"

// subject returns the words that follow "the loss of". hit are the members that the event is about.
func (c Cluster) subject(e Event, hit group) string {
	switch {
	case e.Kind == SiteLoss:
		return "site " + e.Name
	case e.Kind == LinkLoss && c.oneLink():
		return onlyLink
	case e.Kind == LinkLoss:
		return "the link to " + e.Name
	case e.Kind == Split:
		return "the connection to " + list(e.Nodes)
	case e.Kind != HostLoss || len(hit) == 0:
		return list(e.Nodes)
	// From here on, a host is lost. All of hit run on it, so the first tells what kind of host it is.
	case hit[0].Hypervisor != ZVM:
		return "the " + hit[0].Hypervisor + " host " + e.Name
	case c.roams(hit[0]) && !c.States[hit[0].Name].HostUnknown: // The node may be on any of several systems.
		return "a member of the SSI cluster " + e.Name
	}
	return "z/VM " + e.Name
}

// list returns "a, b and c".
func list(names []string) string {
	if last := len(names) - 1; last > 0 {
		return strings.Join(names[:last], ", ") + " and " + names[last]
	}
	return strings.Join(names, "")
}

// Clause completes "the cluster": "survives the loss of site A, if …" or "does not survive the loss of site A: …".
func (a Answer) Clause() string {
	if a.Survives {
		return "survives the loss of " + a.Subject + a.details()
	}
	return "does not survive the loss of " + a.Subject + a.details()
}

// Sentence is Clause with a capital and a full stop.
func (a Answer) Sentence() string {
	clause := a.Clause()
	return strings.ToUpper(clause[:1]) + clause[1:] + "."
}

// details is the part of Clause after the subject.
func (a Answer) details() (text string) {
	if len(a.Gaps) > 0 { // Only the first gap is named. It may have no remedy.
		return strings.TrimSuffix(": "+a.Why()+"; "+a.Gaps[0].Remedy, "; ")
	}
	if len(a.Conditions) > 0 {
		text = ", if " + a.Condition()
	}
	cutsOneOfMany := a.Event.Kind == LinkLoss && a.Subject != onlyLink
	switch {
	case a.Event.Kind != LinkLoss && a.Event.Kind != Split:
		return text
	case a.EitherSide:
		return text + ": one side keeps running"
	case cutsOneOfMany && !a.hitSideGoesOn():
		return text + ": the other sites keep running"
	}
	return text + ": the cluster continues with " + list(a.Survivors)
}

// hitSideGoesOn reports whether the side that the event cuts off is the one that keeps running.
func (a Answer) hitSideGoesOn() bool {
	return slices.ContainsFunc(a.Survivors, func(name string) bool { return slices.Contains(a.Event.Nodes, name) })
}

// Merge prepares the answers about Cluster.Disasters for printing. Those that say the same become one, whose Subject
// names all. A host is left out if it is a whole site, and the answer about that site has the same verdict.
func Merge(answers []Answer) (merged []Answer) {
	var keys []string // keys[i] is the text of merged[i] without the name of its site or host.
	for _, a := range answers {
		if a.Event.Kind == HostLoss && repeatsSiteAnswer(a, answers) {
			continue
		}
		key := strings.TrimSuffix(a.Subject, a.Event.Name) + a.details()
		i := slices.Index(keys, key)
		switch {
		case i < 0:
			keys = append(keys, key)
			merged = append(merged, a)
		case a.Event.Kind == SiteLoss: // "site A or site B"
			merged[i].Subject += " or " + a.Subject
		default: // "z/VM A or B"
			merged[i].Subject += " or " + a.Event.Name
		}
	}
	return merged
}

// repeatsSiteAnswer reports whether answers has the loss of a site with the same nodes and verdict as host.
func repeatsSiteAnswer(host Answer, answers []Answer) bool {
	return slices.ContainsFunc(answers, func(o Answer) bool {
		isItsSite := o.Event.Kind == SiteLoss && slices.Equal(o.Event.Nodes, host.Event.Nodes)
		return isItsSite && o.Survives == host.Survives
	})
}
