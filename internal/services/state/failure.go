package state

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config/resource"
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
	// maxFailedResources bounds nodeFailures.resources. Ours: enough for some resources that fail in turn.
	maxFailedResources = 8 * longestStreak
	// wholeService is nodeFailures.size for a failure that is not confined to subtrees.
	wholeService = math.MaxUint16
)

// Failures keeps the fail counts of the services, per node and per resource, and derives the back-off from them. It
// also notes which nodes were fenced for a service. It starts and stops nothing.
type Failures struct{ *Journal }

// FailureHistory describes the failures of a service that belong together. It is zero before the first one.
type FailureHistory struct {
	// FailingSince is the time of the first failure that Service.Failures counts, and FailedAt that of the last, in
	// Unix seconds. The count begins again after api.FailureMemory without a failure.
	FailingSince, FailedAt int64
	// rounds counts the pauses since the service has last held.
	rounds uint8
	// failedOn has the nodes where it has failed since then.
	failedOn []nodeFailures
	// fencings outlive both; see bar.go.
	fencings []fencing
}

// nodeFailures describes the failures of a service on one node.
type nodeFailures struct {
	node cluster.NodeID
	// resources has the resource of each check that has failed since the service last held, oldest first.
	resources []string
	// streak says how often the last of them is in that list.
	streak uint8
	// size is how many critical resources the failures concern, or wholeService.
	size uint16
	// broken says that the node is not tried again in this round.
	broken bool
	// lapsed says that a start or a repair there has not held. It outlasts the streak, which a retry begins again.
	lapsed bool
}

// on returns the failures on a node, or nil.
func (f *FailureHistory) on(id cluster.NodeID) *nodeFailures {
	if i := slices.IndexFunc(f.failedOn, func(x nodeFailures) bool { return x.node == id }); i >= 0 {
		return &f.failedOn[i]
	}
	return nil
}

// streakOn returns nodeFailures.streak of a node.
func (f *FailureHistory) streakOn(id cluster.NodeID) int {
	if x := f.on(id); x != nil {
		return int(x.streak)
	}
	return 0
}

// brokenNodes returns the nodes that are not tried again in this round.
func (f *FailureHistory) brokenNodes() (all []cluster.NodeID) {
	for _, x := range f.failedOn {
		if x.broken {
			all = append(all, x.node)
		}
	}
	return all
}

// endRound notes that no node is left. After the pause, each gets one more chance.
func (f *FailureHistory) endRound() {
	for i := range f.failedOn {
		f.failedOn[i].broken = false
	}
	f.lengthenPause()
}

func (f *FailureHistory) lengthenPause() {
	if len(f.failedOn) > 0 && f.rounds < math.MaxUint8 {
		f.rounds++
	}
}

// pause returns how many seconds a service waits before its next attempt.
func (f *FailureHistory) pause() int64 {
	longest := int64(RetryAfter.Seconds())
	if f.rounds == 0 {
		return longest
	}
	return min(int64(firstPause)<<min(f.rounds-1, 8), longest)
}

// clearFailures gives all nodes a new chance. The count that people see stays.
func (f *FailureHistory) clearFailures() { f.rounds, f.failedOn = 0, nil }

// clearFailuresOn gives a node that has booted a new chance for all services.
func (fs *Failures) clearFailuresOn(id cluster.NodeID) {
	for _, r := range fs.Records {
		r.failedOn = slices.DeleteFunc(r.failedOn, func(x nodeFailures) bool { return x.node == id })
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
		r.failedOn = append(r.failedOn, nodeFailures{node: r.Owner})
	}
	return r.on(r.Owner)
}

// countFailedStart counts a start or a repair that has left so many critical resources stopped.
func (fs *Failures) countFailedStart(r *Record, size uint16) {
	x := fs.countFailure(r)
	x.size, x.broken = size, size > 0
}

// countFailedCheck counts a failed check of the resource culprit, which concerns so many critical resources. Each
// resource has its own streak: three servers that die once each are no reason to leave a node.
func (fs *Failures) countFailedCheck(r *Record, culprit string, size uint16) {
	x := fs.countFailure(r)
	if size == 0 {
		return // it never moves the service
	}
	x.resources = append(x.resources[max(0, len(x.resources)+1-maxFailedResources):], culprit)
	x.size, x.streak = size, 0
	for _, other := range x.resources {
		if other == culprit {
			x.streak++
		}
	}
	x.lapsed = x.lapsed || x.streak > 1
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
	for _, x := range r.failedOn {
		if x.size > size && fs.exhausted(r, x.node) {
			all = append(all, x.node)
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
	r.on(id).broken = true
	fs.cause = fmt.Sprintf("%s has failed %d times in a row on %s", r.Name, r.streakOn(id), fs.NodeName(id))
	fs.log(id, platform.LevelWarning, r, "Service %s", fs.cause)
}

// AwaitsProof reports whether the owner has to say when the service has held.
func (r *Record) AwaitsProof() bool {
	if r.Lack.Retried {
		return r.streakOn(r.Owner) > 0
	}
	return len(r.failedOn) > 0 || r.rounds > 0 || r.wasFenced(r.Owner)
}

// held takes the owner's word that what runs of a service has held.
func (fs *Failures) held(r *Record) {
	if !r.Lack.Retried {
		r.clearFailures()
		r.forgetFencing(r.Owner)
	} else if x := r.on(r.Owner); x != nil {
		x.resources, x.streak = nil, 0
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
	return slices.ContainsFunc(f.failedOn, func(x nodeFailures) bool {
		return x.lapsed && (x.node == id || f.streakOn(id) > 0)
	})
}

// repeats returns api.Failures.Repeating. The first pause is none: the wait of the service tells of that.
func (r *Record) repeats() bool {
	switch {
	case r.Owner == 0 && r.Task == NoTask:
		return r.rounds > 1 && r.State == api.ServiceStopped && r.RetryAt != 0
	case r.unlikelyToHold(r.Owner):
		return true
	case r.State == api.ServiceStarted:
		return r.rounds > 1 && r.Lack.Retried
	}
	return r.rounds > 0
}

// FailuresOf returns what people are shown of the failures of a service. now is in Unix seconds.
func (fs *Failures) FailuresOf(r *Record, now int64) api.Failures {
	repeats := r.repeats() && !fs.PolicyOf(r).Sensor
	disabled := r.State == api.ServiceDisabled && len(r.failedOn) > 0
	if r.Failures == 0 || !repeats && !disabled && now-r.FailedAt >= int64(api.FailureMemory.Seconds()) {
		return api.Failures{}
	}
	return api.Failures{
		Count: r.Failures, Since: time.Unix(r.FailingSince, 0).UTC(), Last: time.Unix(r.FailedAt, 0).UTC(),
		Repeating: repeats, Disabled: disabled,
	}
}

func (w *writer) lack(l resource.Lack) {
	w.Text(l.Subtrees)
	w.U16(l.Critical)
	w.bits(l.Retried, l.Essential)
}

func (r *reader) lack() resource.Lack {
	l := resource.Lack{Subtrees: r.Text(), Critical: r.U16()}
	r.bits(&l.Retried, &l.Essential)
	return l
}

func (w *writer) failures(r *Record) {
	w.U32(r.Failures)
	w.I64(r.FailingSince)
	w.I64(r.FailedAt)
	w.U8(r.rounds)
	w.Count(len(r.failedOn))
	for _, x := range r.failedOn {
		w.Node(x.node)
		w.texts(x.resources)
		w.U8(x.streak)
		w.U16(x.size)
		w.bits(x.broken, x.lapsed)
	}
	w.fencings(r.fencings)
	w.lack(r.Lack)
	w.U8(uint8(r.Repair))
	w.Text(r.ownRecovery)
}

func (r *reader) failures(x *Record) {
	x.Failures, x.FailingSince, x.FailedAt, x.rounds = r.U32(), r.I64(), r.I64(), r.U8()
	for range r.Count(maxNodes, 8) {
		f := nodeFailures{node: r.Node(), resources: r.texts(), streak: r.U8(), size: r.U16()}
		r.bits(&f.broken, &f.lapsed)
		x.failedOn = append(x.failedOn, f)
	}
	x.fencings = r.fencings()
	x.Lack, x.Repair, x.ownRecovery = r.lack(), Repair(r.U8()), r.Text()
}
