package record

import (
	"math"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file keeps the failures of a service, which decide where and when it is tried next. It uses these terms:
//
//   - A start or a repair has held if all checks still pass 20 s later. That clears the failures.
//   - A streak counts the failed checks of one resource on one node since the service has last held.
//   - A round tries each node once. A node that is given up is broken for the rest of the round. When no node is left,
//     the service pauses, for longer after each round.
//   - A suspect is a node where the service has failed and has not worked since. Only forecasts use that.
//   - A service may run without some of its subtrees. Record.Lack describes those, and Lack.Retried says that one of
//     them is to be started again.
//   - A service is unproven while only a pass of its health check can show that it works. It is disrupted if it was
//     stopped for a health check, and has not worked since.

// RetryAfter is the longest that a service waits which no node could start, before it is tried again without any
// other reason. Ours; rgmanager waits for the next change of members.
const RetryAfter = 60 * time.Second

const (
	// firstPause is how many seconds a service waits after the first round in which it failed on all nodes. Each
	// round doubles it, up to RetryAfter. Ours.
	firstPause = 10
	// maxFailedResources bounds NodeFailures.Resources. Ours: enough for some resources that fail in turn.
	maxFailedResources = 80
	// WholeService is NodeFailures.Size for a failure that is not confined to subtrees.
	WholeService = math.MaxUint16
)

// FailureHistory describes the failures of a service that belong together. It is zero before the first one.
type FailureHistory struct {
	// FailingSince is the time of the first failure that Service.Failures counts, and FailedAt that of the last, in
	// Unix seconds. The count begins again after api.FailureMemory without a failure.
	FailingSince int64 `cbor:"1,keyasint,omitempty"`
	FailedAt     int64 `cbor:"2,keyasint,omitempty"`
	// Rounds counts the pauses since the service has last held.
	Rounds uint8 `cbor:"3,keyasint,omitempty"`
	// FailedOn has the nodes where it has failed since then.
	FailedOn []NodeFailures `cbor:"4,keyasint,omitempty"`
	// Fencings are the nodes that were fenced for the service. Repeated fencing bans the service from a node.
	// ClearFailures keeps them.
	Fencings []Fencing `cbor:"5,keyasint,omitempty"`
	// Suspects are the nodes where the service has failed to start, hold or serve, and has not worked since. Neither
	// time nor a boot ends that. They affect no placement, but forecasts assume that a start there may fail.
	Suspects []cluster.NodeID `cbor:"6,keyasint,omitempty"`
	// Blame is about the latest outage.
	Blame Blame `cbor:"7,keyasint,omitempty"`
}

// Blame tells failures that are the fault of a node from those that any node would have had. For example, a service
// fails on node A, then fails on node B, and then works on B. The cause was not in B, so it was probably not in A
// either. Both are then taken off the suspects.
type Blame struct {
	// FailedOn has the nodes on which a failure was counted in this outage.
	FailedOn []cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Suspects are those of FailureHistory.Suspects that this outage has added.
	Suspects []cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// EndedAt is when the service worked again, in Unix seconds, or 0. A failure within relapseTime continues the
	// outage.
	EndedAt int64 `cbor:"3,keyasint,omitempty"`
}

// relapseTime is for how many seconds a service must work before its outage is over. It is state.HoldTime.
const relapseTime = 20

// expire forgets an outage that is over at a time in Unix seconds.
func (b *Blame) expire(now int64) {
	if b.EndedAt != 0 && now-b.EndedAt >= relapseTime {
		*b = Blame{}
	}
}

// withNode returns a set of nodes that has id. It never writes to the array of the old one.
func withNode(set []cluster.NodeID, id cluster.NodeID) []cluster.NodeID {
	if slices.Contains(set, id) {
		return set
	}
	return append(slices.Clip(set), id)
}

// suspect adds the owner to Suspects. It continues the present outage, or begins a new one.
func (r *Record) suspect(ev Event) {
	r.Blame.expire(ev.Now)
	r.Blame.EndedAt = 0
	if !slices.Contains(r.Suspects, r.Owner) {
		r.Blame.Suspects = withNode(r.Blame.Suspects, r.Owner)
	}
	r.Suspects = withNode(r.Suspects, r.Owner)
}

// blame adds the owner to Suspects, and to the nodes on which a failure was counted in this outage.
func (r *Record) blame(ev Event) {
	r.suspect(ev)
	r.Blame.FailedOn = withNode(r.Blame.FailedOn, r.Owner)
}

// EndOutage notes that the service works on its owner. If the service has failed on this node too, the suspects of
// this outage are cleared; see Blame. stalled says that the start was unusually slow here, which has the same effect.
func (r *Record) EndOutage(ev Event, stalled bool) {
	r.Trust(r.Owner)
	r.Blame.expire(ev.Now)
	if stalled || slices.Contains(r.Blame.FailedOn, r.Owner) {
		for _, id := range r.Blame.Suspects {
			r.Trust(id)
		}
	}
	blamed := len(r.Blame.Suspects) > 0 || len(r.Blame.FailedOn) > 0
	if blamed && r.Blame.EndedAt == 0 {
		r.Blame.EndedAt = ev.Now
	}
}

// Trust takes a node out of Suspects, because the service has run there, or what it has lacked there is back. Like
// withNode, it never writes to the old array.
func (f *FailureHistory) Trust(id cluster.NodeID) {
	if i := slices.Index(f.Suspects, id); i >= 0 {
		f.Suspects = slices.Concat(f.Suspects[:i], f.Suspects[i+1:])
	}
}

// NodeFailures describes the failures of a service on one node.
type NodeFailures struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Resources has the resource of each check that has failed since the service last held, oldest first.
	Resources []string `cbor:"2,keyasint,omitempty"`
	// Streak says how often the last of them is in that list.
	Streak uint8 `cbor:"3,keyasint,omitempty"`
	// Size is how many critical resources the failures concern, or WholeService.
	Size uint16 `cbor:"4,keyasint,omitempty"`
	// Broken says that the node is not tried again in this round.
	Broken bool `cbor:"5,keyasint,omitempty"`
	// Lapsed says that a start or a repair there has not held. It outlasts the streak, which a retry begins again.
	Lapsed bool `cbor:"6,keyasint,omitempty"`
}

// On returns the failures on a node, or nil.
func (f *FailureHistory) On(id cluster.NodeID) *NodeFailures {
	if i := slices.IndexFunc(f.FailedOn, func(x NodeFailures) bool { return x.Node == id }); i >= 0 {
		return &f.FailedOn[i]
	}
	return nil
}

// StreakOn returns NodeFailures.Streak of a node.
func (f *FailureHistory) StreakOn(id cluster.NodeID) int {
	if x := f.On(id); x != nil {
		return int(x.Streak)
	}
	return 0
}

// FailuresOf returns how often the check of a resource has failed on a node since the service last held.
func (f *FailureHistory) FailuresOf(id cluster.NodeID, culprit string) (n int) {
	if x := f.On(id); x != nil {
		for _, other := range x.Resources {
			if other == culprit {
				n++
			}
		}
	}
	return n
}

// BrokenNodes returns the nodes that are not tried again in this round.
func (f *FailureHistory) BrokenNodes() (all []cluster.NodeID) {
	for _, x := range f.FailedOn {
		if x.Broken {
			all = append(all, x.Node)
		}
	}
	return all
}

func (f *FailureHistory) lengthenPause() {
	if len(f.FailedOn) > 0 && f.Rounds < math.MaxUint8 {
		f.Rounds++
	}
}

// Pause returns how many seconds a service waits before its next attempt. Without a failed round, the service has only
// lacked a node, and it waits for RetryAfter.
func (f *FailureHistory) Pause() int64 {
	longest := int64(RetryAfter.Seconds())
	if f.Rounds == 0 {
		return longest
	}
	const maxShift = 8 // It only prevents an overflow: the longest pause is reached earlier.
	return min(int64(firstPause)<<min(f.Rounds-1, maxShift), longest)
}

// ClearFailures gives all nodes a new chance. The count that people see stays.
func (f *FailureHistory) ClearFailures() { f.Rounds, f.FailedOn = 0, nil }

// ClearFailuresOn gives a node that has booted a new chance.
func (f *FailureHistory) ClearFailuresOn(id cluster.NodeID) {
	f.FailedOn = slices.DeleteFunc(f.FailedOn, func(x NodeFailures) bool { return x.Node == id })
}

// AssumeRepaired is ClearFailures that also lifts all bans, because a person asks for the service.
func (f *FailureHistory) AssumeRepaired() { f.Rounds, f.FailedOn, f.Fencings = 0, nil, nil }

// RestoreFailures undoes AssumeRepaired for a request that has come to nothing. before is a copy from before that.
func (f *FailureHistory) RestoreFailures(before FailureHistory) { *f = before }

// GiveUpOn leaves a node out of this round. A failure must have been counted on that node, or it panics.
func (f *FailureHistory) GiveUpOn(id cluster.NodeID) { f.On(id).Broken = true }

// EndRound notes that no node is left. After the pause, each gets one more chance.
func (f *FailureHistory) EndRound() {
	for i := range f.FailedOn {
		f.FailedOn[i].Broken = false
	}
	f.lengthenPause()
}

// CountFailure counts a failure on the owner.
func (r *Record) CountFailure(ev Event) {
	r.expireRemedies(ev.Now)
	defer r.publish(ev, r.Service, r.Host()) // The arguments are the values from before, to which publish compares.
	if r.Failures == 0 || ev.Now-r.FailedAt >= int64(api.FailureMemory.Seconds()) {
		r.Failures, r.FailingSince = 0, ev.Now
	}
	r.Failures, r.FailedAt = r.Failures+1, ev.Now
	if r.On(r.Owner) == nil {
		r.FailedOn = append(r.FailedOn, NodeFailures{Node: r.Owner})
	}
}

// CountFailedStart counts a start or a repair that has left size critical resources stopped. Unless that is 0, the
// owner is given up for this round.
func (r *Record) CountFailedStart(ev Event, size uint16) {
	r.CountFailure(ev)
	x := r.On(r.Owner)
	x.Size, x.Broken = size, size > 0
	if x.Broken {
		r.blame(ev)
	}
}

// CountFailedCheck counts a failed check of the resource culprit, which concerns size critical resources. Each
// resource has its own streak: three servers that die once each are no reason to leave a node.
func (r *Record) CountFailedCheck(ev Event, culprit string, size uint16) {
	r.CountFailure(ev)
	x := r.On(r.Owner)
	if size == 0 {
		return // A failure without critical resources never moves the service, so it has no streak.
	}
	// Drop the oldest entry if the list is full.
	x.Resources = append(x.Resources[max(0, len(x.Resources)+1-maxFailedResources):], culprit)
	x.Size, x.Streak = size, uint8(r.FailuresOf(r.Owner, culprit))
	x.Lapsed = x.Lapsed || x.Streak > 1
	if x.Lapsed || r.HealthCheck.yetToServe() { // One crash of a service that has worked says nothing about its node.
		r.blame(ev)
	}
}

// MarkHeld notes the owner's report that the service has held. If the service still runs without subtrees that are
// being retried, only the streak on the owner is cleared.
func (r *Record) MarkHeld(ev Event) {
	if !r.Lack.Retried {
		r.ClearFailures()
		r.heldAfterFencing()
		if !r.HealthCheck.unproven() {
			r.Trust(r.Owner)
			r.HealthCheck.Disrupted = false
		}
	} else if x := r.On(r.Owner); x != nil {
		x.Resources, x.Streak = nil, 0
	}
}

// NoteReason keeps an agent's words about the last failure.
func (r *Record) NoteReason(text string) { r.FailureReason = text }

// ForgetReason drops those words, because the failure has been dealt with.
func (r *Record) ForgetReason() { r.FailureReason = "" }

// CountRestart counts a restart against max_restarts. now is in Unix seconds.
func (r *Record) CountRestart(now int64) { r.RestartTimes = append(r.RestartTimes, now) }

// ExpireRestarts forgets the restarts up to a time in Unix seconds.
func (r *Record) ExpireRestarts(until int64) {
	r.RestartTimes = slices.DeleteFunc(r.RestartTimes, func(t int64) bool { return t <= until })
}

// ForgetRestarts begins the count for max_restarts again.
func (r *Record) ForgetRestarts() { r.RestartTimes = nil }

// AwaitsProof reports whether the owner has to say when the service has held. That is so if MarkHeld would have
// something to clear: a streak, earlier failures, a fencing of the owner, or a disruption.
func (r *Record) AwaitsProof() bool {
	if r.Lack.Retried {
		return r.StreakOn(r.Owner) > 0
	}
	hasFailed := len(r.FailedOn) > 0 || r.Rounds > 0
	if hasFailed || r.wasFenced(r.Owner) {
		return true
	}
	return r.HealthCheck.Disrupted && !r.HealthCheck.unproven()
}

// unlikelyToHold reports whether a recovery on a node has not held, or whether the service is back on a node where a
// check has failed, after a recovery elsewhere has not held.
func (f *FailureHistory) unlikelyToHold(id cluster.NodeID) bool {
	return slices.ContainsFunc(f.FailedOn, func(x NodeFailures) bool {
		if !x.Lapsed {
			return false
		}
		return x.Node == id || f.StreakOn(id) > 0
	})
}

// Repeats reports whether the service keeps failing in spite of its recoveries (api.Failures.Repeating). The first
// pause does not count, because status shows it as a wait.
func (r *Record) Repeats() bool {
	switch {
	case r.Owner == 0 && r.Task == NoTask: // It runs nowhere, and may be pausing between two rounds.
		return r.Rounds > 1 && r.State == api.ServiceStopped && r.RetryAt != 0
	case r.unlikelyToHold(r.Owner):
		return true
	case r.State == api.ServiceStarted: // It runs, but subtrees may be pausing between two rounds.
		return r.Rounds > 1 && r.Lack.Retried
	}
	return r.Rounds > 0 // It is being tried again after a pause.
}
