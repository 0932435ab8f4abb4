package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// A node that is fenced for a service comes back with a clean record, because a boot cures much. If the service has
// it fenced again before it has held there, the boot was no cure. The node is then barred from that service.
// Otherwise a copy or a failback would take it down each time that it joins, with all else that runs there.

// fencing notes that a node was fenced for a service, which has not held there since.
type fencing struct {
	node cluster.NodeID
	// at is when that last happened, in Unix seconds. It counts for api.FailureMemory.
	at int64
	// again says that it has happened before.
	again bool
}

func (f fencing) counts(now int64) bool { return now-f.at < int64(api.FailureMemory.Seconds()) }

// noteFencing notes that the owner of a service is fenced for it.
func (s *State) noteFencing(r *Record) {
	if s.Version < RolesVersion {
		return
	}
	again := slices.ContainsFunc(r.fencings, func(f fencing) bool { return f.node == r.Owner && f.counts(s.now) })
	r.forgetFencing(r.Owner)
	r.fencings = append(r.fencings, fencing{r.Owner, s.now, again})
	if again {
		s.log(0, platform.LevelErr, r, "Service %s has had %s fenced twice, and is not started there for an hour",
			r.Name, s.NodeName(r.Owner))
	}
}

// wasFenced reports whether a node was fenced for a service, which has not held there since.
func (r *Record) wasFenced(id cluster.NodeID) bool {
	return slices.ContainsFunc(r.fencings, func(f fencing) bool { return f.node == id })
}

func (r *Record) forgetFencing(id cluster.NodeID) {
	r.fencings = slices.DeleteFunc(r.fencings, func(f fencing) bool { return f.node == id })
}

// barredNodes returns the nodes that get a service only when a person asks for it.
func (s *State) barredNodes(r *Record) (all []cluster.NodeID) {
	for _, f := range r.fencings {
		if f.again && f.counts(s.now) {
			all = append(all, f.node)
		}
	}
	return all
}

func (w *writer) fencings(all []fencing) {
	w.Count(len(all))
	for _, f := range all {
		w.Node(f.node)
		w.I64(f.at)
		w.Bool(f.again)
	}
}

func (r *reader) fencings() (all []fencing) {
	for range r.Count(maxNodes, 13) {
		all = append(all, fencing{r.Node(), r.I64(), r.Bool()})
	}
	return all
}
