package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
)

// byID returns the service with a full name, or nil.
func byID(set *resource.Set, id string) *resource.Node {
	typ, name, _ := strings.Cut(id, ":")
	return set.TopLevel(typ, name)
}

// isSynchronous reports whether a service is a replicated database whose synchronous standby rgmanager chooses. n may
// be nil.
func isSynchronous(n *resource.Node) bool {
	return n != nil && slices.ContainsFunc(n.Promotables(), (*resource.Node).Synchronous)
}

// rules returns sentences about where and when the service n runs, for Service.Rules.
func rules(set *resource.Set, n *resource.Node) (out []string) {
	r := set.Relations(n)
	// say adds a sentence, unless its argument is "".
	say := func(format, what string) {
		if what != "" {
			out = append(out, fmt.Sprintf(format, what))
		}
	}
	if r.Instances == resource.AllInstances {
		out = append(out, "Clone: one instance on every node that may run it")
	} else {
		say("Instances: %s, on the best nodes", n.Get("copies"))
	}
	for _, name := range r.Promotes {
		if isSynchronous(byID(set, name)) {
			say("Role: promotes the instance of %s on its node. Only the primary and its synchronous standby are "+
				"eligible, so a failover loses no acknowledged commit.", name)
		} else {
			say("Role: promotes the instance of %s on its node. The OCF agent says which instances are eligible, "+
				"so the data is as safe as with that agent under Pacemaker, and no safer.", name)
		}
	}
	say("Requires: a node where %s", conditionsText(r.Require, ", and "))
	say("Prefers, and moves to: a node where %s", conditionsText(r.Prefer, "; then where "))
	say("Prefers at its next start: a node where %s", conditionsText(r.PreferAtStart, "; then where "))
	say("Waits while these are starting: %s", strings.Join(r.After, ", "))
	say("Node capacity used: %s", n.Get("uses"))
	return out
}

func conditionsText(list []resource.Condition, between string) string {
	texts := make([]string, len(list))
	for i, c := range list {
		is := " is "
		if c.Not {
			is = " is not "
		}
		switch {
		case c.Service != "":
			texts[i] = c.Service + is + "started"
		case c.Combination != "":
			texts[i] = combinationText(c)
		case c.Value != "":
			texts[i] = c.Attribute + is + c.Value
		case c.Not:
			texts[i] = c.Attribute + " is 0 or not set"
		default:
			texts[i] = c.Attribute + " is set and not 0"
		}
	}
	return strings.Join(texts, between)
}

// combinationText puts a combined condition into words. It moves a negation into the parts: "not (a and b)" becomes
// "(not a or not b)".
func combinationText(c resource.Condition) string {
	parts, between := c.Combination.Parts(), " or "
	if c.Combination.NeedsAll() != c.Not { // A negation exchanges "and" and "or".
		between = " and "
	}
	for i := range parts {
		parts[i].Not = parts[i].Not != c.Not
	}
	return "(" + conditionsText(parts, between) + ")"
}

// instanceFailure says what follows a failed check of an instance.
func instanceFailure(n *resource.Node) string {
	switch n.Service().Recovery {
	case resource.RecoverDisable:
		return "that instance is stopped and disabled: you have to enable it"
	case resource.RecoverRelocate:
		return "that instance is stopped, and " + replacement(n)
	}
	return "that instance is stopped and started again; if that fails, " + replacement(n)
}

// replacement says what makes up for an instance of the clone n that cannot run on its node.
func replacement(n *resource.Node) string {
	if n.Instances() == resource.AllInstances {
		return "it is tried again later"
	}
	return "an instance starts on another node if one is free"
}

// cloneOutcomes are the outcomes that differ for a clone.
func cloneOutcomes(n *resource.Node) []Outcome {
	start, lost := replacement(n), "the other instances keep running"
	if n.Service().Recovery.Disables() {
		start = "that instance is disabled: you have to enable it"
	}
	hasFixedCount := n.Instances() > 0 // AllInstances is negative.
	if hasFixedCount {
		lost += "; once it is fenced, " + replacement(n)
	}
	stop := "that instance is marked failed, and the others keep running"
	if n.Service().HardRecovery {
		stop = "its node is fenced (hardrecovery), if the cluster can lose it; otherwise " + stop
	}
	return []Outcome{
		{"an instance does not start", "what was started is stopped again, and " + start},
		{"an instance does not stop", stop},
		{"a node fails", lost},
		{"the cluster loses quorum", "the instances are stopped"},
	}
}

// relationOutcomes say what other services and the conditions do to a service.
func relationOutcomes(set *resource.Set, n *resource.Node) (out []Outcome) {
	r := set.Relations(n)
	for _, name := range r.Depend {
		then := "it is stopped too, and started again after it"
		if n.Service().DependMode == resource.DependSoft {
			then = "it keeps running, but cannot start again until that one is running"
		}
		other := byID(set, name)
		isClone := other != nil && other.Instances() != 0
		if isClone {
			name = "the instance of " + name + " on its node"
		}
		out = append(out, Outcome{name + " stops", then})
	}
	for _, name := range r.Promotes {
		out = append(out, Outcome{"no instance of " + name + " is eligible",
			"it stays stopped until one is, or until you run 'haobox service promote'"})
		if isSynchronous(byID(set, name)) {
			out = append(out, Outcome{"the synchronous standby of " + name + " fails",
				"another standby takes its place; until then, no failover is possible"})
		}
	}
	if len(r.Require) > 0 {
		out = append(out, Outcome{"a required condition no longer holds",
			"it is stopped there, and runs only where all hold"})
	}
	return out
}
