package state

import (
	"cmp"
	"fmt"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/shell"
)

// Two safeguards apply to every request that starts or moves a service, whichever client sends it. No service starts
// while a stop has failed, and no other node is taken in place of one that the request names. Only a lenient request,
// which is what clusvcadm sends, goes without them, because scripts rely on the behavior of rgmanager 3.2.

// guarded reports whether the safeguards apply to a request. A Promote has stricter ones of its own, in servePromote.
func guarded(q ServiceRequest) bool {
	switch q := q.(type) {
	case Enable:
		return !q.Lenient
	case Start:
		return !q.Lenient
	case Restart:
		return !q.Lenient
	case Relocate:
		return !q.Lenient
	case Migrate:
		return !q.Lenient
	}
	return false
}

// Refusal returns the result for a request that the safeguards refuse, and a reason that says what to do. It returns
// api.ResultOK for any other request.
func (pl *Placer) Refusal(q ServiceRequest) (res api.Result, reason string) {
	_, target := q.Subject()
	return pl.refusalWith(q, target)
}

// refusalWith is Refusal for a request that insists on the node target, or on none for 0.
func (pl *Placer) refusalWith(q ServiceRequest, target cluster.NodeID) (res api.Result, reason string) {
	name, _ := q.Subject()
	r := pl.Records[name]
	if r == nil || !guarded(q) {
		return api.ResultOK, ""
	}
	if r.StopFailedOn != 0 && !r.State.Running() {
		return api.ResultFail, fmt.Sprintf(`%s could not be stopped, and may still be running on %s; `+
			`clean up there, then run "haobox service stop %s"`,
			r.ShortName(), pl.NodeName(r.StopFailedOn), shell.Word(r.ShortName()))
	}
	_, relocates := q.(Relocate)
	_, migrates := q.(Migrate)
	leavesOwner := relocates || migrates
	moves := leavesOwner && target != r.Owner
	stays := r.State.Running() && !moves
	if target == 0 || stays { // No node is named, or the request starts the service nowhere else.
		return api.ResultOK, ""
	}
	return pl.targetRefusal(r, target)
}

// targetRefusal says why a service may not run on a node that a person has named. Earlier failures there do not
// count, because the person may have repaired their cause.
func (pl *Placer) targetRefusal(r *Record, id cluster.NodeID) (res api.Result, reason string) {
	service := pl.schedulerService(r)
	service.Barred, service.Tried = nil, nil // These are the nodes that earlier failures rule out.
	placement := scheduler.Place(pl.schedulerNodes(), service, pl.running())
	candidate := placement.Candidate(id)
	// An exclusive service for which no node is free may stop a less important one, and take its node.
	hasNoNode := r.Owner == 0 && placement.Node == 0
	if candidate.Verdict == scheduler.ExclusiveThere && hasNoNode {
		weaker := pl.displaceable(r)
		if weaker != nil && weaker.Owner == id {
			return api.ResultOK, "" // The start makes room on that very node.
		}
	}
	if candidate.Verdict == scheduler.NotPromotable {
		reason = pl.dataRefusal(r, id)
	}
	// The scheduler has a table with a result and a text for each verdict. For a node that fits, that is api.ResultOK.
	row := candidate.Verdict.Row()
	return row.Results.Strict, cmp.Or(reason, row.Reason.Fill(pl.words(r, candidate)))
}

// dataRefusal says why the instance of a database on a node cannot be promoted, or returns "" if no details are known.
func (pl *Placer) dataRefusal(r *Record, id cluster.NodeID) string {
	node := pl.NodeName(id)
	switch {
	case pl.pairs.isRemote(r, node):
		return fmt.Sprintf(`the instance on %s is remote, so it is never synchronous; run "haobox service stop %s", `+
			`and then "haobox service promote %[2]s %[1]s"`, node, shell.Word(r.ShortName()))
	case pl.pairs.unfit(r, id): // The instance exists, and its last check has found that a promotion would fail.
		health := pl.RecordOn(pl.PolicyOf(r).Synchronous(), id).Health
		return fmt.Sprintf("the instance on %s could not be promoted: %s", node, cmp.Or(health.Stalled, health.Unfit))
	}
	return ""
}

// outlivesRemoval reports whether a service has left the configuration, but keeps its record because of a failed stop.
// It would otherwise start on a second node when it is added again.
func (s *Store) outlivesRemoval(r *Record) bool {
	return r.Removed && r.StopFailedOn != 0
}
