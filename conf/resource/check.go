// This file decides what follows from the status check of one resource. With a failed check, the agent may report a
// FaultClass, and the mildest remedy that fits is tried first:
//
//  1. Wait. An "outage" is a run of Transient faults, such as a lost link. It is tolerated for Shell.Tolerance.
//  2. Check again, if a resource that comes earlier in the service has changed during the check.
//  3. Let the agent repair the resource in place, with its action "recover".
//
// Only then has the resource failed. Until then the check is "undecided": it stays due, and the last result counts.
//
// A Node is one resource in the tree of a service, and not a machine. A walk is one pass through that tree, and its
// Shell (w.sh) has the caller's settings and hooks. A resource may have several status checks, each with its own
// interval and depth. A deeper one is more thorough. Exit status 0 means that a check has passed.

package resource

import (
	"slices"
	"time"
)

// ExitUnknown is given to a status check that found nothing out: the last result
// counts, and the check is repeated soon. No agent can return it.
const ExitUnknown = -1

// These are our choice.
const (
	// unknownPause is the time until a check that found nothing out is repeated; it doubles
	// each time up to unknownPauseMax, but never exceeds the check's own interval.
	unknownPause    = time.Second
	unknownPauseMax = 10 * time.Second
	// maxDoublings is enough to reach unknownPauseMax, and keeps the shift from overflowing.
	maxDoublings = 4
	// longestCheckGap is the most that the time between two checks adds to an outage. They follow each other closely,
	// unless this process was paused or the service was frozen.
	longestCheckGap = 3 * time.Second
	// flappingFactor times the tolerance is the limit of outage.excess. It ends a series of short outages.
	flappingFactor = 3
)

// FaultClass is what an agent reports about a failed check: what may end the failure without a restart.
type FaultClass uint8

// The kinds of faults. Their order matters: OnPurpose is true for Requested and all that follow it.
const (
	Lasting    FaultClass = iota // No remedy short of a restart is known.
	Transient                    // Its cause lies outside the resource, and may pass by itself.
	Repairable                   // The action recover puts it right, and disturbs no other resource.
	Requested                    // Somebody has stopped it on purpose, or is restarting it. The agent limits that.
	Updating                     // A package manager has stopped it, and may disturb later resources too.
	Resumable                    // It was Requested or Updating, and the time for a start has come.
)

// OnPurpose reports whether the resource is down because somebody has asked for that, which is no failure.
func (f FaultClass) OnPurpose() bool { return f >= Requested }

// RepairPermit is the answer of Shell.MayRepair.
type RepairPermit uint8

// The answers.
const (
	RepairNow   RepairPermit = iota // The agent's action recover runs.
	RepairLater                     // The check does not count, and stays due.
	RepairNever                     // The check has failed.
)

// Findings are what a status check has found besides its result.
type Findings struct {
	// Unfinished says that a resource has neither passed nor failed. It stays due, and so do those after it, because
	// they may depend on it.
	Unfinished bool
	// Interrupted says that a resource is down on purpose. It stays due, and those below it are not checked.
	Interrupted bool
	// Out says that a resource is still in an outage, even if Node.MaxFailures has let its check pass.
	Out bool
	// Repaired is the last resource that was repaired without an outage before, or nil.
	Repaired *Node
	// Restored says that a resource was repaired after an outage.
	Restored bool
}

// Undecided reports whether a resource has to be checked again soon.
func (f Findings) Undecided() bool { return f.Unfinished || f.Interrupted }

// outage measures the transient faults of a resource.
type outage struct {
	active    bool // the last check has found one
	checkedAt time.Time
	// length is how long the present outage has lasted. excess is the time in outages minus the time in which the
	// resource has worked since, and is never negative. It exposes a resource that flaps, whose single outages are
	// short.
	length, excess time.Duration
}

// note takes the result of a check that has begun at now.
func (o *outage) note(now time.Time, out bool) {
	gap := now.Sub(o.checkedAt)
	if o.active {
		o.length += min(gap, longestCheckGap)
		o.excess += min(gap, longestCheckGap)
	} else {
		o.length = 0
		o.excess = max(o.excess-gap, 0)
	}
	o.active = out
	o.checkedAt = now
}

func (o *outage) tolerated(tolerance time.Duration) bool {
	if !o.active {
		return false
	}
	flapping := o.excess >= flappingFactor*tolerance
	return o.length < tolerance && !flapping
}

// InOutage reports whether the last check of n has found a transient fault, or a stop on purpose.
func (n *Node) InOutage() bool { return n.outage.active || n.interrupted }

// RepeatFailed makes the status checks at and below n due that have failed.
func (n *Node) RepeatFailed() {
	n.All(func(x *Node) {
		if x.lastExit != 0 {
			x.checkedAt[x.lastCheck] = time.Time{}
		}
	})
}

// check runs the deepest status check of n that is due, applies the remedies, and returns the exit status that counts.
// If no check is due or the result is undecided, that is the last result.
func (w *walk) check(n *Node) int {
	earlier := w.visited
	w.visited = append(w.visited, n)
	w.afterOutage = w.afterOutage || n.outage.active
	exit := w.runDueCheck(n, earlier)
	w.findings.Out = w.findings.Out || n.outage.active
	return exit
}

// runDueCheck is the main part of check. earlier has the nodes that the walk has visited before n.
func (w *walk) runDueCheck(n *Node, earlier []*Node) int {
	now, due := w.now(), -1
	if w.mayBeginCheck() {
		due = n.deepestDue(now)
	}
	// due is the index of the due check in n.Actions. A zero time in n.checkedAt makes a check due at once.
	if due < 0 {
		w.findings.Unfinished = w.findings.Unfinished || n.outage.tolerated(w.sh.Tolerance)
		return n.lastExit
	}
	n.checkedAt[due] = now
	n.changed = false // Recheck sets it when something is seen to change.
	res := w.ask(n, &n.Actions[due], "status")
	if res.Exit == ExitUnknown {
		n.repeatSoon(due, now)
		return n.lastExit
	}
	n.unknownChecks = 0
	n.interrupted = false
	if res.Fault.OnPurpose() {
		return w.awaitOrResume(n, due, res.Fault)
	}
	n.doubted = w.suspectsEarlier(n, res, earlier) // The next check of n reads it, and so knows that it repeats.
	undecided := n.doubted
	needsRemedy := res.Exit != 0 && res.Fault != Transient
	if needsRemedy && !undecided {
		res, undecided = w.remedy(n, &n.Actions[due], res, now)
	}
	n.outage.note(now, res.Exit != 0 && res.Fault == Transient)
	// Moving the service would not help, so the outage starts again at each check and never becomes a failure.
	if n.outage.active && w.isStranded(n) {
		n.outage.length, n.outage.excess, n.lastExit = 0, 0, 0
	}
	switch {
	case undecided || n.outage.tolerated(w.sh.Tolerance):
		n.checkedAt[due] = time.Time{}
		w.findings.Unfinished = true
		return n.lastExit
	case n.outage.active && n.tolerateFailure(now): // The outage has lasted too long, but MaxFailures allows one more.
		res.Exit = 0
	}
	n.lastExit, n.lastCheck = res.Exit, due
	return res.Exit
}

// suspectsEarlier reports whether a failed check of n is repeated before it counts. Resources are checked one after
// the other. An earlier resource, such as an address, may have failed after its own check had passed, and may be the
// cause of the failure of n. If an earlier resource has changed, the next walk therefore checks that one first.
func (w *walk) suspectsEarlier(n *Node, res Step, earlier []*Node) bool {
	switch {
	case res.Exit == 0, res.Fault != Lasting:
		return false // Other kinds of faults have their own remedies.
	case n.doubted:
		return false // This check was the repetition, and there is only one.
	case w.sh.Tolerance <= 0:
		return false // The caller does not want any failure delayed.
	}
	return slices.ContainsFunc(earlier, func(x *Node) bool { return x.changed })
}

// mayBeginCheck reports whether a further agent may be asked for its status.
func (w *walk) mayBeginCheck() bool {
	if w.findings.Unfinished {
		return false // The resource may depend on the one that is undecided.
	}
	// NoStatus is true while too many checks are running.
	return w.sh.NoStatus == nil || !w.sh.NoStatus()
}

// isStranded reports whether no other node could do better with a resource.
func (w *walk) isStranded(n *Node) bool { return w.sh.Stranded != nil && w.sh.Stranded(n) }

// repeatSoon makes a check that has found nothing out due again after a pause, which grows each time.
func (n *Node) repeatSoon(check int, now time.Time) {
	interval := time.Duration(n.Actions[check].Interval) * time.Second
	pause := min(unknownPause<<min(n.unknownChecks, maxDoublings), unknownPauseMax, interval)
	n.unknownChecks++
	n.checkedAt[check] = now.Add(pause - interval) // A check is due one interval after this time.
}

// awaitOrResume handles a resource that somebody has stopped on purpose, and returns the result that counts. It waits
// until the agent reports Resumable, and then starts the resource. There is no wait if the walk has just started an
// earlier resource of the service, because the stop of the earlier resource may have stopped n too.
func (w *walk) awaitOrResume(n *Node, check int, fault FaultClass) int {
	stoppedAlong := w.resumed && fault == Requested
	due := fault == Resumable || stoppedAlong
	if due && w.mayResume(n) {
		w.resumed = true
		n.lastExit = w.run(n, "start", 0)
		n.lastCheck = check
		return n.lastExit
	}
	n.checkedAt[check] = time.Time{}
	n.interrupted = true
	// An update may disturb later resources too, so they are not checked now. Unfinished is false until here, because
	// mayBeginCheck has allowed this check.
	w.findings.Unfinished = fault == Updating
	return n.lastExit
}

func (w *walk) mayResume(n *Node) bool {
	const afterOutage = true // A stop on purpose counts as an outage.
	return w.sh.MayRepair == nil || w.sh.MayRepair(n, afterOutage) == RepairNow
}

// remedy takes a failed check, and returns the result that counts. undecided is true if the check must be repeated.
func (w *walk) remedy(n *Node, check *Action, failed Step, now time.Time) (res Step, undecided bool) {
	if failed.Fault != Repairable && n.tolerateFailure(now) {
		return Step{}, false // MaxFailures lets the check pass: the exit status is 0.
	}
	const depth = 0
	repair := findAction(n.Actions, "recover", depth)
	if repair == nil && failed.Fault == Repairable {
		// The agent can recover although its table has no such entry. That of start only lends its timeout.
		repair = findAction(n.Actions, "start", depth)
	}
	if repair == nil {
		return failed, false
	}
	if w.sh.MayRepair != nil {
		if permit := w.sh.MayRepair(n, w.afterOutage); permit != RepairNow {
			return failed, permit == RepairLater
		}
	}
	res = w.ask(n, repair, "recover")
	if res.Exit == 0 && failed.Fault == Repairable { // Another check shows whether the repair has worked.
		res = w.ask(n, check, "status")
		// If the same fault is back already, the check is repeated. The next repair then counts as one more failure.
		undecided = res.Exit == ExitUnknown || res.Fault == Repairable
	}
	// A repair is reported even if its result is undecided, because the agent has changed the resource.
	switch {
	case res.Exit != 0 && !undecided:
		return res, false
	case w.afterOutage:
		w.findings.Restored = true
	default:
		w.findings.Repaired = n
	}
	return res, undecided
}

// tolerateFailure reports whether one more failed check is within MaxFailures, and records the failure if it is.
func (n *Node) tolerateFailure(now time.Time) bool {
	if n.MaxFailures <= 0 || n.FailureWindow <= 0 {
		return false
	}
	n.failures = recent(n.failures, now, n.FailureWindow)
	if len(n.failures) >= n.MaxFailures {
		return false
	}
	n.failures = append(n.failures, now)
	return true
}

// ask runs an agent with the depth and the timeout of an entry of the action table. Only runAll returns the
// agent's FaultClass, so it is preferred even for a single call.
func (w *walk) ask(n *Node, a *Action, action string) Step {
	c := w.call(n, a, action, a.Depth)
	if w.runAll == nil {
		return Step{Call: c, Exit: w.sh.Run(c)}
	}
	return w.runAll([]Call{c})[0]
}
