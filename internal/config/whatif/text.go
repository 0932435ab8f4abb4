package whatif

import (
	"slices"
	"strings"
)

// onlyLink is the subject of a LinkLoss between two sites.
const onlyLink = "the link between the sites"

// subject returns Answer.Subject. hit are the members that the event is about.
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
	case hit[0].Hypervisor != ZVM:
		return "the " + hit[0].Hypervisor + " host " + e.Name
	case c.roams(hit[0]) && !c.States[hit[0].Name].HostUnknown:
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
	if len(a.Gaps) > 0 {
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

func (a Answer) hitSideGoesOn() bool {
	return slices.ContainsFunc(a.Survivors, func(name string) bool { return slices.Contains(a.Event.Nodes, name) })
}

// Merge prepares the answers about Cluster.Disasters for printing. Those that say the same become one, whose Subject
// names all. A host is left out if it is a whole site, and the answer about that site has the same verdict.
func Merge(answers []Answer) (merged []Answer) {
	var keys []string
	for _, a := range answers {
		if a.Event.Kind == HostLoss && slices.ContainsFunc(answers, func(o Answer) bool {
			isItsSite := o.Event.Kind == SiteLoss && slices.Equal(o.Event.Nodes, a.Event.Nodes)
			return isItsSite && o.Survives == a.Survives
		}) {
			continue
		}
		key := strings.TrimSuffix(a.Subject, a.Event.Name) + a.details()
		switch i := slices.Index(keys, key); {
		case i < 0:
			keys = append(keys, key)
			merged = append(merged, a)
		case a.Event.Kind == SiteLoss:
			merged[i].Subject += " or " + a.Subject
		default:
			merged[i].Subject += " or " + a.Event.Name
		}
	}
	return merged
}
