package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
)

// This file has what the checks of a synchronous resource have seen, and the two decisions that follow from it: a
// failover from a stalled disk, and which standbys may serve readers.

// LastCheck is the result of the last check of a started copy.
type LastCheck struct {
	Health resource.Health
	// writtenIn is the stall of the primary in which this copy's disk was seen to work, or 0.
	writtenIn uint64
}

// HealthMsg sets Checkup.Health of the sender's copy of a service.
type HealthMsg struct {
	Service string
	Health  resource.Health
	// Stall is the result of State.Stall before the check began, if the check is an answer to that. Otherwise it is 0.
	Stall uint64
}

// Stall returns a number for the present stall of a primary's disk, or 0 if there is none. It changes when the disk of
// another copy stalls too.
func (ps *Pairs) Stall(r *Record) uint64 {
	x := ps.RecordOn(ps.PolicyOf(r).Synchronous(), r.Owner)
	if r.State != api.ServiceStarted || x == nil || x.Health.Stalled == "" {
		return 0
	}
	return r.stalls
}

// SyncStandbyWrites reports whether the synchronous standby could take over, and has written to its disk since that of
// the primary has stalled.
func (ps *Pairs) SyncStandbyWrites(r *Record) bool {
	pair := ps.PairOf(r)
	x := ps.Records[resource.CopyName(pair.Service, pair.SyncStandby)]
	return ps.Stall(r) != 0 && ps.SyncState(r) == Synced && x != nil && ps.reachable(x) &&
		x.writtenIn == ps.Stall(r) && !ps.unfit(r, x.Owner)
}

// unfit reports whether the last check of a node's copy says that its promotion would fail.
func (ps *Pairs) unfit(r *Record, id cluster.NodeID) bool {
	x := ps.RecordOn(ps.PolicyOf(r).Synchronous(), id)
	return x != nil && (x.Health.Unfit != "" || x.Health.Stalled != "")
}

// stale reports whether the copy of a service on a node is a standby whose answers are old.
func (ps *Pairs) stale(service string, id cluster.NodeID) bool {
	return slices.ContainsFunc(ps.Promoters(service), func(r *Record) bool {
		x := ps.RecordOn(service, id)
		return r.Owner != id && x != nil && (x.Health.NotReplaying || slices.Contains(r.Lagging, ps.NodeName(id)))
	})
}

// readsStale reports whether a required condition makes a service a reader of a stale standby on a node. A service
// with copies has no other node to go to, and a promotion brings a standby up to date.
func (ps *Pairs) readsStale(r *Record, c condition, id cluster.NodeID) bool {
	p := ps.PolicyOf(r)
	return !c.Not && p.CopyOf == "" && p.Synchronous() != c.Service && ps.stale(c.Service, id)
}

// applyHealth takes a HealthMsg.
func (ps *Pairs) applyHealth(m HealthMsg) {
	x, r := ps.sendersCopy(m.Service)
	if x == nil {
		return
	}
	ps.cause = "the health of " + x.Name + " changed"
	if x.Health.NotReplaying != m.Health.NotReplaying {
		ps.markDirty(changed, ps.dependents(m.Service)...)
	}
	if x.Health.Stalled == "" && m.Health.Stalled != "" {
		r.stalls++
	}
	x.writtenIn = max(x.writtenIn, m.Stall)
	x.Health = m.Health
}

// Encode implements Message.
func (m HealthMsg) Encode(s Stamp) []byte {
	w := newWriter(cmdHealth, s)
	w.Text(m.Service)
	w.health(m.Health)
	w.U64(m.Stall)
	return w.Bytes()
}

func (w *writer) health(h resource.Health) {
	w.Text(h.Stalled)
	w.Text(h.Unfit)
	w.Bool(h.NotReplaying)
	w.Count(len(h.Problems))
	for _, p := range h.Problems {
		w.Text(p.Kind)
		w.Text(p.Text)
		w.Text(p.Remedy)
		w.Bool(p.Minor)
	}
	w.Count(len(h.Digests))
	for _, d := range h.Digests {
		w.Text(d.Name)
		w.U32(d.Sum)
	}
}

func (r *reader) health() resource.Health {
	h := resource.Health{Stalled: r.Text(), Unfit: r.Text(), NotReplaying: r.Bool()}
	for range r.Count(resource.MaxProblems, 7) {
		h.Problems = append(h.Problems, resource.Problem{Kind: r.Text(), Text: r.Text(), Remedy: r.Text(),
			Minor: r.Bool()})
	}
	for range r.Count(resource.MaxDigests, 6) {
		h.Digests = append(h.Digests, resource.Digest{Name: r.Text(), Sum: r.U32()})
	}
	return h
}
