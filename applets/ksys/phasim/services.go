package phasim

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/ksys"
)

// This file joins the World to its model of PowerHA. What an administrator types, and what happens to the nodes,
// becomes an Event in World.Events. A Sim or a Loop takes these out with nextEvent, and runs the scripts for them.

// The states of a node's cluster manager.
const (
	managerStable  = "ST_STABLE"
	managerStopped = "ST_INIT"
)

// post adds an event behind all that are due no later.
func (w *World) post(ev Event) {
	ev.At = max(ev.At, w.Now)
	i := len(w.Events)
	for i > 0 && w.Events[i-1].At > ev.At {
		i--
	}
	w.Events = slices.Insert(w.Events, i, ev)
}

// eventDue is the time of the next event, or never.
func (w *World) eventDue() int64 {
	if len(w.Events) == 0 {
		return never
	}
	return w.Events[0].At
}

// nextEvent removes the next event, and returns it.
func (w *World) nextEvent() Event {
	ev := w.Events[0]
	w.Events = w.Events[1:]
	return ev
}

// settled reports whether PowerHA has done all that is due, apart from monitoring.
func (w *World) settled() bool {
	isDue := func(ev Event) bool { return ev.At <= w.Now && ev.Kind != TimerDue }
	return w.PowerHA.settled() && !slices.ContainsFunc(w.Events, isDue)
}

// handle gives PowerHA an event. It returns the script to run, if its ID is not 0, and the group's new states.
func (w *World) handle(ev Event) (run RunScript, changes []Placement) {
	m := &w.PowerHA
	if ev.Kind == NodeLost {
		w.event(fmt.Sprintf("NODE_DOWN_COMPLETE on node %d", w.Node(ev.Node).Number))
	}
	a := m.Step(w.Now, ev)
	if a.Timer.ID != 0 {
		w.post(a.Timer)
	}
	for _, n := range w.Nodes {
		p := Placement{n.Name, "OFFLINE"}
		if n.Name == m.Node && n.Up {
			p.State = m.State.String()
		}
		if old := w.Placed(ksys.ResourceGroup, n.Name); old == "" || old == p.State {
			continue
		}
		w.Place(ksys.ResourceGroup, n.Name, p.State)
		if p.State == "OFFLINE" { // The group leaves one node before it comes to another.
			changes = slices.Insert(changes, 0, p)
		} else {
			changes = append(changes, p)
		}
	}
	return a.Run, changes
}

// startServices starts PowerHA on a node, unless it is running there.
func (w *World) startServices(n *Node) {
	if !n.Up || n.Manager == managerStable && !n.Unmanaged {
		return
	}
	n.Manager, n.JoinAt, n.Unmanaged = managerStable, 0, false
	w.Cluster.Online, w.Peer.Online = true, true
	w.PowerHA.Nodes, _ = w.names()
	w.PowerHA.admit(n.Name) // Nodes that are started together all count before the first takes the group.
	w.post(Event{Kind: NodeJoined, Node: n.Name})
}

// stopServices stops PowerHA on a node, unless it is stopped. RSCT and its group leader are not affected.
func (w *World) stopServices(n *Node, how EventKind) {
	if !n.Up || n.Manager == managerStopped {
		return
	}
	n.JoinAt, n.Unmanaged = 0, how == NodeUnmanaged
	if !n.Unmanaged {
		n.Manager = managerStopped
	}
	w.Cluster.Online = slices.ContainsFunc(w.Nodes, func(m *Node) bool { return m.Manager == managerStable })
	w.post(Event{Kind: how, Node: n.Name})
}

// forcedDown lists the nodes that were stopped with MANAGE=unmanage.
func (w *World) forcedDown() (labels []string) {
	for _, n := range w.Nodes {
		if n.Unmanaged {
			labels = append(labels, n.label())
		}
	}
	return labels
}

// clmgrServices is "clmgr online" or "clmgr offline" for some nodes. WHEN says whether it applies now, after each
// boot ("restart"), or both.
func (w *World) clmgrServices(action string, nodes []*Node, attrs []Attr) Answer {
	when, manage := cmp.Or(get(attrs, "WHEN"), "now"), get(attrs, "MANAGE")
	stops := map[string]EventKind{
		"": NodeStoppedOffline, "offline": NodeStoppedOffline, "move": NodeStoppedMove, "unmanage": NodeUnmanaged,
	}
	how, isStop := stops[manage]
	other := slices.IndexFunc(attrs, func(a Attr) bool { return a.Key != "WHEN" && a.Key != "MANAGE" })
	switch {
	case other >= 0:
		return clmgrError("the attribute %s is not simulated.", attrs[other].Key)
	case !slices.Contains([]string{"now", "restart", "both"}, when):
		return clmgrError("WHEN=%s is not known.", when)
	case action == "offline" && !isStop, action == "online" && manage != "" && manage != "auto":
		return clmgrError("MANAGE=%s is not simulated.", manage)
	}
	for _, n := range nodes {
		if when != "now" {
			n.AtBoot = action == "online"
		}
		if when == "restart" {
			continue
		}
		if action == "online" {
			w.startServices(n)
		} else {
			w.stopServices(n, how)
		}
	}
	return Answer{}
}

// clmgrNode is "clmgr online node" or "clmgr offline node". Without a name, it is about the node n that runs it.
func (w *World) clmgrNode(n *Node, action, name string, attrs []Attr) Answer {
	n = w.member(cmp.Or(name, n.label()))
	switch {
	case n == nil:
		return notFound(name)
	case !n.reachable():
		return clmgrError("cannot communicate with node \"%s\" through clcomd.", name)
	case action == "online" && !w.Cluster.Synced:
		return clmgrError("the cluster is not synchronized.")
	}
	return w.clmgrServices(action, []*Node{n}, attrs)
}

// clmgrGroup is "clmgr online", "offline" or "move" for a resource group.
func (w *World) clmgrGroup(n *Node, action, name string, attrs []Attr) Answer {
	_, online, _ := w.PowerHA.Group()
	ev := Event{Kind: EventKind(action)}
	switch {
	case name != ksys.ResourceGroup || w.find("resource_group", name) < 0:
		return notFound(name)
	case n.Manager != managerStable:
		return clmgrError("cluster services are not running on this node.")
	case action == "move" && !online:
		return clmgrError("\"%s\" is not online.", name)
	}
	if label := cmp.Or(get(attrs, "NODE"), get(attrs, "NODES")); label != "" {
		target := w.member(label)
		switch {
		case target == nil:
			return notFound(label)
		case target.Manager != managerStable, action == "move" && target.Name == w.PowerHA.Node:
			return clmgrError("\"%s\" cannot be brought to node \"%s\".", name, label)
		}
		ev.Node = target.Name
	}
	w.post(ev)
	return Answer{}
}

// shutdown is AIX's command. With -r, the node boots again.
func (w *World) shutdown(n *Node, args []string) Answer {
	if w.Cluster != nil {
		w.stopServices(n, NodeShutDown)
	}
	i := Injection{At: w.Now + shutdownTime.Milliseconds(), Node: n.Name, What: "node crash"}
	if strings.Contains(strings.Join(args, ""), "r") {
		i.What, i.Value = "node reboot", fmt.Sprint(rebootTime.Seconds())
	}
	w.Inject(i)
	return Answer{Stdout: "SHUTDOWN PROGRAM\n"}
}
