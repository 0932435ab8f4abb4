package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
)

// Clones answers the questions that keep the running instances of a clone within their limit. A clone is a service of
// cluster.conf with the attribute "copies". Each of its instances is an ordinary service that is tied to one node, so
// most of this package does not distinguish them. An instance whose stop has failed counts as running. The methods
// of Clones change nothing.
type Clones struct{ *Store }

// sensorRetry is how many seconds an instance with only ping resources waits after a failed start. Our choice: when a
// router comes back, all nodes must notice it within steadyFor, the time after which a service moves to a better node.
const sensorRetry = 2

// Surplus reports whether an instance must stay stopped because enough others may be running.
func (cl *Clones) Surplus(r *Record) bool {
	p := cl.PolicyOf(r)
	if p.Instances <= 0 { // It is not an instance, or its clone runs on all nodes.
		return false
	}
	others := 0
	for _, x := range cl.RecordsOf(p.InstanceOf) {
		if x != r && x.MayBeRunning() {
			others++
		}
	}
	return others >= p.Instances
}

// lastOfMany reports whether r is the instance to stop when too many are running. That is the last running instance
// that no service on its node needs, or the last of all if each is needed. Instances stop one at a time, so it is
// false while any instance has a task or has lost its owner.
func (cl *Clones) lastOfMany(r *Record) bool {
	var last *Record
	for _, x := range cl.RecordsOf(cl.PolicyOf(r).InstanceOf) {
		if x.Task != record.NoTask || cl.OwnerLost(x) {
			return false
		}
		if x.Owner == 0 {
			continue
		}
		// x becomes the candidate, unless it is needed and the candidate so far is not.
		keepsUnneeded := last != nil && !cl.needed(last)
		if !keepsUnneeded || !cl.needed(x) {
			last = x
		}
	}
	return last == r
}

// needed reports whether a service on the same node requires an instance.
func (cl *Clones) needed(r *Record) bool {
	clone := cl.PolicyOf(r).InstanceOf
	return slices.ContainsFunc(cl.dependents(clone), func(f *Record) bool {
		together, _ := cl.PolicyOf(f).Required()
		return f.Owner == r.Owner && slices.Contains(together, clone)
	})
}

// needsLocation reports whether a service must not start until it is known where it may be running. That does not
// apply to an instance of a clone that runs on all nodes, unless the clone itself promotes something.
func (cl *Clones) needsLocation(r *Record) bool {
	p := cl.PolicyOf(r)
	// A negative number stands for copies="all", and there is a role for each <promote>.
	mayRunEverywhere := p.Instances < 0 && len(p.Roles) == 0
	return !r.LocationKnown && !mayRunEverywhere
}

// MayRunUnseen reports whether a service must not start, because it may be running on a node whose services are
// unknown.
func (cl *Clones) MayRunUnseen(r *Record) bool {
	return cl.needsLocation(r) && slices.ContainsFunc(cl.Nodes, func(n *Node) bool { return !n.ServicesKnown })
}

// idlesOnStandbyNode reports whether an instance runs on a node that is on standby, and no service there needs it.
func (cl *Clones) idlesOnStandbyNode(r *Record) bool {
	return cl.PolicyOf(r).InstanceOf != "" && cl.onStandbyNode(r) && !cl.needed(r)
}

// formerSelf returns the old record of a service that a new configuration has turned into a clone, or from a clone
// into a single service. The new form must not start while the old one may be running. It returns nil if there is no
// such record.
func (cl *Clones) formerSelf(r *Record) *Record {
	all := cl.OrderedRecords()
	// The records of the configured services come first, so the rest are those of removed services.
	for _, old := range all[min(len(all), len(cl.Policy.Services)):] {
		becameClone := old.Name == cl.PolicyOf(r).InstanceOf
		wasClone := old != r && cl.baseNameOf(old.Name) == r.Name
		sameService := becameClone || wasClone
		if sameService && old.MayBeRunning() {
			return old
		}
	}
	return nil
}
