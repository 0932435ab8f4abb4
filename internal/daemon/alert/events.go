package alert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/services/executor"
)

// Members finds lost nodes and lost quorum. In each part of a cluster, the lowest node that
// runs fenced reports them.
type Members struct {
	Self cluster.NodeID
	// Name returns the name of a node.
	Name func(cluster.NodeID) string

	group             []cluster.Member
	nodes             []cluster.NodeID
	quorate, reported bool
}

// Step takes what the engine tells fenced, and returns the events that this node reports.
func (m *Members) Step(ev cluster.Event) []Event {
	switch ev := ev.(type) {
	case cluster.Membership:
		m.nodes = ev.Members
	case cluster.Quorum:
		return m.quorum(ev.Quorate)
	case cluster.View:
		return m.view(ev)
	}
	return nil
}

// lowest reports whether this node is the first of the group that is still there.
func (m *Members) lowest(there func(cluster.Member) bool) bool {
	i := slices.IndexFunc(m.group, there)
	return i >= 0 && m.group[i].Node == m.Self
}

func (m *Members) view(v cluster.View) (out []Event) {
	// A node that was paused finds all others gone for a moment. They were not lost.
	paused := v.Transitional && len(v.Members) == 1
	for _, gone := range v.Left {
		if gone.Reason == cluster.Failed && !paused && m.lowest(v.Has) {
			name := m.Name(gone.Node)
			out = append(out,
				Event{Kind: config.NodeLost, Node: name, Text: m.Name(m.Self) + " lost contact with " + name})
		}
	}
	m.group = v.Members
	return out
}

func (m *Members) quorum(quorate bool) []Event {
	was, self := m.quorate, m.Name(m.Self)
	m.quorate = quorate
	switch {
	case quorate && m.reported:
		m.reported = false
		return []Event{{Kind: config.QuorumRegained, Node: self, Text: self + " has quorum again"}}
	case was && !quorate && m.lowest(func(x cluster.Member) bool { return slices.Contains(m.nodes, x.Node) }):
		m.reported = true
		var names []string
		for _, id := range m.nodes {
			names = append(names, m.Name(id))
		}
		return []Event{
			{Kind: config.QuorumLost, Node: self,
				Text: strings.Join(names, ", ") + " lost quorum and cannot run services"},
		}
	}
	return nil
}

// Domain finds the events of the fence domain. A node reports its own join and leave, and
// the fencing that it did. The master reports the rest.
type Domain struct {
	Self cluster.Node
	// Member says that this node is in the domain. Set it when fenced was only restarted.
	Member bool

	begun, joined bool
	disarmed      time.Time
	last          map[cluster.NodeID]api.FenceOp
	failing       []cluster.NodeID // victims whose failure was reported
}

// Step takes the state of the domain after each change, and returns the events that this
// node reports.
func (d *Domain) Step(in api.FenceDomain, history []api.FenceOp) []Event {
	if !in.Current {
		return nil
	}
	news := append(d.fencing(in, history), d.arming(in)...)
	if !d.begun { // all of it happened before this daemon started
		d.begun, news = true, nil
	}
	switch name := d.Self.Name; {
	case in.Complete && !d.Member:
		d.Member = true
		news = append(news, Event{Kind: config.NodeJoined, Node: name, Text: name + " joined the cluster"})
	case d.joined && !in.Joined && d.Member && !in.Stale:
		d.Member = false
		news = append(news, Event{Kind: config.NodeLeft, Node: name, Text: name + " left the cluster cleanly"})
	}
	d.joined = in.Joined
	return news
}

func (d *Domain) arming(in api.FenceDomain) []Event {
	was := d.disarmed
	d.disarmed = in.DisarmedUntil
	switch {
	case was.Equal(d.disarmed) || in.Master != d.Self.ID:
		return nil
	case d.disarmed.IsZero():
		return []Event{{Kind: config.ClusterArmed, Text: "fencing and recovery are on again"}}
	}
	return []Event{
		{Kind: config.ClusterDisarmed,
			Text: fmt.Sprintf("no fencing and no recovery until %s (%s)",
				d.disarmed.UTC().Format(time.RFC3339), in.Disarmed)},
	}
}

// fencing looks at the newest operation of each node. fenced tries forever, so only the
// first failure in a row is an event.
func (d *Domain) fencing(in api.FenceDomain, history []api.FenceOp) (out []Event) {
	before := d.last
	d.last = map[cluster.NodeID]api.FenceOp{}
	for _, op := range slices.Backward(history) {
		if _, newer := d.last[op.Node]; newer {
			continue
		}
		d.last[op.Node] = op
		if old := before[op.Node]; old.OK == op.OK && old.End.Equal(op.End) ||
			!op.OK && slices.Contains(d.failing, op.Node) {
			continue
		}
		if !op.OK {
			d.failing = append(d.failing, op.Node)
		}
		if cmp.Or(op.Master, in.Master) == d.Self.ID && op.How != api.HowMember {
			out = append(out, d.ofOp(op))
		}
	}
	d.failing = slices.DeleteFunc(d.failing, func(id cluster.NodeID) bool { return !slices.Contains(in.Victims, id) })
	return out
}

func (d *Domain) ofOp(op api.FenceOp) Event {
	e := Event{Kind: config.FenceSucceeded, Node: op.Name}
	switch {
	case !op.OK:
		e.Kind = config.FenceFailed
		e.Text = fmt.Sprintf("%s cannot fence %s, whose services must wait: %s",
			d.Self.Name, op.Name, cmp.Or(op.Detail, op.Code.String()))
	case op.How == api.HowOverride:
		e.Text = "an administrator confirmed that " + op.Name + " is off"
	case op.How == api.HowExternal:
		e.Text = op.Name + " was fenced with fence_node"
	default:
		e.Text = fmt.Sprintf("%s fenced %s (%v)", d.Self.Name, op.Name, op.Reason)
	}
	return e
}

// OfService returns the event for a change of a service, if there is one and this node
// reports it. The owner does; if the owner is gone, the lowest node that runs rgmanager.
// status is called only when it is needed.
func OfService(c executor.Changed, status func() executor.Status) []Event {
	kind, format := serviceEvent(c)
	if kind == "" {
		return nil
	}
	st := status()
	e := Event{Kind: kind, Service: c.New.Name}
	var reporter cluster.NodeID
	for _, n := range st.Nodes {
		owner := n.ID == cmp.Or(c.New.Owner, c.Old.Owner, c.New.LastOwner)
		if owner {
			e.Node = n.Name
		}
		if n.RGManager && (owner || reporter == 0) {
			reporter = n.ID
		}
	}
	if reporter != st.Self {
		return nil
	}
	e.Text = fmt.Sprintf(format, e.Service, cmp.Or(e.Node, "its node"))
	for _, s := range st.Services {
		if s.Name == e.Service && s.Reason != "" && kind != config.ServiceStarted {
			e.Text += ": " + s.Reason
		}
	}
	return []Event{e}
}

// serviceEvent returns the kind of a change, or "", and a text for service and node.
func serviceEvent(c executor.Changed) (kind config.EventKind, format string) {
	down := func(s api.ServiceState) bool {
		return s == api.ServiceStopped || s == api.ServiceDisabled
	}
	switch was, is := c.Old.State, c.New.State; {
	case c.Old.Name == "" || was == is:
	case is == api.ServiceStarted:
		return config.ServiceStarted, "%s started on %s"
	case is == api.ServiceRecoverable:
		return config.ServiceRecovering, "%s failed on %s and is being recovered"
	case is == api.ServiceFailed:
		return config.ServiceFailed, "%s could not be stopped on %s and needs an administrator"
	case down(is) && !down(was):
		return config.ServiceStopped, "%s is no longer running on %s"
	}
	return "", ""
}
