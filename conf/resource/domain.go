// This file reads two sections of <rm> in cluster.conf: the failover domains, which say where a service may run, and
// the events, which trigger the scripts of central processing. Mistakes are handled as rgmanager 3.2 handles them,
// even where that is odd, because the output of its tool rg_test must stay the same.

package resource

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Domain is a failover domain.
type Domain struct {
	Name string
	// Ordered says that the priorities of the members count. Restricted keeps a service off all other nodes.
	// NoFailback keeps a running service from moving when a better node appears.
	Ordered, Restricted, NoFailback bool
	Nodes                           []DomainNode
	Elem                            *xmldoc.Element
}

// DomainNode is a member of a failover domain.
type DomainNode struct {
	Name string
	// ID is the node's nodeid, -1 for a name that is not in <clusternodes>.
	ID int
	// Priority is from 1, the most preferred, to 100. It is 0 if none is given, which ranks even better than 1.
	Priority int
}

// Domain returns the failover domain with the name, compared without case, or
// nil.
func (s *Set) Domain(name string) *Domain {
	if i, has := s.domainAt[strings.ToLower(name)]; has {
		return &s.Domains[i]
	}
	return nil
}

// DomainOf returns the failover domain of a service, or nil. One that does not exist counts as none.
func (s *Set) DomainOf(top *Node) *Domain { return s.Domain(top.Get(AttrDomain)) }

// Allows reports whether the failover domain of a service lets a node run it.
func (s *Set) Allows(top *Node, node string) bool {
	d := s.DomainOf(top)
	if d == nil || !d.Restricted {
		return true
	}
	return slices.ContainsFunc(d.Nodes, func(n DomainNode) bool { return n.Name == node })
}

// Ranked returns the members of a domain, the best first. d may be nil.
func (d *Domain) Ranked() []DomainNode {
	if d == nil {
		return nil
	}
	return slices.SortedStableFunc(slices.Values(d.Nodes), func(a, b DomainNode) int {
		return cmp.Compare(a.Priority, b.Priority)
	})
}

// loadDomains reads the failover domains. It stops at the first one that has no name or was defined before.
func (s *Set) loadDomains(rm, cluster *xmldoc.Element) {
	s.nodeIDs = nodeIDs(cluster)
	for _, e := range section(rm, "failoverdomains", "failoverdomain") {
		name := e.Get("name")
		if name == "" {
			return
		}
		if s.Domain(name) != nil {
			s.addMessage(KindStderr, "#31: Domain %s defined multiple times", name)
			return
		}
		d := Domain{Name: name, Ordered: Atoi(e.Get("ordered")) != 0, Restricted: Atoi(e.Get("restricted")) != 0,
			NoFailback: Atoi(e.Get("nofailback")) != 0, Elem: e}
		s.domainNodes(&d, e)
		if s.domainAt == nil {
			s.domainAt = map[string]int{}
		}
		s.domainAt[strings.ToLower(name)] = len(s.Domains)
		s.Domains = append(s.Domains, d)
	}
}

// domainNodes reads the members of a domain. It stops at the first one that has no name or was listed before.
func (s *Set) domainNodes(d *Domain, e *xmldoc.Element) {
	seen := map[string]bool{}
	for _, x := range e.ChildrenNamed("failoverdomainnode") {
		n := DomainNode{Name: x.Get("name")}
		if n.Name == "" {
			return
		}
		key := strings.ToLower(n.Name)
		if seen[key] {
			s.addMessage(KindStderr, "#30: Node %s defined multiple times in domain %s", n.Name, d.Name)
			return
		}
		seen[key] = true
		var ok bool
		n.ID, ok = s.nodeIDs[n.Name]
		switch {
		case !ok:
			n.ID = -1
			s.addMessage(KindStderr, "Node %s of failover domain %s is not in clusternodes", n.Name, d.Name)
		case n.ID <= 0:
			n.ID = -1
			s.addMessage(KindStderr, "Node %s of failover domain %s has no nodeid in clusternodes; "+
				"ccs_tool addnodeids adds them", n.Name, d.Name)
		}
		p := Atoi(x.Get("priority"))
		inRange := p >= 1 && p <= 100
		if d.Ordered && inRange {
			n.Priority = p
		}
		d.Nodes = append(d.Nodes, n)
	}
}

func nodeIDs(cluster *xmldoc.Element) map[string]int {
	ids := map[string]int{}
	for _, n := range section(cluster, "clusternodes", "clusternode") {
		if _, dup := ids[n.Get("name")]; !dup {
			ids[n.Get("name")] = Atoi(n.Get("nodeid"))
		}
	}
	return ids
}

// EventClass is what an event trigger waits for.
type EventClass uint8

// The classes of events.
const (
	AnyEvent EventClass = iota
	NodeEvent
	ServiceEvent
)

// Event is a trigger for the scripts of central processing.
type Event struct {
	Name     string
	Class    EventClass
	Priority int
	// File is the script's path, or "" with an inline Script.
	File, Script string

	// NodeID and NodeState (1 up, 0 down) are -1 for any.
	NodeID, NodeState int
	// Service is "type:name", "" for any.
	Service string
	// ServiceState is the number of a state, -1 for any.
	ServiceState int
	// ServiceOwner is a node id, -1 for any.
	ServiceOwner int
	Elem         *xmldoc.Element
}

const (
	// defaultEventPriority is that of an event without one.
	defaultEventPriority = 99
	// DefaultEventScript is what the built-in event Default runs.
	DefaultEventScript = "/usr/share/cluster/default_event_script.sl"
)

// loadEvents reads the event triggers and adds the built-in one. An event
// without a name ends the list, an invalid one is left out.
func (s *Set) loadEvents(rm, cluster *xmldoc.Element) {
	ids := nodeIDs(cluster)
	for _, e := range section(rm, "events", "event") {
		if e.Get("name") == "" {
			break
		}
		if ev, ok := s.event(e, ids); ok {
			s.Events = append(s.Events, ev)
		}
	}
	def := newEvent("Default")
	def.Priority, def.File = 100, DefaultEventScript // 100 is the last priority.
	s.Events = append(s.Events, def)
}

func newEvent(name string) Event {
	return Event{
		Name: name, Priority: defaultEventPriority, NodeID: -1, NodeState: -1, ServiceState: -1, ServiceOwner: -1,
	}
}

// event reads an <event>, and reports whether it is valid. ids has the ID of each node by its name.
func (s *Set) event(e *xmldoc.Element, ids map[string]int) (Event, bool) {
	ev := newEvent(e.Get("name"))
	ev.Elem, ev.File = e, e.Get("file")
	if ev.File == "" {
		ev.Script = e.Text()
	}
	if v, ok := e.Attr("priority"); ok {
		ev.Priority = Atoi(v)
		if ev.Priority < 1 || ev.Priority > 100 {
			s.addMessage(KindStderr, "event %s: priority %s invalid", ev.Name, v)
			return ev, false
		}
	}
	if ev.File == "" && strings.TrimSpace(ev.Script) == "" {
		s.addMessage(KindStderr, "event %s: no file and no script", ev.Name)
		return ev, false
	}
	class := e.Get("class")
	if class == "" {
		return ev, true
	}
	switch class {
	case "node":
		ev.readNodeFilter(e, ids)
	case "service", "resource", "rg":
		ev.Class = ServiceEvent
		ev.Service = e.Get("service")
		if v := e.Get("service_state"); v != "" {
			ev.ServiceState = stateNumber(v)
		}
		if v := e.Get("service_owner"); v != "" {
			ev.ServiceOwner = owner(v, ids)
		}
	default: // This includes the classes "config" and "reconfig".
		s.addMessage(KindStderr, "event %s: class %s unrecognized", ev.Name, class)
		return ev, false
	}
	return ev, true
}

// readNodeFilter reads which node events an <event> is for.
func (ev *Event) readNodeFilter(e *xmldoc.Element, ids map[string]int) {
	ev.Class = NodeEvent
	if v, ok := e.Attr("node_id"); ok {
		ev.NodeID = Atoi(v)
	}
	if name, ok := e.Attr("node"); ok && ev.NodeID < 0 {
		if id, known := ids[name]; known {
			ev.NodeID = id
		}
	}
	v := e.Get("node_state")
	if v == "" {
		return
	}
	switch strings.ToLower(v) {
	case "up":
		ev.NodeState = 1
	case "down":
		ev.NodeState = 0
	default:
		ev.NodeState = Atoi(v)
	}
}

// owner returns the node ID that a value of service_owner means, or -1 for any node. A node's name gives its ID. As in
// rgmanager 3.2, every number above 0 gives 1. [quirk]
func owner(v string, ids map[string]int) int {
	if id, ok := ids[v]; ok {
		return id
	}
	if strings.Trim(v, "0123456789") == "" {
		return min(Atoi(v), 1)
	}
	return -1
}

// firstState is the number that rgmanager's state record has for the first of stateNames.
const firstState = 110

var stateNames = []string{
	"stopped", "starting", "started", "stopping", "failed", "uninitialized",
	"checking", "recoverable", "recovering", "disabled", "migrating",
}

// stateNumber reads the name or the number of a state.
func stateNumber(name string) int {
	for i, s := range stateNames {
		if strings.EqualFold(s, name) {
			return firstState + i
		}
	}
	return Atoi(name)
}

func stateName(n int) string {
	if i := n - firstState; i >= 0 && i < len(stateNames) {
		return stateNames[i]
	}
	return "Unknown"
}

// describe returns the event's middle line in rg_test.
func (ev *Event) describe() string {
	switch ev.Class {
	case NodeEvent:
		return fmt.Sprintf("Node %d State %d", ev.NodeID, ev.NodeState)
	case ServiceEvent:
		return fmt.Sprintf("RG %s State %s", cmp.Or(ev.Service, "(null)"), stateName(ev.ServiceState))
	}
	return "(Any event)"
}

// RGNameMax is the longest name of a resource group in bytes, with "type:".
const RGNameMax = 63
