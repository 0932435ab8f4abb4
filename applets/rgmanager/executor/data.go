package executor

import (
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file is the standby's part in a replicated database. It repeats the agent's action "follow", which makes the
// local instance replicate from the primary. While there is no primary, the same action reads the instance's position,
// which says where its data end. state/data.go compares the positions to choose the next primary.
//
// The "pair" is the saved record that names the primary and its synchronous standby. A "rebuild" replaces the data of
// an instance with a copy of the primary's, when an administrator asks for that. In this file, r is the record of the
// service that promotes the database, and own that of the local instance. All limits are our choice.
//
// The owner of r is the node that has the role of the primary, or 0 if none has. l is the local instance, l.clone is
// the name of its clone, and rp.disk holds the settings that are saved on this node's disk.

const (
	// followEvery is how often a standby that the primary does not list tries again. Without a primary, it is how
	// often an instance looks at its data again.
	followEvery = 5 * time.Second
	// rereadEvery is how often an instance tries while it does not know where its data end.
	rereadEvery = 500 * time.Millisecond
	// ReadLimit is how long a promotion waits for an instance to say where its data end. Then that instance counts as
	// unreachable.
	ReadLimit = 30 * time.Second
	// tlsVersion is the first version of the protocol whose members all give their databases TLS.
	tlsVersion = 10
)

// standby is the state of a synchronous instance that is not promoted. localService embeds it. Each start, promotion
// and demotion resets it.
type standby struct {
	following     string    // the primary of the last follow, or ""
	followedAt    time.Time // when that ended; zero before the first one
	followsNobody bool      // a follow without a primary is under way, which a promotion need not break off
	followedMixed bool      // Instance.Mixed of the last follow
	// position is where the data end. It is nil if that is not known, or if they may have grown since.
	position *resource.Position
	readBy   time.Time // when position counts as unreadable; zero while nobody waits for it
}

// rollback is what a node needs to give the pair back after its promotion has failed.
type rollback struct {
	// to is the pair before this node made itself the primary.
	to state.Pair
	// end is where the data have ended since the last attempt, or nil if that is not known.
	end *resource.Position
}

// notePosition takes Report.Position of a demotion, or of a follow without a primary.
func (l *localService) notePosition(p *resource.Position) {
	l.position = p
	if l.rollback != nil {
		l.rollback.end = p
	}
}

// sendPosition sends the position of a started instance while there is no primary, so that the state can find the
// instance with the newest data. If the position is still unknown after ReadLimit, it sends that it cannot be read.
func (rp *replicator) sendPosition(l *localService, r, own *state.Record) {
	awaited := l.position == nil && r.Owner == 0
	switch {
	case !awaited:
		l.readBy = time.Time{}
	case l.readBy.IsZero():
		l.readBy = rp.now.Add(ReadLimit)
	}
	report := record.PositionReport{Read: true, Position: l.position}
	hasPosition := l.position != nil && r.State != api.ServiceStarted
	unreadable := awaited && rp.reached(l.readBy)
	if !hasPosition && !unreadable {
		return
	}
	if !report.Equal(own.Data) { // own.Data is the last report that the replicated state has.
		rp.broadcast(state.PositionMsg{Service: l.clone, PositionReport: report})
	}
}

// rollBack makes the old primary the primary of the pair again after a failed promotion. It does so only when the
// positions prove that the old primary has all data that this instance has.
func (rp *replicator) rollBack(l *localService, r *state.Record) {
	pair := rp.disk.pair(l.clone)
	if pair.Primary != rp.st.NodeName(rp.self.Node) {
		l.rollback = nil
	}
	if l.rollback == nil || l.rollback.end == nil {
		return
	}
	if !rp.disk.pairOnDisk(l.clone) {
		return
	}
	old := l.rollback.to
	if node := rp.st.Pairs.RollbackTo(r, old, *l.rollback.end); node != "" {
		rp.log(platform.LevelWarning, r.Name,
			"The promotion of %s has failed, and has changed no data; %s goes back to %s",
			l.Name(), r.Name, node)
		old.Counter = pair.Counter // Next counts on from here, so that the restored pair replaces the present one.
		l.rollback = nil
		rp.disk.savePair(old.Next(rp.clusterNow(), node, ""))
	}
}

// expireOwedFollow clears owesFollow when the switchover has ended, and the instance has followed the new primary or
// there is none.
func (rp *replicator) expireOwedFollow(l *localService, r *state.Record) {
	followed := l.following == rp.st.NodeName(r.Owner) && !l.followedAt.IsZero()
	firstFollowDue := !followed && r.State == api.ServiceStarted
	if !r.Finishing && !firstFollowDue {
		l.owesFollow = false
	}
}

// mayFollow reports whether the cluster may make a standby follow the primary. It may not while the nodes probe
// for the service (a refresh), or while the instance is frozen or in maintenance mode.
//
// There is one exception. A switchover that is under way when maintenance mode begins may finish (r.Finishing), and
// each standby then still has to follow the new primary once. owesFollow records that.
func (rp *replicator) mayFollow(l *localService, r, own *state.Record) bool {
	switch {
	case r.Refresh.Phase != record.NoRefresh:
		return false
	case !rp.st.Unmanaged(own):
		return true
	}
	return l.owesFollow && !own.Frozen()
}

// driveStandby takes the next step of an instance that is not promoted. It makes the instance follow the present
// primary. If there is none, the same action of the agent stops the replication and reads the instance's position.
func (rp *replicator) driveStandby(l *localService, r *state.Record) {
	node := l.Name()[len(l.clone)+1:] // An instance is named CLONE@NODE, so this is the name of this node.
	primary, _ := rp.services.otherPrimary(l.clone)
	if primary == "" && r.Owner != 0 {
		return // A node has been given the role, but is not known to be a working primary.
	}
	if rp.sequences.has(l) {
		// A follow is under way. Cancel it if it is waiting for a primary that is gone, or is carrying out a rebuild
		// that the administrator no longer wants.
		rebuildCanceled := l.rebuilding && !rp.st.Pairs.RebuildWanted(l.clone, node)
		if primary != l.following || rebuildCanceled {
			rp.sequences.cancelRoutine(l)
		}
		return
	}
	pair := rp.disk.pair(l.clone)
	rp.endFinishedRebuild(l)
	rebuild := rp.st.Pairs.RebuildWanted(l.clone, rp.st.NodeName(rp.self.Node)) && !l.rebuilt
	if primary == "" || pair.SyncStandby == node { // A rebuild needs a source, and commits must not wait for it.
		rebuild = false
	}
	if !rp.followDue(l, r, primary, rebuild) {
		return
	}
	facts := rp.services.describeInstance(l)
	facts.Abandoned, facts.Rebuild = pair.Abandoned(), rebuild
	rp.beginFollow(l, primary, facts)
}

// beginFollow runs the action "follow" with some facts about the clone. primary is "" if there is none, and the
// instance then reports its position. A follow that fails counts as a failure of the instance.
func (rp *replicator) beginFollow(l *localService, primary string, facts *resource.Instance) {
	l.following, l.followedAt = primary, time.Time{}
	l.followsNobody = primary == ""
	l.rebuilding, l.followedMixed = facts.Rebuild, facts.Mixed
	if primary != "" {
		l.position = nil
	}
	rp.sequences.add(rp.sequences.routine(l), func(seq *sequence) {
		end := seq.call(l.synchronous(), resource.ActionFollow, func(x *resource.Instance) { *x = *facts })
		l.followsNobody, l.rebuilding = false, false
		l.rebuilt = l.rebuilt || end.Report.Rebuilt
		if seq.canceled {
			return
		}
		l.followedAt = rp.now
		if primary == "" {
			l.notePosition(end.Report.Position)
		}
		if end.failed() && l.Started() { // CodeGiveUp says that a restart would not help.
			rp.reports.failInstance(l, end.Reason, state.CodeGiveUp)
		}
	})
}

// followDue reports whether it is time for a follow with these facts.
func (rp *replicator) followDue(l *localService, r *state.Record, primary string, rebuild bool) bool {
	listedByPrimary := primary != "" && rp.st.Pairs.Follows(r, rp.self.Node)
	switch {
	case primary != l.following || l.followedAt.IsZero():
		return true
	case primary == "" && l.position == nil:
		return rp.reached(l.followedAt.Add(rereadEvery))
	case primary != "" && l.followedMixed != (rp.st.Version < tlsVersion): // It begins or ceases to demand TLS.
		return true
	case listedByPrimary && !rebuild:
		return false
	}
	return rp.reached(l.followedAt.Add(followEvery))
}

// endFinishedRebuild deletes an administrator's request for a rebuild once that has been carried out. l.rebuilt stays
// set until the state shows the deletion, so that the data are not rebuilt twice.
func (rp *replicator) endFinishedRebuild(l *localService) {
	node := rp.st.NodeName(rp.self.Node)
	wanted := rp.st.Pairs.RebuildWanted(l.clone, node)
	l.rebuilt = l.rebuilt && wanted
	if l.rebuilt {
		rp.broadcast(state.RequestMsg{Request: state.SetAttribute{Delete: true, Attribute: api.Attribute{
			Node: node, Name: resource.RebuildAttribute(l.clone), Lifetime: api.UntilReboot,
		}}})
	}
}
