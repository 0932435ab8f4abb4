// This file lets a service run without an independent subtree that does not start, and describes what is missing then.
// An independent subtree (__independent_subtree) is a part of a service that is restarted by itself after a failure. A
// non-critical one may also stay stopped. A subtree that is "left out" has the state Disabled, and is tried again
// later.
//
// A repair has three steps. A status check marks the failed subtrees with NeedStop and NeedStart. The operation
// CondStop then stops them, and CondStart starts them again. A subtree with Quiesce becomes Disabled at its next stop.
// leftOut tells one that is to be tried again from one that waits for a person.

package resource

import (
	"strings"
	"time"
)

// Lack says which independent subtrees of a service do not run. It is zero if all do.
type Lack struct {
	// Subtrees has the IDs of their top resources, separated by commas.
	Subtrees string `cbor:"1,keyasint,omitempty"`
	// Critical counts their resources that are not in a non-critical subtree.
	Critical uint16 `cbor:"2,keyasint,omitempty"`
	// Retried says that one of them is to be started again. The others wait for a person.
	Retried bool `cbor:"3,keyasint,omitempty"`
	// Essential says that the rest of the service must not run without them, or would be of no use.
	Essential bool `cbor:"4,keyasint,omitempty"`
}

// Lack returns what the service n runs without.
func (n *Node) Lack() Lack { return n.lack(onlyDisabled) }

// Damage is like Lack, but includes the subtrees that a status check has marked for a repair.
func (n *Node) Damage() Lack { return n.lack(alsoMarked) }

// These are the values of the argument marked of Node.lack.
const (
	onlyDisabled = false
	alsoMarked   = true
)

func (n *Node) lack(marked bool) (l Lack) {
	var names []string
	serves := false // A resource is running that is more than storage or an address.
	var visit func(x *Node, critical bool)
	visit = func(x *Node, critical bool) {
		critical = critical && !x.NonCritical
		awaitsRepair := marked && x.State == Failed && x.NeedStop
		if x.State != Disabled && !awaitsRepair {
			if x != n && !x.isStorageOrAddress() {
				serves = true
			}
			for _, c := range x.Children {
				visit(c, critical)
			}
			return
		}
		names = append(names, x.ID())
		l.Retried = l.Retried || x.leftOut || x.NeedStart
		if critical {
			l.Essential = l.Essential || !x.mayBeLeftOut()
			x.All(func(*Node) { l.Critical++ })
		}
	}
	const critical = true // The service itself is.
	visit(n, critical)
	l.Subtrees = strings.Join(names, ", ")
	if l.Critical > 0 && !serves {
		l.Essential = true // Only storage and addresses are left.
	}
	return l
}

// isStorageOrAddress reports whether a resource is of no use to clients without a server.
func (n *Node) isStorageOrAddress() bool { return n.IsStorage() || n.Resource.Rule.Type == "ip" }

// IsStorage reports whether a resource is a disk or a file system.
func (n *Node) IsStorage() bool { return n.Traits().Storage }

// mayBeLeftOut reports whether the start of a service may go on after that of the subtree n has failed. The subtree
// must be independent, and must take no part in a promotion. If it is critical and has storage or an address, it must
// also be the last to start, because a later server would otherwise start without its disk or its address.
func (n *Node) mayBeLeftOut() bool {
	if !n.Independent || n.holdsRole {
		return false
	}
	provides := false
	n.All(func(x *Node) { provides = provides || x.isStorageOrAddress() })
	if n.NonCritical || !provides {
		return true
	}
	var last *Node
	n.Parent.inStartOrder(func(x *Node) { last = x })
	// Find out whether the last resource to start is n, or is below n.
	for last != nil && last != n {
		last = last.Parent
	}
	return last == n
}

// markRoles sets Node.holdsRole on each resource that takes part in a promotion, and on all resources above it. Those
// are each <promote>, and the resources that it promotes.
func (s *Set) markRoles() {
	mark := func(n *Node) {
		for ; n != nil; n = n.Parent {
			n.holdsRole = true
		}
	}
	promoted := map[string]bool{}
	for _, top := range s.Tree {
		top.All(func(n *Node) {
			if n.Promotes() != "" {
				promoted[n.Promotes()] = true
				mark(n)
			}
		})
	}
	for _, top := range s.Tree {
		if promoted[top.ID()] {
			for _, n := range top.Promotables() {
				mark(n)
			}
		}
	}
}

// leaveOut stops a subtree whose start has failed. The result is Failure only if that stop fails too.
func (w *walk) leaveOut(n *Node) Result {
	w.note(KindWarning, "Subtree "+n.ID()+" did not start, so the service runs without it")
	delete(w.batchExits, n) // The stop below must not get the exit status of the start.
	n.Quiesce, n.leftOut = true, true
	return w.stop(n) & Failure // A Result is a set of bits, and the others do not concern the whole service.
}

// LeaveOut makes the next CondStop leave out the subtrees that a status check has marked for a restart.
func (n *Node) LeaveOut() {
	n.All(func(x *Node) {
		if x.NeedStop && x.NeedStart {
			x.Quiesce, x.leftOut = true, true
		}
	})
}

// Readmit makes the next CondStart start the subtrees that were left out.
func (n *Node) Readmit() {
	n.All(func(x *Node) {
		if x.State == Disabled && x.leftOut {
			x.All(func(y *Node) { y.State, y.NeedStart = Stopped, true })
		}
	})
}

// rareCheck is the interval above which PassedSince does not wait for a check. Our choice: the agents' own intervals
// are at most five minutes, except for the hourly check of a service itself, which looks at nothing.
const rareCheck = 10 * time.Minute

// PassedSince reports whether each resource that runs has passed a check at or after t.
func (n *Node) PassedSince(t time.Time) bool {
	passed := true
	n.All(func(x *Node) {
		if x.State == Disabled {
			return
		}
		// A resource without a regular check cannot fail the test. For the others, one of their checks must have run
		// since t, and the last result must be a clear success.
		checked, recent := false, false
		for i, a := range x.Actions {
			if a.isRecurringCheck() && time.Duration(a.Interval)*time.Second <= rareCheck {
				checked = true
				recent = recent || !x.checkedAt[i].Before(t)
			}
		}
		lastPassed := x.lastExit == 0 && x.unknownChecks == 0 && !x.outage.active
		passedRecently := recent && lastPassed
		if checked && !passedRecently {
			passed = false
		}
	})
	return passed
}
