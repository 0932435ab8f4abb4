package executor

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// This file is what a node does for a synchronous resource, as its primary or as a standby. state/pair.go has the
// four rules that it keeps. All limits are ours.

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
	// A standby lags when it has been cut off, or more than syncLag behind, for lagLimit. It then loses its readers.
	lagLimit = 10 * time.Second
	// SaveLimit is how long a promotion waits until its pair is on the disk.
	SaveLimit = 10 * time.Second
	// CatchUpLimit is how long a switchover waits until the next node is the synchronous standby.
	CatchUpLimit = 15 * time.Second
)

// mirror is the state of a synchronous copy. Each start, promotion and demotion resets it.
type mirror struct {
	primary
	standby // data.go
}

// primary is the state of a synchronous copy that is promoted.
type primary struct {
	waitsFor  string // the node that commits wait for, or ""
	waitKnown bool   // waitsFor is true; otherwise they may wait for any node
	followers []resource.Follower
	observed  bool // followers has been set
	misses    int  // the answers in a row that have lacked the standby of the pair
	// behindSince has the nodes that are cut off or far behind.
	behindSince map[string]time.Time
	observeAt   time.Time // when to ask for the followers next
	tellAt      time.Time // when the others may hear of new numbers
	syncAt      time.Time // no standby is chosen before
	releaseAt   time.Time // a release that has failed is not repeated before
	appointing  *state.PairMsg
	unsavedAt   time.Time // when to say that the pair is not on the disk
}

// pair returns the newest pair that this node knows of.
func (c *Core) pair(family string) state.Pair {
	own, agreed := c.settings.Pair(family), c.st.Settings.Pair(family)
	all := state.Settings{own.Setting()}
	all.Merge(agreed.Setting())
	return all.Pair(family)
}

// nextPair returns the next pair, with this node as its primary.
func (c *Core) nextPair(l *localService, syncStandby string) state.Pair {
	return c.pair(l.family).Next(c.now.Unix(), c.st.NodeName(c.self.Node), syncStandby)
}

// savePair has a new pair saved, and returns it.
func (c *Core) savePair(next state.Pair) state.Pair {
	c.settings = slices.Clone(c.settings)
	c.settings.Merge(next.Setting())
	c.do(SaveSettings{Settings: c.settings})
	return next
}

// pairOnDisk reports whether this node would know the newest pair after a boot.
func (c *Core) pairOnDisk(family string) bool { return c.onDisk.Pair(family) == c.pair(family) }

// pairUntold reports whether this node knows a newer pair below a service than the others do.
func (c *Core) pairUntold(r *state.Record) bool {
	family := c.st.PolicyOf(r).Synchronous()
	return family != "" && c.pair(family) != c.st.PairOf(r)
}

// becomePrimary is the first half of a promotion. It changes nothing in the copy.
func (e *errand) becomePrimary(r *state.Record) AgentEnded {
	c, l := e.core, e.copy
	position, switchover := c.st.PositionToReach(r)
	saves := c.saves
	if switchover { // With a new pair that is not on the disk, it could not go back. So the disk is tried first.
		c.do(SaveSettings{Settings: c.settings})
	}
	reached := e.call(l.synchronous(), resource.ActionReach, func(x *resource.Copy) { x.Position = position })
	if reached.Exit != 0 {
		return reached
	}
	if end := e.awaitDisk(func() bool { return !switchover || c.saves > saves }); end.Exit != 0 {
		return end
	}
	self := c.st.NodeName(c.self.Node)
	if !e.await(e.may) {
		return failure("the promotion was broken off")
	}
	r = c.st.Records[r.Name] // the state may have been replaced
	pair := c.pair(l.family)
	if r == nil || !c.mayBePrimary(r) {
		return failure("the copy of %s is no longer known to have all data", l.family)
	}
	if pair.Primary != self {
		// Commits waited for this copy, so what others have beyond it on the old primary's timeline is unacknowledged.
		if reached.Report.Position != nil && !l.promoted { // a copy that was promoted by hand has left that timeline
			position = *reached.Report.Position
		}
		l.rollback = &rollback{to: pair}
		c.savePair(c.nextPair(l, "").Abandon(position))
	}
	return e.awaitDisk(func() bool { return c.pairOnDisk(l.family) })
}

// mayBePrimary reports whether this node is eligible by the newest pair that it knows. If only it knows that pair, it
// has made it: as an heir whose first promotion has failed, or to give the role back.
func (c *Core) mayBePrimary(r *state.Record) bool {
	if c.pairUntold(r) {
		return c.pair(c.st.PolicyOf(r).Synchronous()).Primary == c.st.NodeName(c.self.Node)
	}
	return c.st.Eligible(r, c.self.Node)
}

// awaitDisk waits until settings are saved, but at most for SaveLimit.
func (e *errand) awaitDisk(saved func() bool) AgentEnded {
	c := e.core
	limit := c.now.Add(SaveLimit)
	e.await(func() bool { return saved() || c.reached(limit) })
	if e.canceled || !saved() {
		return failure("cannot save in %s within %v that this node is the primary; free or repair that disk",
			api.SettingsFile, SaveLimit)
	}
	return AgentEnded{}
}

// keepPairs takes the next step for each synchronous copy.
func (c *Core) keepPairs() {
	for _, l := range c.conf.copies {
		roles := c.st.Promoters(l.family)
		if len(roles) == 0 || c.st.PolicyOf(roles[0]).Synchronous() != l.family || c.shutdown.left {
			continue
		}
		r := roles[0]
		own, role := c.st.Records[l.name], c.locals[r.Name]
		if !l.promoted && !c.hasErrand(l) {
			c.rollBack(l, r)
		}
		l.owesFollow = r.Finishing || l.owesFollow && !l.promoted
		c.tellPair(l, r)
		c.resign(r)
		if l.started && c.owns(own) && own.State == api.ServiceStarted {
			c.tellHolding(l, r, own)
			c.tellHealth(l, own)
		}
		busy := l.job != nil && l.job.purpose != forStatus
		if busy || !l.started || l.checkFailed || !c.owns(own) || c.shutdown.keepServices {
			continue
		}
		switch {
		case role != nil && role.started && l.promoted:
			c.lead(l, r)
		case !l.promoted && own.Task == state.NoTask && c.mayFollow(l, r, own) && !role.active():
			c.follow(l, r)
			c.answerStall(l, r)
		}
	}
}

// tellPair sends a pair that only this node knows. One that gives another node a right waits until it is on the disk
// (rule 4).
func (c *Core) tellPair(l *localService, r *state.Record) {
	pair := c.pair(l.family)
	if !c.pairUntold(r) {
		return
	}
	switch a := l.appointing; {
	case pair.Primary != c.st.NodeName(c.self.Node) && !c.pairOnDisk(l.family):
		return
	case a == nil || a.Pair != pair:
		c.broadcast(state.PairMsg{Op: state.PairSaved, Pair: pair})
	case c.pairOnDisk(l.family):
		c.broadcast(*a)
	}
}

// resign says that this node knows that it has no right (rule 2).
func (c *Core) resign(r *state.Record) {
	pair := c.st.PairOf(r)
	if pair.SyncStandby == c.st.NodeName(c.self.Node) && c.st.SyncState(r) == state.Unsynced && !c.pairUntold(r) {
		c.broadcast(state.PairMsg{Op: state.PairResign, Pair: pair})
	}
}

// lead takes the next step of a primary.
func (c *Core) lead(l *localService, r *state.Record) {
	pair, want := c.pair(l.family), c.wantedStandby(l, r)
	standby := c.st.NodeNamed(pair.SyncStandby)
	off := standby != nil && c.provenOff(standby.ID) // rule 3, while the ring stands still
	agreed := !c.pairUntold(r) && c.owns(r)
	switch {
	case pair.Primary != c.st.NodeName(c.self.Node):
		// It was found running, or a person has promoted it against what an absent node knew.
		c.savePair(c.nextPair(l, ""))
	case pair.SyncStandby != "" && (off || agreed && c.st.StandbyReleased(r)):
		c.savePair(c.nextPair(l, ""))
	case agreed && want != standby && l.observed && c.st.SyncState(r) == state.Synced:
		c.broadcast(state.PairMsg{Op: state.PairRevoke, Pair: pair})
	}
	c.tellPair(l, r)
	alone := c.savedInTime(l, r) && c.pair(l.family).SyncStandby == ""
	if c.hasErrand(l) {
		return
	}
	switch {
	case c.st.StandbyWrites(r) && c.stallOutlastsPause(l) && c.reached(l.checkup.answerAt):
		c.confirmStall(l, r)
	case alone && want != nil && c.owns(r) && !c.pairUntold(r) && !c.now.Before(l.syncAt):
		c.chooseStandby(l, r, want)
	case alone && (!l.waitKnown || l.waitsFor != "") && !c.now.Before(l.releaseAt):
		c.chooseStandby(l, r, nil)
	case c.reached(l.observeAt):
		c.observe(l, r)
	}
}

// savedInTime reports whether the pair of a primary is on its disk (rule 4), and says so if that takes long.
func (c *Core) savedInTime(l *localService, r *state.Record) bool {
	switch {
	case c.pairOnDisk(l.family):
		l.unsavedAt = time.Time{}
		return true
	case l.unsavedAt.IsZero():
		l.unsavedAt = c.now.Add(SaveLimit)
	case !c.now.Before(l.unsavedAt):
		l.unsavedAt = c.now.Add(AlarmAfter)
		c.log(platform.LevelAlert, r.Name, "Commits of %s may wait until %s can be written; free or repair that disk",
			r.Name, api.SettingsFile)
	}
	return false
}

// wantedStandby returns the node that commits should wait for, or nil.
func (c *Core) wantedStandby(l *localService, r *state.Record) *state.Node {
	present := c.pair(l.family).SyncStandby
	fit := slices.DeleteFunc(slices.Clone(l.followers), func(f resource.Follower) bool {
		n := c.st.NodeNamed(f.Node)
		return n == nil || c.provenOff(n.ID) || f.Lag > syncLag
	})
	if l.misses < missesToRevoke { // however far it lags
		fit = append(fit, resource.Follower{Node: present})
	}
	return c.st.Node(c.st.PlanStandby(r, fit))
}

// routine returns an errand that keeps the replication going.
func (c *Core) routine(l *localService) *errand {
	return &errand{copy: l, routine: true, may: c.MayAct}
}

// synchronous returns the synchronous resource of a copy. The validator allows only one.
func (l *localService) synchronous() *resource.Node {
	all := l.tree.Promotables()
	if i := slices.IndexFunc(all, (*resource.Node).Synchronous); i >= 0 {
		return all[i]
	}
	return l.tree
}

// chooseStandby makes commits wait for a node, and appoints it once it has caught up (rule 1). With nil they wait for
// nobody.
func (c *Core) chooseStandby(l *localService, r *state.Record, standby *state.Node) {
	var n state.Node
	if standby != nil {
		n = *standby
	}
	service, life := r.Name, c.st.LifeOf(l.family, standby)
	c.addErrand(c.routine(l), func(e *errand) {
		was := l.waitsFor
		l.waitKnown = false
		end := e.call(l.synchronous(), resource.ActionSync, func(x *resource.Copy) { x.SyncStandby = n.Name })
		if e.canceled {
			return
		}
		switch {
		case end.Exit != 0 && standby == nil:
			l.releaseAt = c.now.Add(observeEvery)
		case end.Exit != 0:
			l.syncAt = c.now.Add(syncPause)
		case standby == nil:
			l.waitsFor, l.waitKnown = "", true
			if was != "" {
				c.log(platform.LevelWarning, service, "%s has lost its synchronous standby, and cannot fail over",
					service)
			}
		default:
			l.waitsFor, l.waitKnown, l.misses = n.Name, true, 0
			l.appointing = &state.PairMsg{Op: state.PairAppoint, Pair: c.savePair(c.nextPair(l, n.Name)), Life: life}
			c.log(platform.LevelNotice, service, "%s is the synchronous standby of %s", n.Name, service)
		}
	})
}

// observe asks the primary for its followers, and tells the others of them.
func (c *Core) observe(l *localService, r *state.Record) {
	service := r.Name
	c.addErrand(c.routine(l), func(e *errand) {
		standby := c.pair(l.family).SyncStandby
		end := e.call(l.synchronous(), resource.ActionFollowers, func(x *resource.Copy) { x.SyncStandby = standby })
		l.observeAt = c.now.Add(observeEvery)
		if end.Exit != 0 {
			// A primary that has just failed must keep its standby: that node is about to be promoted.
			if !e.canceled && !end.Unknown {
				c.check(Check{Service: l.name})
			}
			return
		}
		l.followers, l.observed = end.Report.Followers, true
		l.misses++
		if slices.ContainsFunc(l.followers, func(f resource.Follower) bool { return f.Node == standby }) {
			l.misses = 0
		}
		if r := c.st.Records[service]; c.owns(r) {
			c.tellObservation(l, r, *cmp.Or(end.Report.Position, &resource.Position{}))
		}
	})
}

// tellObservation tells the others what the primary has seen: at once if decisions depend on it, and new numbers
// every lagEvery.
func (c *Core) tellObservation(l *localService, r *state.Record, position resource.Position) {
	seen := state.Observation{Followers: l.followers, Lagging: c.lagging(l, r), Position: position.Tip()}
	last := c.st.Settings.LastKnown(l.family)
	if position.Empty() {
		position = last
	}
	urgent := !state.SameNodes(r.Followers, seen.Followers) || !slices.Equal(r.Lagging, seen.Lagging) ||
		position.Timeline() != last.Timeline()
	changed := !slices.Equal(r.Followers, seen.Followers) || !position.Equal(last)
	if urgent || changed && !c.now.Before(l.tellAt) {
		l.tellAt = c.now.Add(lagEvery)
		c.broadcast(state.PairMsg{Op: state.PairObserve, Pair: c.pair(l.family), Observation: seen})
	}
}

// lagging returns state.Observation.Lagging. A node that lagged under the last primary does so until it has caught up.
func (c *Core) lagging(l *localService, r *state.Record) (nodes []string) {
	before := l.behindSince
	l.behindSince = map[string]time.Time{}
	for _, x := range c.st.Members(l.family) {
		id := c.st.PolicyOf(x).CopyOn
		node := c.st.NodeName(id)
		current := func(f resource.Follower) bool { return f.Node == node && f.Lag+f.Backlog <= syncLag }
		if id == c.self.Node || slices.ContainsFunc(l.followers, current) {
			continue
		}
		l.behindSince[node] = cmp.Or(before[node], c.now)
		if slices.Contains(r.Lagging, node) || c.now.Sub(l.behindSince[node]) >= lagLimit {
			nodes = append(nodes, node)
		}
	}
	return nodes
}

// awaitsStandby reports whether the stop of a switchover waits for the next node. After CatchUpLimit the service
// stays.
func (c *Core) awaitsStandby(l *localService, r *state.Record) bool {
	if !l.started || !c.st.AwaitsStandby(r) {
		return false
	}
	if l.catchUpEpoch != r.Epoch {
		l.catchUpEpoch, l.catchUpBy = r.Epoch, c.now.Add(CatchUpLimit)
	}
	if !c.reached(l.catchUpBy) {
		c.agenda.dueBy(l.catchUpBy)
		return true
	}
	l.epoch = r.Epoch
	c.queueReport(l, state.ReportDone, r.Epoch, false, state.CodeStays)
	l.report.Reason = "the next node did not become the synchronous standby within " + CatchUpLimit.String()
	c.agenda.touched = append(c.agenda.touched, l)
	return true
}
