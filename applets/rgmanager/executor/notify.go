package executor

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// NotifyLimit is how long a task waits until the other instances have heard of it. Our choice: the timeout of notify
// in the metadata of the agent ocf, and as much again for an agent call that has to end first.
const NotifyLimit = 2 * time.Minute

// notifier runs the action notify of OCF agents, by which the instances of a clone hear that another one starts, stops
// or changes its role.
//
// The task that a notification announces waits until every living node has answered it, but no longer than
// NotifyLimit. A node answers even if its instance is not running.
//
// A task is one start, stop or similar piece of work on a service, and the service's epoch identifies it. Every node
// gets each state.Notice. One with Post set follows its task, so nobody answers or waits for it.
type notifier struct {
	*node
	services  *serviceTable
	sequences *sequencer
}

// notified are the answers that a task of this node waits for.
type notified struct {
	epoch   uint64          // It identifies the task.
	missing []awaitedAnswer // These answers have yet to come.
	until   time.Time       // The task goes on without them then.
}

// awaitedAnswer is the answer of one node to a notice for one clone.
type awaitedAnswer struct {
	clone string
	node  cluster.NodeID
}

// takeNotice passes a notice on to the local instance, and makes a task of this node wait for the answers.
func (nt *notifier) takeNotice(n state.Notice) {
	if !n.Post && n.Owner == nt.self.Node {
		w := &nt.services.get(n.Service).notified
		if w.epoch != n.Epoch {
			*w = notified{epoch: n.Epoch, until: nt.now.Add(NotifyLimit)}
		}
		for _, id := range n.To {
			w.missing = append(w.missing, awaitedAnswer{n.Clone, id})
		}
	}
	if !slices.Contains(n.To, nt.self.Node) {
		return
	}
	l := nt.services.instanceOf(n.Clone)
	if l == nil {
		l = &localService{} // This node has no instance. The stand-in is not started, so the sequence only answers.
	}
	addNotice := func(facts *resource.Instance) { facts.Notice = &n.Notice }
	// The function runs later, as a coroutine, and each call in it waits for its agent. The answer does not depend on
	// their results.
	nt.sequences.add(&sequence{instance: l, may: nt.MayAct}, func(seq *sequence) {
		if l.Started() {
			for _, res := range l.Tree().Notified() {
				seq.call(res, resource.ActionNotify, addNotice)
			}
		}
		if !n.Post && nt.maySend() {
			nt.broadcast(state.NotifiedMsg{Clone: n.Clone, Service: n.Service, Epoch: n.Epoch})
		}
	})
}

// takeNotified takes the answer of a member.
func (nt *notifier) takeNotified(from cluster.Member, m state.NotifiedMsg) {
	if l := nt.services.locals[m.Service]; l != nil && l.notified.epoch == m.Epoch {
		l.notified.missing = remove(l.notified.missing, awaitedAnswer{m.Clone, from.Node})
	}
}

// awaitsNotified reports whether the task of r still waits for answers, and if so asks to be called again when its
// time is up. It gives up on nodes that have failed, and on all nodes after NotifyLimit.
func (nt *notifier) awaitsNotified(l *localService, r *state.Record) bool {
	w := &l.notified
	w.missing = slices.DeleteFunc(w.missing, func(a awaitedAnswer) bool { return !nt.st.Node(a.node).Alive() })
	switch {
	case w.epoch != r.Epoch || len(w.missing) == 0:
		return false
	case !nt.reached(w.until):
		nt.agenda.dueBy(w.until)
		return true
	}
	nt.log(platform.LevelWarning, l.Name(),
		"Continuing with service %s, although the instance on %s has not answered for %v",
		l.Name(), nt.st.NodeName(w.missing[0].node), phrase.Duration(NotifyLimit))
	w.missing = nil
	return false
}
