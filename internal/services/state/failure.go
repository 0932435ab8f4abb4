package state

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// Every failed check, start and stop is counted for its service and its node. That includes repairs, promotions and
// demotions. A start that succeeds does not reset the count until the checks have passed for HoldTime, because a
// service that dies right after each start would otherwise be restarted forever. The counts choose the next step of
// the recovery policy, and the pause before the next attempt. docs/adr/0109 has the reasons.

// HoldTime is how long after a start or a repair the checks must still pass for it to have held. Ours: twice the
// time after which Nomad takes a task to be healthy.
const HoldTime = 20 * time.Second

const (
	// usualStreak is the failure at which a service leaves a node where nothing holds. Ours: Pacemaker's most common
	// migration-threshold. A limit in cluster.conf raises it, up to longestStreak.
	usualStreak   = 3
	longestStreak = 10
	// firstPause is how many seconds a service waits after the first round in which it failed on all nodes. Each
	// round doubles it, up to RetryAfter. Ours.
	firstPause = 10
	// backoffRounds is the round from which on news of other services no longer end a pause. Ours.
	backoffRounds = 3
	// maxFailedResources bounds nodeFailures.Resources. Ours: enough for some resources that fail in turn.
	maxFailedResources = 8 * longestStreak
	// wholeService is nodeFailures.Size for a failure that is not confined to subtrees.
	wholeService = math.MaxUint16
)

// Failures keeps the fail counts of the services, per node and per resource, and derives the back-off from them. It
// also notes which nodes were fenced for a service. It starts and stops nothing.
type Failures struct{ *Journal }

// FailureHistory describes the failures of a service that belong together. It is zero before the first one.
type FailureHistory struct {
	// FailingSince is the time of the first failure that Service.Failures counts, and FailedAt that of the last, in
	// Unix seconds. The count begins again after api.FailureMemory without a failure.
	FailingSince int64 `cbor:"1,keyasint,omitempty"`
	FailedAt     int64 `cbor:"2,keyasint,omitempty"`
	// Rounds counts the pauses since the service has last held.
	Rounds uint8 `cbor:"3,keyasint,omitempty"`
	// FailedOn has the nodes where it has failed since then.
	FailedOn []nodeFailures `cbor:"4,keyasint,omitempty"`
	// Fencings outlive both; see bar.go.
	Fencings []fencing `cbor:"5,keyasint,omitempty"`
}

// nodeFailures describes the failures of a service on one node.
type nodeFailures struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Resources has the resource of each check that has failed since the service last held, oldest first.
	Resources []string `cbor:"2,keyasint,omitempty"`
	// Streak says how often the last of them is in that list.
	Streak uint8 `cbor:"3,keyasint,omitempty"`
	// Size is how many critical resources the failures concern, or wholeService.
	Size uint16 `cbor:"4,keyasint,omitempty"`
	// Broken says that the node is not tried again in this round.
	Broken bool `cbor:"5,keyasint,omitempty"`
	// Lapsed says that a start or a repair there has not held. It outlasts the streak, which a retry begins again.
	Lapsed bool `cbor:"6,keyasint,omitempty"`
}

// on returns the failures on a node, or nil.
func (f *FailureHistory) on(id cluster.NodeID) *nodeFailures {
	if i := slices.IndexFunc(f.FailedOn, func(x nodeFailures) bool { return x.Node == id }); i >= 0 {
		return &f.FailedOn[i]
	}
	return nil
}

// streakOn returns nodeFailures.Streak of a node.
func (f *FailureHistory) streakOn(id cluster.NodeID) int {
	if x := f.on(id); x != nil {
		return int(x.Streak)
	}
	return 0
}

// brokenNodes returns the nodes that are not tried again in this round.
func (f *FailureHistory) brokenNodes() (all []cluster.NodeID) {
	for _, x := range f.FailedOn {
		if x.Broken {
			all = append(all, x.Node)
		}
	}
	return all
}

// endRound notes that no node is left. After the pause, each gets one more chance.
func (f *FailureHistory) endRound() {
	for i := range f.FailedOn {
		f.FailedOn[i].Broken = false
	}
	f.lengthenPause()
}

func (f *FailureHistory) lengthenPause() {
	if len(f.FailedOn) > 0 && f.Rounds < math.MaxUint8 {
		f.Rounds++
	}
}

// pause returns how many seconds a service waits before its next attempt.
func (f *FailureHistory) pause() int64 {
	longest := int64(RetryAfter.Seconds())
	if f.Rounds == 0 {
		return longest
	}
	return min(int64(firstPause)<<min(f.Rounds-1, 8), longest)
}

// clearFailures gives all nodes a new chance. The count that people see stays.
func (f *FailureHistory) clearFailures() { f.Rounds, f.FailedOn = 0, nil }

// clearFailuresOn gives a node that has booted a new chance for all services.
func (fs *Failures) clearFailuresOn(id cluster.NodeID) {
	for _, r := range fs.Records {
		r.FailedOn = slices.DeleteFunc(r.FailedOn, func(x nodeFailures) bool { return x.Node == id })
	}
}

// countFailure counts a failure on the owner, and returns the entry of that node.
func (fs *Failures) countFailure(r *Record) *nodeFailures {
	count := r.Failures
	if count == 0 || fs.now-r.FailedAt >= int64(api.FailureMemory.Seconds()) {
		count, r.FailingSince = 0, fs.now
	}
	r.FailedAt = fs.now
	fs.update(r, func() { r.Failures = count + 1 })
	if r.on(r.Owner) == nil {
		r.FailedOn = append(r.FailedOn, nodeFailures{Node: r.Owner})
	}
	return r.on(r.Owner)
}

// countFailedStart counts a start or a repair that has left so many critical resources stopped.
func (fs *Failures) countFailedStart(r *Record, size uint16) {
	x := fs.countFailure(r)
	x.Size, x.Broken = size, size > 0
}

// countFailedCheck counts a failed check of the resource culprit, which concerns so many critical resources. Each
// resource has its own streak: three servers that die once each are no reason to leave a node.
func (fs *Failures) countFailedCheck(r *Record, culprit string, size uint16) {
	x := fs.countFailure(r)
	if size == 0 {
		return // it never moves the service
	}
	x.Resources = append(x.Resources[max(0, len(x.Resources)+1-maxFailedResources):], culprit)
	x.Size, x.Streak = size, 0
	for _, other := range x.Resources {
		if other == culprit {
			x.Streak++
		}
	}
	x.Lapsed = x.Lapsed || x.Streak > 1
}

// streakLimit returns the failure in a row at which a service leaves its node.
func (fs *Failures) streakLimit(r *Record) int {
	p := fs.PolicyOf(r)
	return min(max(usualStreak, p.MaxRestarts+1, p.OwnRestarts+1), longestStreak)
}

// exhausted reports whether a service has failed so often in a row on a node that it is not restarted there.
func (fs *Failures) exhausted(r *Record, id cluster.NodeID) bool {
	return r.streakOn(id) >= fs.streakLimit(r)
}

// worseNodes returns the nodes on which more than so many critical resources have not held, in any round. Going
// back there for a subtree would take the rest of the service down again in each round.
func (fs *Failures) worseNodes(r *Record, size uint16) (all []cluster.NodeID) {
	for _, x := range r.FailedOn {
		if x.Size > size && fs.exhausted(r, x.Node) {
			all = append(all, x.Node)
		}
	}
	return all
}

// LastChance reports whether the next failure of a service on its owner is no longer put right in place.
func (fs *Failures) LastChance(service string) bool {
	r := fs.Records[service]
	return r != nil && r.streakOn(r.Owner)+1 >= fs.streakLimit(r)
}

// giveUpOn leaves a node out of this round, because the service does not hold there.
func (fs *Failures) giveUpOn(r *Record, id cluster.NodeID) {
	r.on(id).Broken = true
	fs.cause = fmt.Sprintf("%s has failed %d times in a row on %s", r.Name, r.streakOn(id), fs.NodeName(id))
	fs.log(id, platform.LevelWarning, r, "Service %s", fs.cause)
}

// AwaitsProof reports whether the owner has to say when the service has held.
func (r *Record) AwaitsProof() bool {
	if r.Lack.Retried {
		return r.streakOn(r.Owner) > 0
	}
	return len(r.FailedOn) > 0 || r.Rounds > 0 || r.wasFenced(r.Owner)
}

// held takes the owner's word that what runs of a service has held.
func (fs *Failures) held(r *Record) {
	if !r.Lack.Retried {
		r.clearFailures()
		r.forgetFencing(r.Owner)
	} else if x := r.on(r.Owner); x != nil {
		x.Resources, x.Streak = nil, 0
	}
}

// ordinal returns " (failure 3)" or the like for the text of a decision, and "" for a first failure.
func (r *Record) ordinal() string {
	if r.Failures < 2 {
		return ""
	}
	return fmt.Sprintf(" (failure %d)", r.Failures)
}

// unlikelyToHold reports whether a recovery on a node has not held, or whether the service is back on a node where a
// check has failed, after a recovery elsewhere has not held.
func (f *FailureHistory) unlikelyToHold(id cluster.NodeID) bool {
	return slices.ContainsFunc(f.FailedOn, func(x nodeFailures) bool {
		return x.Lapsed && (x.Node == id || f.streakOn(id) > 0)
	})
}

// repeats returns api.Failures.Repeating. The first pause is none: the wait of the service tells of that.
func (r *Record) repeats() bool {
	switch {
	case r.Owner == 0 && r.Task == NoTask:
		return r.Rounds > 1 && r.State == api.ServiceStopped && r.RetryAt != 0
	case r.unlikelyToHold(r.Owner):
		return true
	case r.State == api.ServiceStarted:
		return r.Rounds > 1 && r.Lack.Retried
	}
	return r.Rounds > 0
}

// FailuresOf returns what people are shown of the failures of a service. now is in Unix seconds.
func (fs *Failures) FailuresOf(r *Record, now int64) api.Failures {
	repeats := r.repeats() && !fs.PolicyOf(r).Sensor
	disabled := r.State == api.ServiceDisabled && len(r.FailedOn) > 0
	if r.Failures == 0 || !repeats && !disabled && now-r.FailedAt >= int64(api.FailureMemory.Seconds()) {
		return api.Failures{}
	}
	return api.Failures{
		Count: r.Failures, Since: time.Unix(r.FailingSince, 0).UTC(), Last: time.Unix(r.FailedAt, 0).UTC(),
		Repeating: repeats, Disabled: disabled,
	}
}
