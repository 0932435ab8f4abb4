package executor

import (
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// The Core, which is one node's resource group manager, has three kinds of time, so that setting the clock of a node
// changes no decision:
//
//   - The node's clock is link.now. Only differences between its readings decide anything.
//   - The cluster time is used in the replicated state and in the settings. Each message carries it as a stamp, and
//     the members follow those stamps to stay together.
//   - The node's time of day is what clients and people are shown.
//
// link.clock converts between them. link.st is the replicated state, and a step is the handling of one event.

// setTime takes the reading of the node's clock at the beginning of a step. In the first step, the cluster time goes
// on from what the previous process has saved.
func (lk *link) setTime(now time.Time) {
	first := lk.now.IsZero()
	lk.now = now
	lk.clock.Advance(now)
	if first {
		lk.clock.Resume(lk.opt.Clock)
	}
}

// followStamp takes the time of the message that was just applied.
func (lk *link) followStamp() { lk.clock.Follow(time.Unix(lk.st.LastStamp(), 0)) }

// adoptTime takes over the time of a snapshot.
func (lk *link) adoptTime(st *state.State) { lk.clock.Adopt(time.Unix(st.LastStamp(), 0)) }

// shareClock keeps the members' clocks together while they have nothing else to say.
func (lk *link) shareClock() {
	if len(lk.engine.view.Members) > 1 && lk.clock.ShareDue() {
		lk.broadcast(state.ClockMsg{})
	}
}

// clusterNow returns the cluster time in Unix seconds, for comparisons with the state and the settings.
func (lk *link) clusterNow() int64 { return lk.clock.Now().Unix() }

// clockOffset returns by how many seconds this node's time of day is ahead of the cluster time.
func (lk *link) clockOffset() int64 { return lk.clock.Offset() }

// deadline returns the reading of the node's clock at which a time of the state is reached.
func (lk *link) deadline(at int64) time.Time { return lk.clock.Deadline(time.Unix(at, 0)) }

// TimeOfDay converts a time of the state, in Unix seconds, to this node's time of day, in UTC.
func (lk *link) TimeOfDay(at int64) time.Time { return lk.clock.TimeOfDay(time.Unix(at, 0)).UTC() }

// ClusterTime returns the time of the state, in Unix seconds, at a reading of the node's clock.
func (lk *link) ClusterTime(now time.Time) int64 { return lk.clock.At(now).Unix() }

// inClusterTime converts a client's request from this node's time of day to the cluster time. Only BeginMaintenance
// has a time to convert.
func (lk *link) inClusterTime(q state.Request) state.Request {
	if begin, ok := q.(state.BeginMaintenance); ok {
		begin.Until = api.ShiftEnd(time.Unix(begin.Until, 0), -lk.clockOffset()).Unix()
		return begin
	}
	return q
}

// toTimeOfDay converts the times of a service from the cluster time to this node's time of day, for a client.
func (lk *link) toTimeOfDay(g *api.Service) {
	for _, t := range []*time.Time{&g.RetryAt, &g.Transition, &g.Failures.Since, &g.Failures.Last, &g.Health.Since} {
		*t = lk.clock.TimeOfDay(*t)
	}
	g.ClockOffset = lk.clockOffset()
	if !g.Failures.Last.IsZero() {
		g.Failures.ClockOffset = g.ClockOffset
	}
}
