package record

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// A node that is fenced because of a service comes back with its fail count cleared, since a reboot fixes many faults.
// If the service gets the node fenced again before it has run stably there, the reboot did not help, and the service
// is banned from that node. Without the ban, a copy or a failback would get the node fenced each time that it joins,
// and take down everything else that runs there.

// Fencing notes that a node was fenced for a service, which has not held there since.
type Fencing struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// At is when that last happened, in Unix seconds. It counts for api.FailureMemory.
	At int64 `cbor:"2,keyasint,omitempty"`
	// Again says that it has happened before.
	Again bool `cbor:"3,keyasint,omitempty"`
}

func (f Fencing) counts(now int64) bool { return now-f.At < int64(api.FailureMemory.Seconds()) }

// NoteFencing notes that the owner is fenced for the service, and reports whether that bans it from the node.
func (r *Record) NoteFencing(now int64) bool {
	again := slices.ContainsFunc(r.Fencings, func(f Fencing) bool { return f.Node == r.Owner && f.counts(now) })
	r.forgetFencing(r.Owner)
	r.Fencings = append(r.Fencings, Fencing{r.Owner, now, again})
	return again
}

// wasFenced reports whether a node was fenced for a service, which has not held there since.
func (r *Record) wasFenced(id cluster.NodeID) bool {
	return slices.ContainsFunc(r.Fencings, func(f Fencing) bool { return f.Node == id })
}

func (r *Record) forgetFencing(id cluster.NodeID) {
	r.Fencings = slices.DeleteFunc(r.Fencings, func(f Fencing) bool { return f.Node == id })
}

// BarredNodes returns the nodes that get a service only when a person asks for it. now is in Unix seconds.
func (r *Record) BarredNodes(now int64) (all []cluster.NodeID) {
	for _, f := range r.Fencings {
		if f.Again && f.counts(now) {
			all = append(all, f.Node)
		}
	}
	return all
}
