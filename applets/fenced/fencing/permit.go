package fencing

import (
	"cmp"
	"log/slog"
	"slices"
	"time"
)

// An attempt to fence a node (the victim) may spend a long time on reaching a fence device, and the victim may come
// back meanwhile. So the attempt needs a permit for each order, which is a request to the device to switch the node
// off:
//  1. The attempt asks for a permit with OrderDue.
//  2. The master checks again that the victim must be fenced, and answers with Permit or Cancel.
//  3. With the first permit, the master tells the group that an order may go out (kindFenceIssued). From then on, the
//     victim cannot rejoin without being fenced.
//
// The master is the node that fences, and the group is all fence daemons. A job is the master's work on one victim,
// and Run identifies one attempt of it. job.ordered says that the attempt has had a permit. In a fence race, both
// sides of a split have quorum and want to fence each other, so they take turns.

const (
	// promptLimit is how soon an agent has reached its device if nothing was in the way. TCP repeats a connection
	// request after 1 s (RFC 6298).
	promptLimit = time.Second
	// mergeTime is how long an order waits for corosync to find the victim, if the network may just have come back.
	// Our choice: a second for ARP, two pings of knet, and the new ring.
	mergeTime = 2 * time.Second
)

// OrderDue is the event that an attempt is about to send an order. Permit or Cancel answers it.
type OrderDue struct {
	Run int
	// Reached says that the fence device has just answered. Otherwise the agent has yet to start.
	Reached bool
	// Won says that the fence device has decided the fence race for this side, so that the order needs no turn.
	Won bool
}

// Permit is the action that lets an attempt send the order of its OrderDue.
type Permit struct {
	Run int
	// Withheld says that the order must not go out. The agent goes on, because an earlier one may still take effect.
	Withheld bool
}

func (OrderDue) event() {}
func (Permit) action()  {}

// orderDue takes a request for a permit. There are four cases:
//  1. It is the attempt's first order. The request waits for grantPermit, which runs only with quorum. If the network
//     may just have come back, it also waits mergeTime, so that the victim can rejoin instead.
//  2. It is a later order, but the victim has ended, has failed again or is back, or this node was paused. The permit
//     is denied: the order could hit a later boot of the node, or another master may have taken over.
//  3. It is a later order in a fence race. The request waits for grantPermit, because it needs a turn of this side.
//  4. It is any other later order. It is permitted at once, even without quorum, so that the attempt can finish.
func (fc *fencer) orderDue(ev OrderDue) {
	i := slices.IndexFunc(fc.jobs, func(j *job) bool { return j.running && j.run == ev.Run })
	if i < 0 {
		// The attempt has no job, so it gets no permit. It may be a detached one: its node came back just as an order
		// went out, and the agent was left running to switch the node on again.
		fc.detached = slices.DeleteFunc(fc.detached, func(j *job) bool { return j.run == ev.Run })
		fc.forgetOpenOrder(ev.Run)
		fc.do(Cancel{ev.Run})
		return
	}
	j, v := fc.jobs[i], fc.state.victim(fc.jobs[i].node)
	j.reached, j.won = ev.Reached, ev.Won
	switch {
	case !j.ordered:
		j.permitAt = fc.now
		// If the device answers only after a delay, the network may have been down, and the victim may be alive.
		late := j.deviceWasSilent || fc.now.Sub(j.startedAt) > time.Duration(j.contest.calls())*promptLimit
		networkMayBeBack := ev.Reached && late
		if networkMayBeBack && fc.mayStillMerge(v) {
			j.mergedBy = cmp.Or(j.mergedBy, fc.now.Add(mergeTime))
			j.permitAt = j.mergedBy
		}
	case v == nil, v.FailureID != j.failureID, fc.isBack(v), fc.now.Before(fc.pausedUntil):
		fc.denyPermit(j, "it may be back")
	case fc.cfg.isRace(v):
		j.permitAt = fc.now
	default:
		fc.permit(j)
	}
}

// awaitsPermit reports whether the job's attempt has asked for a permit, and has no answer yet.
func (j *job) awaitsPermit() bool { return !j.permitAt.IsZero() }

// mayStillMerge reports whether a victim is away, and no order has gone out that would keep it from rejoining.
func (fc *fencer) mayStillMerge(v *victim) bool {
	return v != nil && !v.FenceIssued && !fc.engine.has(v.Node)
}

// isBack reports whether an order would hit a node that may rejoin, or a later boot than the one that has failed.
// While the node may rejoin, isBack also asks for a Tick, so that the end of that time is noticed.
func (fc *fencer) isBack(v *victim) bool {
	if fc.awaitsReturn(v) {
		return true
	}
	hasRebooted := fc.hasReturned(v) && fc.hasRestarted(v)
	return v.FenceIssued && hasRebooted
}

// restartedDespiteOrder reports whether a victim has a new fence daemon, although an order may be under way. Unlike
// isBack, it is also true if only the daemon was restarted, and the node has never left the cluster. That is enough to
// begin no new attempt, and to deny a permit that is still waiting. It does not stop a later order in orderDue, which
// would hit the same boot as the first one.
func (lk *link) restartedDespiteOrder(v *victim) bool { return v.FenceIssued && lk.hasRestarted(v) }

// reviewOrder denies the permit that an attempt is waiting for, if there is now a reason not to begin such an attempt.
func (fc *fencer) reviewOrder(j *job, v *victim) {
	switch {
	case !j.awaitsPermit():
		return
	case fc.isBack(v), fc.restartedDespiteOrder(v):
		fc.denyPermit(j, "it is back")
	case fc.inMaintenance():
		fc.denyPermit(j, "the cluster is in maintenance mode")
	case fc.relocations.moving.has(j.node) && fc.now.Before(j.seenAt.Add(RelocationLimit)):
		fc.denyPermit(j, "it is moving to another host")
	}
}

// grantPermit gives an attempt the permit that it waits for when that is due. The group is told first. In a fence
// race, the attempt waits for a turn of this side. base is the end of the victim's delays.
func (fc *fencer) grantPermit(j *job, v *victim, base time.Time) {
	inTurn, nextTurn := fc.nextTurn(j, v, base)
	racing := !j.raceOver && !j.won && !fc.engine.has(j.node)
	switch {
	case !j.awaitsPermit():
		// An order was permitted, but the state does not say so. The kindFenceIssued is still on its way, or a change
		// of the membership has dropped it. Only in the second case is it sent again.
		if j.ordered && !v.FenceIssued {
			fc.sendFenceIssued(j, orderMayHit)
		}
	case fc.now.Before(j.permitAt):
		fc.wakeAt(j.permitAt)
	case racing && !inTurn:
		fc.wakeAt(nextTurn)
	default:
		fc.noteOrder(v.daemon())
		if !v.FenceIssued {
			fc.sendFenceIssued(j, orderMayHit)
		}
		fc.permit(j)
	}
}

// permit lets an attempt send an order.
func (fc *fencer) permit(j *job) {
	j.permitAt, j.ordered, fc.lastOrderAt = time.Time{}, true, fc.now
	fc.dropProbes(j)
	fc.do(Permit{Run: j.run})
}

// denyPermit ends an attempt in place of giving it a permit. That is not a failure of the fence device. An agent that
// is watching the effect of an earlier order goes on.
func (fc *fencer) denyPermit(j *job, why string) {
	if j.ordered && j.reached {
		j.permitAt = time.Time{}
		fc.do(Permit{Run: j.run, Withheld: true})
		return
	}
	fc.log(slog.LevelInfo, "not fencing %s now: %s", fc.nodeName(j.node), why)
	fc.do(Cancel{j.run})
	fc.revision++ // The status has changed.
	j.running, j.permitAt = false, time.Time{}
	if j.ordered {
		// An earlier order of this attempt may still switch the node off.
		j.mayHitUntil = fc.runTime().Add(fc.cfg.lateOffLimit())
	}
}
