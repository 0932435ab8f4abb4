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

// This file tells the others what the checks of a synchronous copy see, and fails a primary over whose disk alone has
// stalled. All limits are ours.

const (
	// answerEvery is how often a synchronous standby checks its disk while that of the primary is stalled.
	answerEvery = time.Second
	// resumeGrace is how long a standby whose own disk has stalled keeps quiet about its return. The paths of all
	// nodes to one storage system do not come back in the same moment.
	resumeGrace = 10 * time.Second
	// probeEvery is how often a node with a synchronous copy proves that it can save its settings.
	probeEvery = 20 * time.Second
)

// checkup is what this node has seen of its synchronous copy.
type checkup struct {
	// seen is the result of the last check. A stop clears it.
	seen      resource.Health
	stalledAt time.Time // when a check has last seen a stall
	stallFrom time.Time // when a check has first seen it
	answerAt  time.Time // no check for a stall begins before
	probedAt  time.Time // when the last probe of the settings began
	saves     int       // Core.saves at that time
}

// noteHealth takes the end of any check of a copy.
func (c *Core) noteHealth(l *localService, end AgentEnded) {
	if end.Report.Health == nil {
		return
	}
	h := *end.Report.Health
	h.Stalled, h.Unfit = state.OneLine(h.Stalled), state.OneLine(h.Unfit)
	h.Problems = slices.Clone(h.Problems[:min(len(h.Problems), resource.MaxProblems-1)]) // one is ours
	for i := range h.Problems {
		p := &h.Problems[i]
		p.Kind, p.Text, p.Remedy = state.OneLine(p.Kind), state.Paragraph(p.Text), state.Paragraph(p.Remedy)
	}
	h.Digests = slices.Clone(h.Digests[:min(len(h.Digests), resource.MaxDigests)])
	for i := range h.Digests {
		h.Digests[i].Name = state.OneLine(h.Digests[i].Name)
	}
	if h.Stalled != "" {
		if l.checkup.seen.Stalled == "" {
			c.log(platform.LevelErr, l.name, "%s is stalled: %s", l.name, h.Stalled)
			l.checkup.stallFrom = c.now
		}
		l.checkup.stalledAt = c.now
	}
	l.checkup.seen = h
}

// health returns what the others are told of a copy.
func (c *Core) health(l *localService) resource.Health {
	h := l.checkup.seen
	switch {
	case c.savesWork(&l.checkup):
		return h
	case l.promoted:
		h.Problems = append(slices.Clone(h.Problems), resource.Problem{Kind: "state-unwritable",
			Text:   "cannot write " + api.SettingsFile + ", so commits would wait for a standby that has failed",
			Remedy: "free or repair that disk"})
	default:
		h.Unfit = cmp.Or(h.Unfit, "its node cannot write "+api.SettingsFile)
	}
	return h
}

// savesWork reports whether the settings could be saved when that was last tried, and tries again in time.
func (c *Core) savesWork(u *checkup) bool {
	switch {
	case !u.probedAt.IsZero() && c.saves == u.saves:
		return !c.reached(u.probedAt.Add(SaveLimit))
	case c.reached(u.probedAt.Add(probeEvery)):
		u.probedAt, u.saves = c.now, c.saves
		c.do(SaveSettings{Settings: c.settings, Background: true})
	}
	return true
}

// tellHealth says what the last check of a started copy has seen, if that is news.
func (c *Core) tellHealth(l *localService, own *state.Record) {
	if h := c.health(l); !h.Equal(own.Health) {
		c.broadcast(state.HealthMsg{Service: l.family, Health: h})
	}
}

// answerStall has the synchronous standby check its disk after that of the primary has stalled.
func (c *Core) answerStall(l *localService, r *state.Record) {
	stall, u := c.st.Stall(r), &l.checkup
	if stall == 0 || c.st.StandbyWrites(r) || c.pair(l.family).SyncStandby != c.st.NodeName(c.self.Node) ||
		c.hasErrand(l) || !c.reached(u.answerAt) {
		return
	}
	c.addErrand(c.routine(l), func(e *errand) {
		end := e.call(l.synchronous(), "status", nil)
		u.answerAt = c.now.Add(answerEvery)
		works := end.Report.Health != nil && !c.now.Before(u.stalledAt.Add(resumeGrace))
		if works && c.MayAct() {
			c.broadcast(state.HealthMsg{Service: l.family, Health: c.health(l), Stall: stall})
		}
	})
}

// stallOutlastsPause reports whether a stall has lasted for longer than the storage may pause.
func (c *Core) stallOutlastsPause(l *localService) bool {
	return c.reached(l.checkup.stallFrom.Add(c.conf.current.Config.Storage.MaxPause))
}

// confirmStall checks a stalled primary once more after its standby has written, and fails it if nothing has changed.
func (c *Core) confirmStall(l *localService, r *state.Record) {
	service, stall := r.Name, c.st.Stall(r)
	c.addErrand(c.routine(l), func(e *errand) {
		end := e.call(l.synchronous(), "status", nil)
		l.checkup.answerAt = c.now.Add(answerEvery)
		r := c.st.Records[service] // the state may have been replaced
		stalled := end.Report.Health != nil && end.Report.Health.Stalled != ""
		if stalled && c.owns(r) && c.st.Stall(r) == stall && c.st.StandbyWrites(r) {
			c.failCopy(l, end.Report.Health.Stalled+", while the disk of "+c.pair(l.family).SyncStandby+" works")
		}
	})
}
