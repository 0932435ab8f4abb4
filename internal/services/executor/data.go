package executor

import (
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// This file is what a node does for the data of a synchronous copy that is not promoted: it follows the primary, and
// without one it tells where its data end. state/data.go compares these answers. All limits are ours.

const (
	// followEvery is how often a standby that the primary does not list tries again. Without a primary, it is how
	// often a copy looks at its data again.
	followEvery = 5 * time.Second
	// rereadEvery is how often a copy tries while it does not know where its data end.
	rereadEvery = 500 * time.Millisecond
	// ReadLimit is how long a promotion waits for a copy to say where its data end. Then that copy counts as
	// unreachable.
	ReadLimit = 30 * time.Second
)

// standby is the state of a synchronous copy that is not promoted. Each start, promotion and demotion resets it.
type standby struct {
	following     string    // the primary of the last follow, or ""
	followedAt    time.Time // when that ended; zero before the first one
	followsNobody bool      // a follow without a primary is under way, which a promotion need not break off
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

// tellHolding says where the data of a started copy end, while there is no primary.
func (c *Core) tellHolding(l *localService, r, own *state.Record) {
	awaited := l.position == nil && r.Owner == 0
	switch {
	case !awaited:
		l.readBy = time.Time{}
	case l.readBy.IsZero():
		l.readBy = c.now.Add(ReadLimit)
	}
	holding := state.Holding{Read: true, Position: l.position}
	if (l.position != nil && r.State != api.ServiceStarted || awaited && c.reached(l.readBy)) &&
		!holding.Equal(own.Holding) {
		c.broadcast(state.HoldingMsg{Service: l.family, Holding: holding})
	}
}

// rollBack makes the old primary the primary of the pair again, once it is proven to hold all that this copy holds.
func (c *Core) rollBack(l *localService, r *state.Record) {
	pair := c.pair(l.family)
	if pair.Primary != c.st.NodeName(c.self.Node) {
		l.rollback = nil
	}
	if l.rollback == nil || l.rollback.end == nil || !c.pairOnDisk(l.family) {
		return
	}
	old := l.rollback.to
	if node := c.st.RollbackTo(r, old, *l.rollback.end); node != "" {
		c.log(platform.LevelWarning, r.Name,
			"The promotion of %s has failed, and has changed no data; %s goes back to %s",
			l.name, r.Name, node)
		old.Counter, l.rollback = pair.Counter, nil
		c.savePair(old.Next(c.now.Unix(), node, ""))
	}
}

// mayFollow reports whether the cluster looks after the replication to a standby. A switchover that a disarm lets
// finish includes the first follow of the new primary.
func (c *Core) mayFollow(l *localService, r, own *state.Record) bool {
	followed := l.following == c.st.NodeName(r.Owner) && !l.followedAt.IsZero()
	l.owesFollow = l.owesFollow && (r.Finishing || !followed && r.State == api.ServiceStarted)
	return r.Refresh.Phase == state.NoRefresh &&
		(!c.st.Unmanaged(own) || l.owesFollow && own.Flags&api.FlagFrozen == 0)
}

// follow takes the next step of a standby.
func (c *Core) follow(l *localService, r *state.Record) {
	facts := c.describeCopy(l)
	primary := facts.Primary
	if primary == "" && r.Owner != 0 {
		return // nobody knows yet who it will be
	}
	if c.hasErrand(l) {
		// It may be waiting for a node that is gone, or for a rebuild that the person has taken back.
		if primary != l.following || l.rebuilding && !facts.Rebuild {
			c.cancelErrands(func(e *errand) bool { return e.copy == l && e.routine && !l.followsNobody })
		}
		return
	}
	pair := c.pair(l.family)
	facts.Abandoned = pair.Abandoned()
	facts.Rebuild = c.rebuildWanted(l) && primary != "" && pair.SyncStandby != facts.Node
	if !c.followDue(l, r, facts) {
		return
	}
	l.following, l.followedAt, l.followsNobody = primary, time.Time{}, primary == ""
	l.rebuilding = facts.Rebuild
	if primary != "" {
		l.position = nil
	}
	c.addErrand(c.routine(l), func(e *errand) {
		end := e.call(l.synchronous(), resource.ActionFollow, func(x *resource.Copy) { *x = *facts })
		l.followsNobody, l.rebuilding, l.rebuilt = false, false, l.rebuilt || end.Report.Rebuilt
		if e.canceled {
			return
		}
		l.followedAt = c.now
		if primary == "" {
			l.notePosition(end.Report.Position)
		}
		if end.Exit != 0 && !end.Unknown && l.started {
			c.failCopy(l, end.Reason)
			l.report.Code = state.CodeGiveUp
		}
	})
}

// followDue reports whether it is time for a follow with these facts.
func (c *Core) followDue(l *localService, r *state.Record, facts *resource.Copy) bool {
	switch {
	case facts.Primary != l.following || l.followedAt.IsZero():
		return true
	case facts.Primary == "" && l.position == nil:
		return c.reached(l.followedAt.Add(rereadEvery))
	case facts.Primary != "" && c.st.Follows(r, c.self.Node) && !facts.Rebuild:
		return false
	}
	return c.reached(l.followedAt.Add(followEvery))
}

// rebuildWanted reports whether a person waits for new data in a copy. It ends a request that has been carried out.
func (c *Core) rebuildWanted(l *localService) bool {
	node := c.st.NodeName(c.self.Node)
	wanted := c.st.RebuildWanted(l.family, node)
	l.rebuilt = l.rebuilt && wanted
	if l.rebuilt {
		c.broadcast(state.RequestMsg{Request: state.SetAttribute{Delete: true, Attribute: api.Attribute{
			Node: node, Name: resource.RebuildAttribute(l.family), Lifetime: api.UntilReboot,
		}}})
	}
	return wanted && !l.rebuilt
}

// failCopy reports a failure of a copy that no check of its own has found.
func (c *Core) failCopy(l *localService, reason string) {
	c.reportFailure(l, state.OneLine(reason), "")
	c.agenda.touched = append(c.agenda.touched, l)
}
