package record

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A node that is fenced because of a service comes back with its fail count cleared, since a reboot fixes many faults.
// If the service gets the node fenced again before it has run stably there, the reboot did not help, and the service
// is banned from that node. Without the ban, an instance or a failback would get the node fenced each time that it
// joins, and take down everything else that runs there.
//
// The service is tried there again when the ban ends. If that gets the node fenced once more, the next ban is twice as
// long, so a node that stays broken is fenced less and less often.
//
// A service has held on a node if its checks still passed 20 s after its start there.

const (
	// firstBan is the length of the first ban in seconds, which is one hour.
	firstBan = int64(api.FailureMemory / time.Second)
	// maxDoublings limits a ban to 128 hours. Our choice: a repaired node is used again within a week.
	maxDoublings = 7
)

// Fencing notes that a node was fenced because of a service. The tag "since" names the version of the protocol that
// has added a field.
type Fencing struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// At is when that last happened, in Unix seconds.
	At int64 `cbor:"2,keyasint,omitempty"`
	// Again says that it has happened before, so that the service was banned then.
	Again bool `cbor:"3,keyasint,omitempty"`
	// Doublings is how often the length of the ban has doubled, up to maxDoublings.
	Doublings uint8 `cbor:"4,keyasint,omitempty"`
	// Held says that the service has held there after the ban.
	Held bool `cbor:"5,keyasint,omitempty"`
}

// length returns for how many seconds the fencing counts, which is also the length of its ban.
func (f Fencing) length() int64 { return firstBan << min(f.Doublings, maxDoublings) }

// counts reports whether the fencing is so recent that another one would ban the service.
func (f Fencing) counts(now int64) bool { return now-f.At < f.length() }

// bans reports whether the fencing keeps the service from the node at a time in Unix seconds.
func (f Fencing) bans(now int64) bool { return f.Again && f.counts(now) }

// onProbation reports whether another fencing would double the ban. That is so until the service has held on the
// node, and the ban has been over for as long as it lasted.
func (f Fencing) onProbation(now int64) bool {
	cleared := f.Held && now-f.At >= 2*f.length()
	return f.Again && !cleared
}

// NoteFencing notes that the owner is fenced for the service. It returns for how long that bans the service from the
// node, or 0.
func (r *Record) NoteFencing(ev Event) time.Duration {
	next := Fencing{Node: r.Owner, At: ev.Now}
	for _, f := range r.Fencings {
		switch {
		case f.Node != r.Owner:
			continue
		case f.onProbation(ev.Now):
			next.Again, next.Doublings = true, min(f.Doublings, maxDoublings-1)+1
		case f.counts(ev.Now):
			next.Again = true
		}
	}
	r.forgetFencing(r.Owner)
	r.Fencings = append(r.Fencings, next)
	if !next.Again {
		return 0
	}
	return time.Duration(next.length()) * time.Second
}

// heldAfterFencing notes that the service has held on its owner. A single fencing there is forgotten. One that has led
// to a ban is kept, because the node is still on probation.
func (r *Record) heldAfterFencing() {
	i := slices.IndexFunc(r.Fencings, func(f Fencing) bool { return f.Node == r.Owner && f.Again })
	if i < 0 {
		r.forgetFencing(r.Owner)
		return
	}
	r.Fencings[i].Held = true
}

// wasFenced reports whether a node was fenced for a service, which has not held there since.
func (r *Record) wasFenced(id cluster.NodeID) bool {
	return slices.ContainsFunc(r.Fencings, func(f Fencing) bool { return f.Node == id && !f.Held })
}

func (r *Record) forgetFencing(id cluster.NodeID) {
	r.Fencings = slices.DeleteFunc(r.Fencings, func(f Fencing) bool { return f.Node == id })
}

// BarredNodes returns the nodes that get a service only when a person asks for it. now is in Unix seconds.
func (r *Record) BarredNodes(now int64) (all []cluster.NodeID) {
	for _, f := range r.Fencings {
		if f.bans(now) {
			all = append(all, f.Node)
		}
	}
	return all
}

// BanEnd returns when the ban from a node ends, or with the ID 0 the first of all bans. It returns 0 if there is none.
// Both times are in Unix seconds.
func (r *Record) BanEnd(id cluster.NodeID, now int64) (end int64) {
	for _, f := range r.Fencings {
		concerned := id == 0 || f.Node == id
		if !concerned || !f.bans(now) {
			continue
		}
		if end == 0 || f.At+f.length() < end {
			end = f.At + f.length()
		}
	}
	return end
}

// Pausing reports whether a stopped service is backing off until RetryAt, the time of its next try. A RetryAt that
// only marks the end of a ban is not a back-off. now is in Unix seconds.
func (r *Record) Pausing(now int64) bool { return r.RetryAt > now && r.RetryAt != r.BanEnd(0, now) }
