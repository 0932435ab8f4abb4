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
	node cluster.NodeID
	// at is when that last happened, in Unix seconds. It counts for api.FailureMemory.
	at int64
	// again says that it has happened before.
	again bool
}

func (f fencing) counts(now int64) bool { return now-f.at < int64(api.FailureMemory.Seconds()) }

// noteFencing notes that the owner of a service is fenced for it.
func (fs *Failures) noteFencing(r *Record) {
	again := slices.ContainsFunc(r.fencings, func(f fencing) bool { return f.node == r.Owner && f.counts(fs.now) })
	r.forgetFencing(r.Owner)
	r.fencings = append(r.fencings, fencing{r.Owner, fs.now, again})
	if again {
		fs.log(0, platform.LevelErr, r, "Service %s has had %s fenced twice, and is not started there for an hour",
			r.Name, fs.NodeName(r.Owner))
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
func (pl *Placer) barredNodes(r *Record) (all []cluster.NodeID) {
	for _, f := range r.fencings {
		if f.again && f.counts(pl.now) {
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
