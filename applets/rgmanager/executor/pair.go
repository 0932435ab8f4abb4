package executor

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// This file is the primary's part in a replicated database. It chooses the synchronous standby, for which commits
// wait, and which is therefore the one node that may be promoted without losing data. The "pair" is the saved record
// that names the primary and that standby. A standby's "right" is its permission to be promoted. These rules keep
// every acknowledged commit, and are cited by number:
//
//  1. A standby gets its right only when commits wait for it, and it has all earlier ones.
//  2. Commits stop waiting for it only when it has resigned, or can no longer use its right.
//  3. The right ends when the standby's instance ends.
//  4. A pair is on the primary's disk before the primary acts on it.
//  5. A primary that has named witnesses (other nodes that can confirm the standby's right later) goes on alone only
//     when they have saved that. Until then, commits may wait for one of them, the fallback. See witness.go.
//
// The database is a clone, which is a service with an instance on each node. Throughout the file, l is the instance
// on this node, and r is the record of the role: the service that promotes one instance, and whose owner is thus the
// primary. A pair is kept in three places, which may differ for a while. rp.disk.pair is the newest one that this node
// knows. pairOnDisk says that it has been saved, and pairUnsent that the replicated state, rp.st, still lacks it.
// rp.reached reports whether a time has come, and otherwise schedules a step for then.

// All these limits are our choice.
const (
	// observeEvery is how often the primary asks for its followers. A standby that is missing in missesToRevoke
	// answers in a row loses its right, so commits wait for about a second if only its server or its link fails.
	observeEvery   = 500 * time.Millisecond
	missesToRevoke = 2
	// lagEvery is how often the others hear of new numbers, if the followers are the same.
	lagEvery = 5 * time.Second
	// syncLag is how many bytes a standby may lack when commits begin to wait for it: one file of PostgreSQL's WAL.
	syncLag = 16 << 20
	// syncPause is the time after an attempt in which a standby did not catch up.
	syncPause = 5 * time.Second
	// syncBackoff is how long other standbys then come first. Otherwise a preferred one behind a slow link would keep
	// the primary without any.
	syncBackoff = time.Minute
	// A standby lags when it has been cut off, or more than syncLag behind, for lagLimit. It then loses its readers.
	lagLimit = 10 * time.Second
	// SaveLimit is the least time for which a promotion waits until its pair is on the disk.
	SaveLimit = 10 * time.Second
	// CatchUpLimit is how long a switchover waits until the next node is the synchronous standby.
	CatchUpLimit = 15 * time.Second
)

// replicator keeps the replication of each synchronous instance going. On the primary it chooses the synchronous
// standby and reports the followers. On a standby it makes the instance follow the primary; data.go has that half.
//
// state/pair.go has the replicated part of the rules. All the agent calls of replicator are
// routine sequences, which give way to a promotion and to a stop. Its state is localInstance.replication.
type replicator struct {
	*node
	disk      *settingsStore
	services  *serviceTable
	reports   *reportQueue
	health    *healthMonitor
	sequences *sequencer
}

// replication is the state of a synchronous instance, in either role. Each start, promotion and demotion resets it.
type replication struct {
	primary
	standby // data.go
}

// primary is the state of a synchronous instance that is promoted.
type primary struct {
	waitsFor  string // the node that commits wait for, or ""
	waitKnown bool   // waitsFor is certain; otherwise commits may wait for any node
	followers []resource.Follower
	observed  bool // followers has been set
	misses    int  // the answers in a row that have lacked the standby of the pair
	// bypassed says that the standby of the pair may have missed an acknowledged commit. It must catch up again
	// (rule 1), even if the cause has gone.
	bypassed bool
	// behindSince has the nodes that are cut off or far behind.
	behindSince map[string]time.Time
	observeAt   time.Time      // when to ask for the followers next
	sendAt      time.Time      // when the others may hear of new numbers
	syncAt      time.Time      // no standby is chosen before
	releaseAt   time.Time      // a release that has failed is not repeated before
	appointing  *state.PairMsg // the last appointment of a standby; it is sent once its pair is on the disk
	unsavedAt   time.Time      // when to say that the pair is not on the disk
	// backoffUntil has the standbys that did not catch up.
	backoffUntil map[string]time.Time
	// withdrawnAt is when it gave up its standby, for as long as the witnesses have not saved that.
	withdrawnAt time.Time
}

// backOff records that a standby did not catch up.
func (p *primary) backOff(standby string, now time.Time) {
	if p.backoffUntil == nil {
		p.backoffUntil = map[string]time.Time{}
	}
	p.syncAt, p.backoffUntil[standby] = now.Add(syncPause), now.Add(syncBackoff)
}

// advance takes the next step for each synchronous instance.
func (rp *replicator) advance() {
	for _, r := range rp.st.Pairs.Roles() {
		rp.sendReceipt(r)
	}
	for _, l := range rp.services.instances {
		roles := rp.st.Promoters(l.clone) // If there are several, they are alike, so the first stands for all.
		synchronous := len(roles) > 0 && rp.st.PolicyOf(roles[0]).Synchronous() == l.clone
		if synchronous && !rp.shutdown.left {
			rp.advanceInstance(l, roles[0])
		}
	}
}

// advanceInstance takes the next step for a synchronous instance. own is the record of the instance, and role is this
// node's part of the service r, or nil.
func (rp *replicator) advanceInstance(l *localService, r *state.Record) {
	own, role := rp.st.Records[l.Name()], rp.services.locals[r.Name]
	if !l.Promoted() && !rp.sequences.has(l) {
		rp.rollBack(l, r)
	}
	switch {
	case r.Finishing: // A switchover ends in spite of maintenance mode, so standbys must follow the new primary.
		l.owesFollow = true
	case l.Promoted():
		l.owesFollow = false
	}
	rp.yieldToFallback(l, r)
	rp.sendPair(l, r)
	rp.resign(l, r)
	if !l.Started() || !rp.owns(own) {
		return
	}
	if own.State == api.ServiceStarted {
		rp.sendPosition(l, r, own)
		rp.health.send(l, own)
	}
	busy := l.job != nil && l.job.purpose != forStatus
	switch {
	case busy, l.CheckFailed(), rp.shutdown.keepServices: // keepServices leaves it to the next process.
		return
	case l.Promoted():
		if role != nil && role.Started() {
			rp.drivePrimary(l, r)
		}
	case own.Task == record.NoTask:
		rp.expireOwedFollow(l, r)
		if rp.mayFollow(l, r, own) && !role.active() {
			rp.driveStandby(l, r)
			rp.answerStall(l, r)
		}
	}
}

// sendPair sends a pair that only this node knows. A pair that lets another node be promoted waits until it is on the
// disk (rule 4). Otherwise this node could forget it in a crash, and consider itself the only one with all data.
func (rp *replicator) sendPair(l *localService, r *state.Record) {
	pair := rp.disk.pair(l.clone)
	if !rp.disk.pairUnsent(r) {
		return
	}
	switch a := l.appointing; {
	case pair.Primary != rp.st.NodeName(rp.self.Node) && !rp.disk.pairOnDisk(l.clone):
		return // It names another primary, and is not saved yet.
	case a == nil || a.Pair != pair: // It appoints no standby, so it only informs the others.
		rp.broadcast(state.PairMsg{Op: state.PairSaved, Pair: pair})
	case rp.disk.pairOnDisk(l.clone): // It gives a standby its right.
		rp.broadcast(*a)
	}
}

// resign confirms that this node is no longer the synchronous standby, once the state has revoked that (rule 2). The
// primary may stop waiting for this node only after the confirmation, because until then this node might still promote
// itself as a successor.
func (rp *replicator) resign(l *localService, r *state.Record) {
	pair := rp.st.Pairs.PairOf(r)
	isStandby := pair.SyncStandby == rp.st.NodeName(rp.self.Node)
	revoked := isStandby && rp.st.Pairs.SyncState(r) == record.Revoked
	if revoked && !rp.disk.pairUnsent(r) {
		l.tenure.resigned = pair.Counter
		rp.broadcast(state.PairMsg{Op: state.PairResign, Pair: pair})
	}
}

// updatePair takes the next step toward a pair with the standby that a primary wants, which may be nil.
func (rp *replicator) updatePair(l *localService, r *state.Record, want *state.Node) {
	pair, sync := rp.disk.pair(l.clone), rp.st.Pairs.SyncState(r)
	standby := rp.st.NodeNamed(pair.SyncStandby)
	// The state can speak for the pair only if it knows the newest one, and counts this node as the owner.
	agreed := !rp.disk.pairUnsent(r) && rp.owns(r)
	// The standby cannot use its right if it is proven off (rule 3), which needs no message. Otherwise the state
	// must say that it has resigned or gone (rule 2).
	off := standby != nil && rp.provenOff(standby.ID)
	released := agreed && rp.st.Pairs.SyncStandbyReleased(r)
	dispensable := off || released
	otherWanted := want != standby && l.observed
	switch {
	case pair.Primary != rp.st.NodeName(rp.self.Node):
		// The instance is promoted, but the pair names another primary. Either the instance was found running, or an
		// administrator has promoted it while a node with another pair was absent.
		rp.disk.savePair(rp.disk.nextPair(l, ""))
	case pair.SyncStandby != "" && dispensable:
		rp.disk.savePair(pair.WithoutStandby(rp.clusterNow()))
	case !agreed:
		return
	case standby != nil && sync == record.Unsynced:
		// The standby has lost its right, as by a restart. It must resign before commits stop waiting for it.
		rp.broadcast(state.PairMsg{Op: state.PairRevoke, Pair: pair})
	case otherWanted && sync == record.Synced:
		// The standby is missing, or another node is better. It must resign first, too.
		rp.broadcast(state.PairMsg{Op: state.PairRevoke, Pair: pair})
	default:
		rp.updateWitnesses(l, r)
	}
}

// drivePrimary takes the next step of a primary. First it brings the pair up to date. Then, unless an agent is
// running, it begins the most urgent of these: it confirms a stall, makes commits wait for the fallback or for a new
// synchronous standby, releases the old one, or asks for the followers.
func (rp *replicator) drivePrimary(l *localService, r *state.Record) {
	want := rp.wantedSyncStandby(l, r)
	rp.updatePair(l, r, want)
	rp.noteWithdrawal(l)
	rp.sendPair(l, r)
	rp.alertIfUnsaved(l, r)
	saved := rp.disk.pairOnDisk(l.clone) // rule 4
	// The claimant is the standby that other nodes may still regard as synchronous.
	alone := saved && rp.disk.pair(l.clone).Claimant() == ""
	if rp.sequences.has(l) {
		return
	}
	stalledAlone := rp.st.Pairs.SyncStandbyWrites(r) && rp.health.stallOutlastsPause(l)
	switch {
	case stalledAlone && rp.reached(l.answerAt):
		rp.confirmStall(l, r)
	case saved && rp.fallbackDue(l):
		rp.useFallback(l, r.Name)
	case alone && rp.syncDue(l, r, want):
		rp.chooseSyncStandby(l, r, want)
	case alone && rp.releaseDue(l):
		rp.chooseSyncStandby(l, r, nil)
	case rp.reached(l.observeAt):
		rp.observeFollowers(l, r)
	}
}

// syncDue reports whether a primary without a standby may make commits wait for the one that it wants, which may be
// nil. The others must know its present pair first.
func (rp *replicator) syncDue(l *localService, r *state.Record, want *state.Node) bool {
	if want == nil || rp.now.Before(l.syncAt) {
		return false
	}
	return rp.owns(r) && !rp.disk.pairUnsent(r)
}

// releaseDue reports whether the commits of a primary without a standby may still be waiting for one, and it is time
// to end that.
func (rp *replicator) releaseDue(l *localService) bool {
	mayBeWaiting := !l.waitKnown || l.waitsFor != ""
	return mayBeWaiting && !rp.now.Before(l.releaseAt)
}

// saveLimit is how long a save of the settings may take.
func (nd *node) saveLimit() time.Duration {
	return max(SaveLimit, nd.conf.current.Config.PauseTolerance())
}

// alertIfUnsaved logs an alert when the pair of a primary has not reached its disk within SaveLimit, and repeats it
// every AlarmAfter.
func (rp *replicator) alertIfUnsaved(l *localService, r *state.Record) {
	switch {
	case rp.disk.pairOnDisk(l.clone):
		l.unsavedAt = time.Time{}
	case l.unsavedAt.IsZero():
		l.unsavedAt = rp.now.Add(SaveLimit)
	case !rp.now.Before(l.unsavedAt):
		l.unsavedAt = rp.now.Add(AlarmAfter)
		rp.log(platform.LevelAlert, r.Name,
			"Commits of %s may wait until %s can be written; free up space on that disk, or repair it",
			r.Name, api.SettingsFile)
	}
}

// wantedSyncStandby returns the node that commits should wait for, or nil.
func (rp *replicator) wantedSyncStandby(l *localService, r *state.Record) *state.Node {
	present := rp.disk.pair(l.clone).SyncStandby
	if present != "" && l.bypassed {
		return nil
	}
	fit := slices.DeleteFunc(slices.Clone(l.followers), func(f resource.Follower) bool {
		n := rp.st.NodeNamed(f.Node)
		if n == nil {
			return true
		}
		return rp.provenOff(n.ID) || f.Lag > syncLag
	})
	if l.misses < missesToRevoke { // The present standby stays a candidate, however far it lags.
		fit = append(fit, resource.Follower{Node: present})
	}
	// Standbys that have recently failed to catch up are considered only if no other one will do. The present standby
	// and the target of a switchover are exempt from that.
	promising := slices.DeleteFunc(slices.Clone(fit), func(f resource.Follower) bool {
		exempt := f.Node == present || f.Node == rp.st.NodeName(r.Target)
		return rp.now.Before(l.backoffUntil[f.Node]) && !exempt
	})
	id := rp.st.Placer.PlanSyncStandby(r, promising)
	if id == 0 && len(promising) < len(fit) {
		id = rp.st.Placer.PlanSyncStandby(r, fit)
	}
	return rp.st.Node(id)
}

// synchronous returns the synchronous resource of an instance, or the top of its tree if it has none. The validator
// allows only one.
func (l *localService) synchronous() *resource.Node {
	all := l.Tree().Promotables()
	if i := slices.IndexFunc(all, (*resource.Node).Synchronous); i >= 0 {
		return all[i]
	}
	return l.Tree()
}

// chooseSyncStandby makes commits wait for a node, and appoints it once it has caught up (rule 1). With nil they wait
// for nobody.
func (rp *replicator) chooseSyncStandby(l *localService, r *state.Record, standby *state.Node) {
	var n state.Node
	if standby != nil {
		n = *standby
	}
	service, incarnation := r.Name, rp.st.Pairs.IncarnationOf(l.clone, standby)
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		was := l.waitsFor
		l.waitKnown = false
		end := seq.call(l.synchronous(), resource.ActionSync, func(x *resource.Instance) { x.SyncStandby = n.Name })
		if seq.canceled {
			return
		}
		switch {
		case end.Exit != 0 && standby == nil:
			l.releaseAt = rp.now.Add(observeEvery)
		case end.Exit != 0:
			l.backOff(n.Name, rp.now)
		case standby == nil:
			l.waitsFor, l.waitKnown = "", true
			if was != "" {
				rp.log(platform.LevelWarning, service, "%s has lost its synchronous standby, and cannot fail over",
					service)
			}
		default:
			l.waitsFor, l.waitKnown = n.Name, true
			l.misses, l.bypassed = 0, false
			pair := rp.disk.savePair(rp.disk.nextPair(l, n.Name))
			l.appointing = &state.PairMsg{Op: state.PairAppoint, Pair: pair, Incarnation: incarnation}
			rp.log(platform.LevelNotice, service, "%s is the synchronous standby of %s", n.Name, service)
		}
	})
}

// observeFollowers asks the primary for its followers, and tells the others of them.
func (rp *replicator) observeFollowers(l *localService, r *state.Record) {
	service := r.Name
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		pair := rp.disk.pair(l.clone)
		standby := pair.SyncStandby
		end := seq.call(l.synchronous(), resource.ActionFollowers,
			func(x *resource.Instance) { x.SyncStandby = standby })
		l.observeAt = rp.now.Add(observeEvery)
		if end.Exit != 0 {
			// A primary that has just failed must keep its standby: that node is about to be promoted.
			if !seq.canceled && !end.Unknown {
				rp.services.check(Check{Service: l.Name()})
			}
			return
		}
		if end.Report.Bypassed && !l.bypassed {
			l.bypassed = true
			rp.log(platform.LevelErr, service, `%s can commit without its synchronous standby %s; see "haobox status"`,
				service, standby)
		}
		l.followers, l.observed = end.Report.Followers, true
		l.misses++
		if slices.ContainsFunc(l.followers, func(f resource.Follower) bool { return f.Node == standby }) {
			l.misses = 0
		}
		if standby != pair.Claimant() {
			// The primary has given up its standby, but that node may still take over. The others must not be told
			// of a position that only this instance has reached.
			end.Report.Position = nil
		}
		if r := rp.st.Records[service]; rp.owns(r) {
			rp.sendObservation(l, r, *cmp.Or(end.Report.Position, &resource.Position{}))
		}
	})
}

// sendObservation tells the others what the primary has seen: at once if decisions depend on it, and new numbers
// every lagEvery.
func (rp *replicator) sendObservation(l *localService, r *state.Record, position resource.Position) {
	seen := state.Observation{Followers: l.followers, Lagging: rp.trackLagging(l, r), Position: position.Tip()}
	last := rp.st.Settings.LastKnown(l.clone)
	if position.Empty() {
		position = last
	}
	otherNodes := !state.SameNodes(r.Followers, seen.Followers) || !slices.Equal(r.Lagging, seen.Lagging)
	urgent := otherNodes || position.Timeline() != last.Timeline()
	changed := !slices.Equal(r.Followers, seen.Followers) || !position.Equal(last)
	numbersDue := changed && !rp.now.Before(l.sendAt)
	if urgent || numbersDue {
		l.sendAt = rp.now.Add(lagEvery)
		rp.broadcast(state.PairMsg{Op: state.PairObserve, Pair: rp.disk.pair(l.clone), Observation: seen})
	}
}

// trackLagging updates behindSince, and returns the nodes that have been cut off or far behind for lagLimit. A node
// that lagged under the last primary counts as lagging until it has caught up.
func (rp *replicator) trackLagging(l *localService, r *state.Record) (nodes []string) {
	before := l.behindSince
	l.behindSince = map[string]time.Time{}
	for _, x := range rp.st.RecordsOf(l.clone) {
		id := rp.st.PolicyOf(x).InstanceOn
		node := rp.st.NodeName(id)
		current := func(f resource.Follower) bool { return f.Node == node && f.Lag+f.Backlog <= syncLag }
		if id == rp.self.Node || slices.ContainsFunc(l.followers, current) {
			continue
		}
		l.behindSince[node] = cmp.Or(before[node], rp.now)
		if slices.Contains(r.Lagging, node) || rp.now.Sub(l.behindSince[node]) >= lagLimit {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// holdStopForCatchUp keeps the stop of a switchover from beginning while the target node is not the synchronous
// standby yet, and reports whether it does. After CatchUpLimit it refuses a relocation, by queuing a report that the
// service stays here. Any other stop, such as that of a shutdown, then goes ahead.
func (rp *replicator) holdStopForCatchUp(l *localService, r *state.Record) bool {
	if !l.Started() || !rp.st.Pairs.AwaitsSyncStandby(r) {
		return false
	}
	if by := l.catchUp.setOnce(r.Epoch, rp.now.Add(CatchUpLimit)); !rp.reached(by) {
		rp.agenda.dueBy(by)
		return true
	}
	if r.AfterStop != record.AfterStopRelocate {
		return false
	}
	l.Acknowledge(r.Epoch)
	l.QueueReport(state.ReportMsg{Kind: state.ReportDone, Epoch: r.Epoch, Code: state.CodeStays,
		Reason: "the target node did not become the synchronous standby within " + phrase.Duration(CatchUpLimit)})
	rp.agenda.touch(l)
	return true
}

// answerStall is step 2 of the failover of a primary whose disk has stalled. That failover helps only if the standby's
// disk works, which it may not if both use the same storage.
//
//  1. The primary reports the stall, and the state gives the stall a number.
//  2. The synchronous standby checks its own disk, and sends the result with that number.
//  3. The primary checks once more, and reports its own failure if it is still stalled; see confirmStall.
func (rp *replicator) answerStall(l *localService, r *state.Record) {
	stall := rp.st.Pairs.Stall(r)
	switch {
	case stall == 0 || rp.st.Pairs.SyncStandbyWrites(r): // There is no open question.
		return
	case rp.disk.pair(l.clone).SyncStandby != rp.st.NodeName(rp.self.Node):
		return
	case rp.sequences.has(l) || !rp.reached(l.answerAt):
		return
	}
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		end := seq.call(l.synchronous(), "status", nil)
		l.answerAt = rp.now.Add(answerEvery)
		// A disk that has just come back does not count yet: that of the primary may be about to come back too.
		works := end.Report.Health != nil && !rp.now.Before(l.health.stalledAt.Add(resumeGrace))
		if works && rp.MayAct() {
			rp.broadcast(state.HealthMsg{Service: l.clone, Health: rp.health.healthOf(l), Stall: stall})
		}
	})
}

// confirmStall checks a stalled primary once more after its standby has written, and fails it if nothing has changed.
func (rp *replicator) confirmStall(l *localService, r *state.Record) {
	service, stall := r.Name, rp.st.Pairs.Stall(r)
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		end := seq.call(l.synchronous(), "status", nil)
		l.answerAt = rp.now.Add(answerEvery)
		r := rp.st.Records[service] // the state may have been replaced
		stalled := end.Report.Health != nil && end.Report.Health.Stalled != ""
		if !stalled || !rp.owns(r) {
			return
		}
		if rp.st.Pairs.Stall(r) == stall && rp.st.Pairs.SyncStandbyWrites(r) {
			rp.reports.failInstance(l,
				end.Report.Health.Stalled+", while the instance on "+rp.disk.pair(l.clone).SyncStandby+" is healthy",
				noCode)
		}
	})
}
