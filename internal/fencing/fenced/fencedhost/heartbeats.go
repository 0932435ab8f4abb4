//go:build linux

package fencedhost

import (
	"context"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/platform/corosync"
)

// readingCost bounds the work of a large cluster: each counter that is read adds this to the time between two polls,
// once the sum exceeds fenced.HeartbeatPoll. Ours.
const readingCost = 25 * time.Millisecond

// heartbeatPlan says whose heartbeats are counted, and how often.
type heartbeatPlan struct {
	peers []cluster.NodeID
	links int
	every time.Duration
}

// updateHeartbeats follows a change of the domain, of the voters or of the configuration.
func (h *daemonHost) updateHeartbeats(domain api.FenceDomain) {
	if h.heartbeats == nil {
		return
	}
	conf := h.d.Conf()
	plan := heartbeatPlan{links: len(corosyncconf.Ports(conf)), every: fenced.SlowHeartbeatPoll}
	if conf.FenceDaemon.Events && domain.Joined {
		isSelf := func(id cluster.NodeID) bool { return id == h.engine.Local().ID }
		plan.peers = slices.DeleteFunc(slices.Clone(domain.Members), isSelf)
	}
	if len(plan.peers) > 0 && !h.Core().HasVoter() {
		plan.every = fenced.HeartbeatPoll
	}
	plan.every = max(plan.every, time.Duration(len(plan.peers)*plan.links)*readingCost)
	h.heartbeats.loop.Post(func() { h.heartbeats.follow(plan) })
}

// watchHeartbeats reports members that miss knet's heartbeats, until the daemon ends. The embedded engine has none.
func (h *daemonHost) watchHeartbeats() {
	if !localnode.StackOf(h.d.Env).HasNetwork() {
		return
	}
	links := engine.NewLinks(corosync.Config{Limit: fenced.AskLimit})
	context.AfterFunc(h.ctx, links.Close)
	h.heartbeats = &heartbeatWatcher{h: h, loop: daemon.StartLoop(h.ctx, h.d.Env.Clock), links: links}
	h.updateHeartbeats(h.Core().Info())
}

// heartbeatWatcher has a loop of its own, because corosync may be slow to answer. It has to poll: corosync tells its
// trackers about the counters only every 1.5 s.
type heartbeatWatcher struct {
	h     *daemonHost
	loop  *daemon.Loop
	links engine.Links

	// These belong to the loop.
	plan heartbeatPlan
	// scheduled says that the timer for the next poll is set.
	scheduled bool
	peers     map[cluster.NodeID]*watchedPeer
	// visible is what the core was last told by fencing.Heartbeats.
	visible bool
}

// watchedPeer is a member whose heartbeats are counted.
type watchedPeer struct {
	fenced.SilenceDetector
	// reportedAt is when its present silence was last reported, or zero.
	reportedAt time.Time
}

// follow takes a plan for the next poll. A timer that is set stays, because the readings must come at regular times.
func (w *heartbeatWatcher) follow(plan heartbeatPlan) {
	w.plan = plan
	if w.scheduled || len(plan.peers) == 0 {
		return
	}
	w.scheduled = true
	w.loop.After(plan.every, func() {
		w.scheduled = false
		w.poll()
		w.follow(w.plan)
	})
}

// poll reads the counters of all peers once.
func (w *heartbeatWatcher) poll() {
	plan, before := w.plan, w.peers
	w.peers = make(map[cluster.NodeID]*watchedPeer, len(plan.peers))
	for _, id := range plan.peers {
		count, known := w.count(id, plan.links)
		if !known {
			continue
		}
		p := before[id]
		if p == nil {
			p = &watchedPeer{}
		}
		w.peers[id] = p
		w.report(id, p, time.Duration(p.Observe(count))*plan.every)
	}
	visible := len(w.peers) > 0
	if visible != w.visible {
		w.visible = visible
		w.h.d.Loop.Post(func() { w.h.Step(fencing.Heartbeats{Visible: visible}) })
	}
}

// count returns the heartbeats that a node has answered on all links. known is false if corosync tells of none.
func (w *heartbeatWatcher) count(id cluster.NodeID, links int) (sum uint64, known bool) {
	for link := range links {
		n, err := w.links.Heartbeats(w.h.ctx, id, link)
		sum += n
		known = known || err == nil
	}
	return sum, known
}

// report tells the daemon of a silence at once, and then every fenced.SilenceRepeat. silentFor is 0 without one.
func (w *heartbeatWatcher) report(id cluster.NodeID, p *watchedPeer, silentFor time.Duration) {
	now := w.h.Now()
	switch {
	case silentFor == 0:
		p.reportedAt = time.Time{}
	case now.Sub(p.reportedAt) >= fenced.SilenceRepeat:
		p.reportedAt = now
		w.h.d.Loop.Post(func() { w.h.Vote(fencing.Vote{Verb: fencing.VoteSilent, Node: id, SilentFor: silentFor}) })
	}
}
