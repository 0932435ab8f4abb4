package executor

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// This file reports the health of a synchronous instance: this node's server of a replicated database, whose primary
// waits for a synchronous standby before it acknowledges a commit.
//
// The "pair" is the record that names the primary and that standby. Each node saves it in its settings file, and a
// node acts on a new pair only when it is on its disk. So this file also probes whether the settings file can be
// written.
//
// A primary may promise other nodes, its "witnesses", that it will not commit without a standby. Before it goes on
// alone, it must withdraw that promise, and the standby or enough witnesses must save the withdrawal. Commits may wait
// until then, so a slow withdrawal is reported as a problem too.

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
//
// The times marked "in runTime" begin a limit after which something counts as failed. That clock stands still while
// this process is paused, so a pause of the node is not taken for a stalled disk. stalledAt begins no such limit, and
// is a time of the node's ordinary clock.
type healthState struct {
	// seen is the result of the last check. A stop clears it.
	seen      resource.Health
	stalledAt time.Time // when a check has last seen a stall
	stallFrom time.Time // when a check has first seen it, in runTime
	probedAt  time.Time // when the last probe of the settings began, in runTime
	saves     int       // settingsStore.saves when that probe began
}

// noteCheck keeps the health that a status check of an instance has reported. It shortens the texts and lists, because
// they are sent to all members.
func (hm *healthMonitor) noteCheck(l *localService, end AgentEnded) {
	if end.Report.Health == nil {
		return
	}
	h := *end.Report.Health
	h.Stalled, h.Unfit = state.OneLine(h.Stalled), state.OneLine(h.Unfit)
	// Leave room for the one problem that healthOf may add.
	h.Problems = slices.Clone(h.Problems[:min(len(h.Problems), resource.MaxProblems-1)])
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

// healthOf returns the health that the other nodes are told: the result of the last check, and any trouble with saving
// the pair. A standby that cannot save is unfit. A primary that cannot save keeps running, and reports a problem.
func (hm *healthMonitor) healthOf(l *localService) resource.Health {
	h := l.health.seen
	switch canSave := !hm.probeOverdue(&l.health); {
	case canSave && hm.withdrawalOverdue(l):
		h.Problems = append(slices.Clone(h.Problems), unsavedWithdrawal(hm.st.Settings.Pair(l.clone).Witnesses))
	case canSave:
		return h
	// In the remaining cases, this node cannot save its settings.
	case l.Promoted():
		h.Problems = append(slices.Clone(h.Problems), resource.Problem{Kind: "state-unwritable",
			Text:   "cannot write " + api.SettingsFile + ", so commits would wait for a standby that has failed",
			Remedy: "free up space on that disk, or repair it"})
	default:
		h.Unfit = cmp.Or(h.Unfit, "its node cannot write "+api.SettingsFile)
	}
	return h
}

// withdrawalOverdue reports whether a primary has given up its standby at least saveLimit ago, and its witnesses have
// still not saved that withdrawal.
func (hm *healthMonitor) withdrawalOverdue(l *localService) bool {
	if l.withdrawnAt.IsZero() || hm.now.Sub(l.withdrawnAt) < hm.saveLimit() {
		return false
	}
	return hm.st.Settings.Pair(l.clone).Witnesses.Withdrawn
}

// probePending reports whether a probe has begun, and no save of the settings has succeeded since.
func (hm *healthMonitor) probePending(u *healthState) bool {
	return !u.probedAt.IsZero() && hm.disk.saves == u.saves
}

// probeOverdue reports whether a probe has been pending for saveLimit or longer.
func (hm *healthMonitor) probeOverdue(u *healthState) bool {
	return hm.probePending(u) && hm.expired(u.probedAt.Add(hm.saveLimit()))
}

// probeIfDue saves the unchanged settings every probeEvery, to find out whether the disk can be written.
func (hm *healthMonitor) probeIfDue(u *healthState) {
	if !hm.probePending(u) && hm.expired(u.probedAt.Add(probeEvery)) {
		u.probedAt, u.saves = hm.runTime(), hm.disk.saves
		hm.disk.write(inBackground)
	}
}

// send tells the group the health of a started instance, if that differs from what own, the replicated record of the
// instance, has. It also begins a probe if one is due.
func (hm *healthMonitor) send(l *localService, own *state.Record) {
	h := hm.healthOf(l)
	hm.probeIfDue(&l.health)
	if !h.Equal(own.Health) {
		hm.broadcast(state.HealthMsg{Service: l.clone, Health: h})
	}
}

// stallOutlastsPause reports whether a stall has lasted for longer than the cluster tolerates a pause of the storage
// (MaxPause) or of a node (the token timeout). A check first reports a stall when the disk has been silent for
// resource.StallLimit, so that part of the token timeout has already passed at stallFrom.
func (hm *healthMonitor) stallOutlastsPause(l *localService) bool {
	conf := hm.conf.current.Config
	return hm.expired(l.health.stallFrom.Add(max(conf.Storage.MaxPause, conf.Totem.Token-resource.StallLimit)))
}
