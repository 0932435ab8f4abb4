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

// These limits are our choice. The first two belong to the failover of a primary whose disk alone has stalled.
const (
	// answerEvery is how often a synchronous standby checks its disk while that of the primary is stalled.
	answerEvery = time.Second
	// resumeGrace is how long a standby whose own disk has stalled keeps quiet about its return. The paths of all
	// nodes to one storage system do not come back in the same moment.
	resumeGrace = 10 * time.Second
	// probeEvery is how often a node with a synchronous instance proves that it can save its settings.
	probeEvery = 20 * time.Second
)

// healthMonitor keeps what the checks of a synchronous instance have seen, and sends it to the group when it changes.
//
// It also tests regularly that the settings can be saved. A node that cannot save them could not record a new pair, so
// its instance must not become the synchronous standby. Its state is localInstance.health.
type healthMonitor struct {
	*node
	disk *settingsStore
}

// healthState is what this node has seen of its synchronous instance.
type healthState struct {
	// seen is the result of the last check. A stop clears it.
	seen      resource.Health
	stalledAt time.Time // when a check has last seen a stall
	stallFrom time.Time // when a check has first seen it, in runTime
	probedAt  time.Time // when the last probe of the settings began, in runTime
	saves     int       // Core.saves at that time
}

// noteCheck takes the end of any check of an instance.
func (hm *healthMonitor) noteCheck(l *localService, end AgentEnded) {
	if end.Report.Health == nil {
		return
	}
	h := *end.Report.Health
	h.Stalled, h.Unfit = state.OneLine(h.Stalled), state.OneLine(h.Unfit)
	h.Problems = slices.Clone(h.Problems[:min(len(h.Problems), resource.MaxProblems-1)]) // one is ours
	for i := range h.Problems {
		p := &h.Problems[i]
		p.Kind, p.Text, p.Remedy = state.OneLine(p.Kind), state.Paragraph(p.Text), state.Paragraph(p.Remedy)
		p.AtRisk = state.OneLine(p.AtRisk)
	}
	h.Slots = slices.Clone(h.Slots[:min(len(h.Slots), resource.MaxSlots)])
	h.Source = state.OneLine(h.Source)
	h.Digests = slices.Clone(h.Digests[:min(len(h.Digests), resource.MaxDigests)])
	for i := range h.Digests {
		h.Digests[i].Name = state.OneLine(h.Digests[i].Name)
	}
	if h.Stalled != "" {
		if l.health.seen.Stalled == "" {
			hm.log(platform.LevelErr, l.Name(), "%s is stalled: %s", l.Name(), h.Stalled)
			l.health.stallFrom = hm.runTime()
		}
		l.health.stalledAt = hm.now
	}
	l.health.seen = h
}

// healthOf returns what the others are told of an instance.
func (hm *healthMonitor) healthOf(l *localService) resource.Health {
	h := l.health.seen
	switch saves := hm.savesWork(&l.health); {
	case saves && hm.withdrawalOverdue(l):
		h.Problems = append(slices.Clone(h.Problems), unsavedWithdrawal(hm.st.Settings.Pair(l.clone).Witnesses))
	case saves:
		return h
	case l.Promoted():
		h.Problems = append(slices.Clone(h.Problems), resource.Problem{Kind: "state-unwritable",
			Text:   "cannot write " + api.SettingsFile + ", so commits would wait for a standby that has failed",
			Remedy: "free up space on that disk, or repair it"})
	default:
		h.Unfit = cmp.Or(h.Unfit, "its node cannot write "+api.SettingsFile)
	}
	return h
}

// withdrawalOverdue reports whether the witnesses of a primary take too long to save that it has given up its standby.
func (hm *healthMonitor) withdrawalOverdue(l *localService) bool {
	if l.withdrawnAt.IsZero() || hm.now.Sub(l.withdrawnAt) < hm.saveLimit() {
		return false
	}
	return hm.st.Settings.Pair(l.clone).Witnesses.Withdrawn
}

// savesWork reports whether the settings could be saved when that was last tried, and tries again in time.
func (hm *healthMonitor) savesWork(u *healthState) bool {
	switch {
	case !u.probedAt.IsZero() && hm.disk.saves == u.saves:
		return !hm.expired(u.probedAt.Add(hm.saveLimit()))
	case hm.expired(u.probedAt.Add(probeEvery)):
		u.probedAt, u.saves = hm.runTime(), hm.disk.saves
		hm.disk.write(true)
	}
	return true
}

// send says what the last check of a started instance has seen, if that is news.
func (hm *healthMonitor) send(l *localService, own *state.Record) {
	if h := hm.healthOf(l); !h.Equal(own.Health) {
		hm.broadcast(state.HealthMsg{Service: l.clone, Health: h})
	}
}

// stallOutlastsPause reports whether a stall has lasted for longer than a node or the storage may pause.
func (hm *healthMonitor) stallOutlastsPause(l *localService) bool {
	conf := hm.conf.current.Config
	return hm.expired(l.health.stallFrom.Add(max(conf.Storage.MaxPause, conf.Totem.Token-resource.StallLimit)))
}
