package explain

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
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
		if before := was.Node(n.Name); before != nil && fenced(was, *before) && !fenced(is, n) {
			say("this removes the last fence device of node %s: when it fails, its services stay down", n.Name)
		}
	}
	if before, after := spareNodes(was), spareNodes(is); after < before {
		say("this lowers how many nodes may fail at the same time from %d to %d", before, after)
	}
	return append(out, Interrupted(was.Set(rules.Clone()), is.Set(rules.Clone()))...)
}

// fenced reports whether a node has a fence device that exists.
func fenced(c *config.Config, n config.Node) bool {
	return slices.ContainsFunc(n.Methods, func(m config.Method) bool {
		return slices.ContainsFunc(m.Devices, func(d config.Device) bool { return c.FenceDevice(d.Name) != nil })
	})
}

// spareNodes is how many nodes may fail while the quorum disk works.
func spareNodes(c *config.Config) (most int) {
	for _, x := range quorum(c).Cases {
		if x.Quorate && x.Disk == (c.Quorumd != nil || c.Qdevice != nil) {
			most = x.Down
		}
	}
	return most
}

// IfRunning ends each line of Interrupted that holds only for a service that is running. A caller that knows the state
// of the service may cut it off.
const IfRunning = " if it is running"

// Interrupted says which running services are stopped, or parts of them restarted. It
// leaves its marks on both sets.
func Interrupted(old, now *resource.Set) (out []string) {
	resource.Delta(old, now)
	for _, n := range old.Tree {
		stops := calls(resource.CondStop, "stop", n)
		after := now.TopLevel(n.Resource.Rule.Type, n.Resource.Name())
		switch {
		case after == nil && n.KeepOnDelete():
			out = append(out, fmt.Sprintf("%s keeps running, but is no longer monitored", n.ID()))
		case after == nil:
			out = append(out, fmt.Sprintf("this stops %s"+IfRunning, n.ID()))
		case (n.Copies() == 0) != (after.Copies() == 0):
			form := "a clone"
			if after.Copies() == 0 {
				form = "a single service"
			}
			out = append(out, fmt.Sprintf("this stops %s if it is running, and starts it again as %s",
				n.ID(), form))
		case len(stops) > 0:
			starts := calls(resource.CondStart, "start", after)
			again := slices.DeleteFunc(slices.Clone(stops), func(id string) bool {
				return !slices.Contains(starts, id)
			})
			gone := slices.DeleteFunc(stops, func(id string) bool { return slices.Contains(starts, id) })
			if len(gone) > 0 {
				out = append(out, fmt.Sprintf("this stops %s in %s"+IfRunning, strings.Join(gone, ", "), n.ID()))
			}
			if len(again) > 0 {
				out = append(out, fmt.Sprintf("this restarts %s in %s"+IfRunning, strings.Join(again, ", "), n.ID()))
			}
		}
		if after != nil {
			out = append(out, displaced(old, now, n, after, len(stops) > 0)...)
		}
	}
	return out
}

// calls are the resources whose agents an operation calls with an action.
func calls(op resource.Op, action string, n *resource.Node) (ids []string) {
	for _, c := range dryRun(op, n) {
		if c.Action == action && c.Node.Resource.Rule.Type != "service" {
			ids = append(ids, c.Node.ID())
		}
	}
	return ids
}
