package explain

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Change lists, one per line, what a running cluster would lose with the changed
// document: fencing, spare nodes, and interrupted services.
func Change(old, now *xmldoc.Document, rules resource.Rules) (out []string) {
	say := func(format string, args ...any) { out = append(out, fmt.Sprintf(format, args...)) }
	was, is := config.Decode(old), config.Decode(now)
	if is.Version <= was.Version {
		say("version %d is not higher than %d: a running cluster will not accept it", is.Version, was.Version)
	}
	for _, n := range is.Nodes {
		before := was.Node(n.Name)
		wasFenced := before != nil && fenced(was, *before)
		if wasFenced && !fenced(is, n) {
			say("this removes the last fence device of node %s: when it fails, its services stay down", n.Name)
		}
	}
	if before, after := spareNodes(was), spareNodes(is); after < before {
		say("this lowers how many nodes may fail at the same time from %d to %d", before, after)
	}
	return append(out, MayInterrupt(was.Set(rules.Clone()), confchange.UnderOldNames(was, is).Set(rules.Clone()))...)
}

// fenced reports whether a node has a fence device that exists.
func fenced(c *config.Config, n config.Node) bool {
	return slices.ContainsFunc(n.Methods, func(m config.Method) bool {
		return slices.ContainsFunc(m.Devices, func(d config.Device) bool { return c.FenceDevice(d.Name) != nil })
	})
}

// spareNodes returns how many nodes may fail without a loss of quorum, if those with the most votes fail first. A
// quorum disk or device is assumed to work.
func spareNodes(c *config.Config) (most int) {
	hasArbiter := c.Quorumd != nil || c.Qdevice != nil
	// The cases are sorted by the number of nodes that are down. Disk says that a case counts the arbiter's votes.
	for _, x := range quorum(c).Cases {
		if x.Quorate && x.Disk == hasArbiter {
			most = x.Down
		}
	}
	return most
}

// MayInterrupt says what a change would interrupt, for a caller that cannot ask a running cluster. Only a running
// cluster knows where a service would move, so that is left open. MayInterrupt changes both sets: resource.Delta marks
// the resources that have to stop or start.
func MayInterrupt(old, now *resource.Set) (out []string) {
	const ifRunning = " if it is running"
	resource.Delta(old, now)
	for _, n := range old.Tree {
		after := byID(now, n.ID())
		switch {
		case after == nil && !n.KeepOnDelete():
			out = append(out, "this stops "+n.ID()+ifRunning)
		case after != nil && changesForm(n, after):
			form := "a clone"
			if after.Instances() == 0 {
				form = "a single service"
			}
			out = append(out, fmt.Sprintf("this stops %s%s, and starts it again as %s", n.ID(), ifRunning, form))
		case after != nil && !reflect.DeepEqual(rulesOf(old, n), rulesOf(now, after)):
			out = append(out, fmt.Sprintf(`this changes the placement rules of %s: "haobox config diff FILE" on a `+
				"running node says whether it moves or stops", n.ID()))
		}
		out = append(out, resourceChanges(old, n, after, ifRunning)...)
	}
	return out
}

// changesForm reports whether a single service becomes a clone, or a clone a single service. Instances is 0 for a
// single service.
func changesForm(was, now *resource.Node) bool {
	return (was.Instances() == 0) != (now.Instances() == 0)
}

// rulesOf returns what cluster.conf says about the nodes of a service, in a form that can be compared.
func rulesOf(set *resource.Set, n *resource.Node) []any {
	r := set.Relations(n)
	all := []any{r.Instances, r.Require, r.Prefer, r.Depend}
	for _, d := range set.Domains {
		if strings.EqualFold(d.Name, n.Service().Domain) {
			all = append(all, d.Ordered, d.Restricted, d.NoFailback)
			for _, x := range d.Nodes {
				all = append(all, x.ID, x.Priority)
			}
		}
	}
	return all
}

// ResourceChanges says which resources a change stops or restarts in the services that are running. Like MayInterrupt,
// it changes both sets. interrupted has the full names of the services in which something stops.
func ResourceChanges(old, now *resource.Set, running []string) (out, interrupted []string) {
	resource.Delta(old, now)
	for _, n := range old.Tree {
		if !slices.Contains(running, n.ID()) {
			continue
		}
		after := byID(now, n.ID())
		lines := resourceChanges(old, n, after, "")
		out = append(out, lines...)
		if after != nil && lines != nil {
			interrupted = append(interrupted, n.ID())
		}
	}
	return out, interrupted
}

// resourceChanges describes what resource.Delta has marked in one service. n is the service before the change, and
// after is the same service afterwards, or nil if it is removed. suffix ends the sentences about stops and restarts.
func resourceChanges(old *resource.Set, n, after *resource.Node, suffix string) (out []string) {
	if after == nil && n.KeepOnDelete() {
		return []string{n.ID() + " keeps running, but is no longer monitored"}
	}
	stops := calls(resource.CondStop, "stop", n)
	if after == nil || len(stops) == 0 {
		return nil
	}
	if changesForm(n, after) { // As with a removal, the whole service stops, so its resources are not listed.
		return nil
	}
	starts := calls(resource.CondStart, "start", after)
	var restarted, gone, removed []string
	for _, x := range stops {
		if slices.ContainsFunc(starts, func(y *resource.Node) bool { return isSame(x, y) }) {
			restarted = append(restarted, x.ID())
			continue
		}
		gone = append(gone, x.ID())
		stays := false // It may be in a subtree that is not started.
		after.All(func(y *resource.Node) { stays = stays || isSame(x, y) })
		if !stays {
			removed = append(removed, cmp.Or(subjectOf(x), x.ID()))
		}
	}
	if len(gone) > 0 {
		out = append(out, fmt.Sprintf("this stops %s in %s%s", strings.Join(gone, ", "), n.ID(), suffix))
	}
	if len(removed) > 0 {
		out = append(out, fmt.Sprintf("this removes %s from %s", strings.Join(removed, ", "), n.ID()))
	}
	if len(restarted) > 0 {
		out = append(out, fmt.Sprintf("this restarts %s in %s%s", strings.Join(restarted, ", "), n.ID(), suffix))
	}
	// A "role" is a service that promotes an instance of a clone, so whatever interrupts the clone affects it too.
	for _, role := range old.Tree {
		if n.Instances() != 0 && slices.Contains(old.Relations(role).Promotes, n.ID()) {
			out = append(out, fmt.Sprintf("this interrupts %s, which promotes %s", role.ID(), n.ID()))
		}
	}
	return out
}

// subjectOf returns what a resource runs or mounts, such as "unit nginx". That is the first part of its summary, or ""
// if it has none.
func subjectOf(n *resource.Node) string {
	parts := n.Traits().Summary
	if len(parts) == 0 || n.Get(parts[0].Param) == "" {
		return ""
	}
	value := strings.TrimSuffix(n.Get(parts[0].Param), ".service") // A unit has two spellings.
	return fmt.Sprintf(parts[0].Format, config.RedactValue("", parts[0].Param, value))
}

// isSame reports whether a resource is the same thing to its users after a change. Its name decides only if its
// subject cannot: a resource that keeps its name and gets another unit does not restart the old one.
func isSame(old, now *resource.Node) bool {
	if subjectOf(old) == "" || subjectOf(now) == "" {
		return old.ID() == now.ID()
	}
	return old.Resource.Rule.Type == now.Resource.Rule.Type && subjectOf(old) == subjectOf(now)
}

// calls returns the resources whose agents an operation on n would call with an action. It runs nothing, and leaves
// out the service itself.
func calls(op resource.Op, action string, n *resource.Node) (all []*resource.Node) {
	for _, c := range dryRun(op, n) {
		if c.Action == action && c.Node.Resource.Rule.Type != "service" {
			all = append(all, c.Node)
		}
	}
	return all
}
