package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
)

// OCF agents with roles want to hear of each start, stop, promotion and demotion of any copy, before and after it.
// Every member derives these notices from the same decisions, so only the answers need a message.

// Notice asks the running copies of a service to call their agents' action notify.
type Notice struct {
	resource.Notice
	// Family is the service with copies.
	Family string
	// To are the nodes that are asked. Each answers a notice that is not Post with a NotifiedMsg.
	To []cluster.NodeID
	// Service and Epoch name the task that waits for those answers, and Owner is the node that does it.
	Service string
	Epoch   uint64
	Owner   cluster.NodeID
}

// NotifiedMsg says that its sender has passed a Notice on to its agents. It changes no state.
type NotifiedMsg struct {
	Family, Service string
	Epoch           uint64
}

// Encode implements Message.
func (m NotifiedMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdNotified, s)
	w.Text(m.Family)
	w.Text(m.Service)
	w.U64(m.Epoch)
	return w.Bytes()
}

// moment says which side of a step a notice is about.
type moment bool

const (
	before moment = false
	after  moment = true
)

// notify adds the notices about the start or stop of a service on a node, whose record has the new state already.
func (s *State) notify(r *Record, when moment, task Task, on cluster.NodeID) {
	if !s.relations.inUse {
		return
	}
	p, node := s.PolicyOf(r), []string{s.NodeName(on)}
	if p.Notifies {
		n := s.newNotice(r, p.CopyOf, when)
		if task == TaskStart {
			n.Operation, n.Start = "start", node
			n.Active = slices.DeleteFunc(n.Active, func(name string) bool { return name == node[0] })
		} else {
			n.Operation, n.Stop, n.Active = "stop", node, with(n.Active, node[0])
		}
		s.addNotice(n)
	}
	for _, role := range p.Roles {
		if x := s.On(role.Of, on); x == nil || !s.PolicyOf(x).Notifies {
			continue
		}
		n := s.newNotice(r, role.Of, when)
		n.Operation, n.Demote, n.Promote = s.changeOfRole(r, task, on)
		for _, name := range n.Demote {
			n.Active, n.Promoted = with(n.Active, name), with(n.Promoted, name)
			if x := s.On(role.Of, s.NodeNamed(name).ID); x == nil || !isUp(x.State) || s.OwnerLost(x) {
				n.Stop = append(n.Stop, name)
			}
		}
		s.addNotice(n)
	}
}

// changeOfRole describes the whole change that a task of a role belongs to. Agents recognize a switchover because
// both lists are filled.
func (s *State) changeOfRole(r *Record, task Task, on cluster.NodeID) (operation string, demote, promote []string) {
	name := func(id cluster.NodeID) []string {
		if id == 0 {
			return nil
		}
		return []string{s.NodeName(id)}
	}
	if task == TaskStart {
		if r.origin != r.LastOwner {
			return "promote", nil, name(on)
		}
		return "promote", name(r.origin), name(on)
	}
	switch {
	// pgsqlms 2.3.0 can stop a crashed primary only if it hears that this node will be promoted again.
	case r.AfterStop == AfterStopRestart, s.restartingBelow(r) != nil:
		promote = name(on)
	case r.AfterStop == AfterStopRelocate:
		promote = name(s.placeAfterStop(r, append(slices.Clone(r.Tried), on), r.Target, outlook{}))
	}
	return "demote", name(on), promote
}

// newNotice returns a notice with the copies that run, and those of them that others than r have promoted.
func (s *State) newNotice(r *Record, family string, when moment) Notice {
	n := Notice{Family: family, Service: r.Name, Epoch: r.Epoch, Owner: r.Owner}
	n.Post = when == after
	for _, x := range s.Members(family) {
		if x.Owner != 0 && !s.OwnerLost(x) && x.State != api.ServiceStarting {
			n.To, n.Active = append(n.To, x.Owner), append(n.Active, s.NodeName(x.Owner))
		}
	}
	for _, x := range s.Promoters(family) {
		if x != r && isUp(x.State) && !s.OwnerLost(x) {
			n.Promoted = append(n.Promoted, s.NodeName(x.Owner))
		}
	}
	return n
}

func (s *State) addNotice(n Notice) {
	promoted := func(name string) bool { return slices.Contains(n.Promoted, name) }
	n.Unpromoted = slices.DeleteFunc(slices.Clone(n.Active), promoted)
	if len(n.To) > 0 {
		s.out.Notices = append(s.out.Notices, n)
	}
}

// with returns a list that has a name.
func with(list []string, name string) []string {
	if slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}
