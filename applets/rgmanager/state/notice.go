package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Some OCF agents want to hear of each start, stop, promotion and demotion of any instance of their clone, before and
// after it. A notice is such a call of the agent's action notify. Every member derives the notices from the same
// decisions, so only the answers need a message.
//
// A role is the service that promotes an instance: its start is the promotion, and its stop the demotion. A clone
// is a service with an instance on several nodes. An instance or a role has a Record, whose Owner is the node that
// runs it, and whose AfterStop says what follows its stop.

// Notice asks the running instances of a clone to call their agents' action notify.
type Notice struct {
	resource.Notice
	// Clone is the name of the clone.
	Clone string
	// To are the nodes that are asked. Each answers a notice that is not Post with a NotifiedMsg.
	To []cluster.NodeID
	// Service and Epoch name the task that waits for those answers, and Owner is the node that does it.
	Service string
	Epoch   uint64
	Owner   cluster.NodeID
}

// NotifiedMsg says that its sender has passed a Notice on to its agents. It changes no state.
type NotifiedMsg struct {
	Clone   string `cbor:"1,keyasint,omitempty"`
	Service string `cbor:"2,keyasint,omitempty"`
	Epoch   uint64 `cbor:"3,keyasint,omitempty"`
}

// moment says which side of a step a notice is about.
type moment bool

const (
	before moment = false
	after  moment = true
)

// notifier derives the notices from the starts and stops of instances and roles. It adds them to the effects. Of
// the records, it changes only FailedPrimary.
type notifier struct {
	*Journal
	constraints *Constraints
	placer      *Placer
}

// notify adds the notices about the start or stop of a service on a node, whose record has the new state already.
func (nt *notifier) notify(r *Record, when moment, task record.Task, on cluster.NodeID) {
	p, node := nt.PolicyOf(r), nt.NodeName(on)
	if p.Notifies { // r is an instance of a clone that wants notices.
		n := nt.newNotice(r, p.InstanceOf, when)
		// Active must list the instances that ran before the change, so the change of r is taken back in it.
		if task == record.TaskStart {
			n.Operation, n.Start = "start", []string{node}
			n.Active = slices.DeleteFunc(n.Active, func(name string) bool { return name == node })
		} else {
			n.Operation, n.Stop = "stop", []string{node}
			n.Active = withName(n.Active, node)
		}
		nt.addNotice(n)
	}
	for _, role := range p.Roles { // r promotes an instance of the clone role.Of.
		instance := nt.RecordOn(role.Of, on)
		if instance == nil || !nt.PolicyOf(instance).Notifies {
			continue
		}
		n := nt.newNotice(r, role.Of, when)
		n.Operation, n.Demote, n.Promote = nt.changeOfRole(r, task, on)
		for _, name := range n.Demote {
			// A demoted instance was active and promoted before the change. If it is not up now, the change stops it.
			n.Active, n.Promoted = withName(n.Active, name), withName(n.Promoted, name)
			demoted := nt.RecordOn(role.Of, nt.NodeNamed(name).ID)
			if demoted == nil || !nt.upOnOwner(demoted) {
				n.Stop = append(n.Stop, name)
			}
		}
		nt.addNotice(n)
	}
}

// changeOfRole describes the whole change that a task of a role belongs to. Agents recognize a switchover because
// both lists are filled, and the recovery of a primary because both name the same node.
func (nt *notifier) changeOfRole(
	r *Record, task record.Task, on cluster.NodeID,
) (operation string, demote, promote []string) {
	name := func(id cluster.NodeID) []string {
		if id == 0 {
			return nil
		}
		return []string{nt.NodeName(id)}
	}
	if task == record.TaskStart {
		if r.FailedPrimary == on {
			return "promote", name(on), name(on)
		}
		// Origin is the node that a relocation has left. Only the first start after that is a switchover.
		if r.Origin != r.LastOwner {
			return "promote", nil, name(on)
		}
		return "promote", name(r.Origin), name(on)
	}
	switch {
	// The role will start on this node again: it restarts itself, or it waits for the restart of its instance. The
	// agent pgsqlms 2.3.0 can stop a crashed primary only if it hears that. There are several cases, because either
	// the check of the instance or that of the role may be the first to find the crash.
	case r.AfterStop == record.AfterStopRestart, nt.constraints.restartingBelow(r) != nil,
		r.AfterStop == record.AfterStopRecover && nt.PolicyOf(r).Ordered:
		promote = name(on)
	case r.AfterStop == record.AfterStopRelocate: // The notice names the node that the role is expected to get.
		promote = name(nt.placer.placeAfterStop(r, append(slices.Clone(r.Tried), on), r.Target, assumptions{}))
	}
	return "demote", name(on), promote
}

// endRecoveries forgets each failed primary whose recovery on its own node has ended or was interrupted. It runs after
// every message that may have changed something.
//
// Pacemaker demotes, restarts and promotes a failed primary in one transition, so its notice of the promotion still
// names that node as promoted. The agent pgsqlms then skips its election, which the restarted primary would lose to a
// standby with fewer commits. But if anything else has happened meanwhile, only the election can find the newest data.
func (nt *notifier) endRecoveries() {
	for _, clone := range nt.relations.promoted {
		for _, r := range nt.Promoters(clone) {
			if r.FailedPrimary != 0 && !nt.recoversInPlace(r, clone) {
				r.ForgetFailedPrimary()
			}
		}
	}
}

// recoversInPlace reports whether a role is on its way to promoting the instance of a clone on r.FailedPrimary again,
// and no other instance can have been promoted since the failure.
func (nt *notifier) recoversInPlace(r *Record, clone string) bool {
	promotesAnother := func(x *Record) bool { return x.Task == record.TaskStart && x.Owner != r.FailedPrimary }
	instance := nt.RecordOn(clone, r.FailedPrimary)
	switch {
	case slices.ContainsFunc(nt.Promoters(clone), promotesAnother):
		return false
	case nt.Unmanaged(r), !r.LocationKnown: // A person, or another part of the cluster, may promote one unseen.
		return false
	case instance == nil, nt.OwnerLost(instance):
		return false
	case r.Task == record.TaskStop, r.Task == record.TaskStart:
		return !nt.OwnerLost(r)
	case r.State != api.ServiceStopped, r.StoppedByHand:
		return false
	case nt.upOnOwner(instance): // The role may still have to wait, as for the start of another instance.
		return nt.constraints.Predecessor(r) != nil
	}
	return nt.constraints.restartingBelow(r) != nil
}

// newNotice returns a notice to the running instances of a clone. Its Promoted leaves out what r itself has promoted.
func (nt *notifier) newNotice(r *Record, clone string, when moment) Notice {
	n := Notice{Clone: clone, Service: r.Name, Epoch: r.Epoch, Owner: r.Owner}
	n.Post = when == after
	for _, x := range nt.RecordsOf(clone) {
		present := x.Owner != 0 && !nt.OwnerLost(x)
		if present && x.State != api.ServiceStarting {
			n.To, n.Active = append(n.To, x.Owner), append(n.Active, nt.NodeName(x.Owner))
		}
	}
	for _, x := range nt.Promoters(clone) {
		if x != r && nt.upOnOwner(x) {
			n.Promoted = append(n.Promoted, nt.NodeName(x.Owner))
		}
	}
	return n
}

func (nt *notifier) addNotice(n Notice) {
	promoted := func(name string) bool { return slices.Contains(n.Promoted, name) }
	n.Unpromoted = slices.DeleteFunc(slices.Clone(n.Active), promoted)
	if len(n.To) > 0 {
		nt.out.Notices = append(nt.out.Notices, n)
	}
}

// withName appends name to list, unless it is there already.
func withName(list []string, name string) []string {
	if slices.Contains(list, name) {
		return list
	}
	return append(list, name)
}
