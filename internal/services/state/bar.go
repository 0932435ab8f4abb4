package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// A node that is fenced because of a service comes back with its fail count cleared, since a reboot fixes many faults.
// If the service gets the node fenced again before it has run stably there, the reboot did not help, and the service
// is banned from that node. Without the ban, a copy or a failback would get the node fenced each time that it joins,
// and take down everything else that runs there.

// fencing notes that a node was fenced for a service, which has not held there since.
type fencing struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// At is when that last happened, in Unix seconds. It counts for api.FailureMemory.
	At int64 `cbor:"2,keyasint,omitempty"`
	// Again says that it has happened before.
	Again bool `cbor:"3,keyasint,omitempty"`
}

func (f fencing) counts(now int64) bool { return now-f.At < int64(api.FailureMemory.Seconds()) }

// noteFencing notes that the owner of a service is fenced for it.
func (fs *Failures) noteFencing(r *Record) {
	again := slices.ContainsFunc(r.Fencings, func(f fencing) bool { return f.Node == r.Owner && f.counts(fs.now) })
	r.forgetFencing(r.Owner)
	r.Fencings = append(r.Fencings, fencing{r.Owner, fs.now, again})
	if again {
		fs.log(0, platform.LevelErr, r, "Service %s has had %s fenced twice, and is not started there for an hour",
			r.Name, fs.NodeName(r.Owner))
	}
}

// wasFenced reports whether a node was fenced for a service, which has not held there since.
func (r *Record) wasFenced(id cluster.NodeID) bool {
	return slices.ContainsFunc(r.Fencings, func(f fencing) bool { return f.Node == id })
}

func (r *Record) forgetFencing(id cluster.NodeID) {
	r.Fencings = slices.DeleteFunc(r.Fencings, func(f fencing) bool { return f.Node == id })
}

// barredNodes returns the nodes that get a service only when a person asks for it.
func (pl *Placer) barredNodes(r *Record) (all []cluster.NodeID) {
	for _, f := range r.Fencings {
		if f.Again && f.counts(pl.now) {
			all = append(all, f.Node)
		}
	}
	return all
}
