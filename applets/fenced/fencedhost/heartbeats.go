//go:build linux

// This file notices a silent node sooner than corosync does. knet, corosync's transport, sends heartbeats on each link
// and counts the answers. A watcher polls those counters, and tells fenced's core about a member whose count stands
// still. A voter is another source of such reports, such as a hypervisor that announces the end of a guest.

package fencedhost

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/corosync"
)

// readingCost bounds the work in a large cluster: the time between two polls is at least this much for each counter
// that is read. Our choice.
const readingCost = 25 * time.Millisecond

// heartbeatPlan says whose heartbeats are counted, and how often.
type heartbeatPlan struct {
	peers []cluster.NodeID
	links int
	// pace lacks the Interval, which the running corosync tells.
	pace fenced.HeartbeatPace
}

// updateHeartbeats gives the watcher a new plan after a change of the fence domain, of the voters or of the
// configuration. It runs in the daemon's loop.
func (h *daemonHost) updateHeartbeats(domain api.FenceDomain) {
	if h.heartbeats == nil {
		return // The daemon is still starting, or its engine has no heartbeats.
	}
	conf := h.d.Conf()
	plan := heartbeatPlan{links: len(corosyncconf.Ports(conf))}
	if conf.FenceDaemon.Events && domain.Joined {
		isSelf := func(id cluster.NodeID) bool { return id == h.engine.Local().ID }
		plan.peers = slices.DeleteFunc(slices.Clone(domain.Members), isSelf)
	}
	least := time.Duration(len(plan.peers)*plan.links) * readingCost
	plan.pace = fenced.HeartbeatPace{Poll: max(fenced.HeartbeatPoll, least), Rest: least}
	// With a voter, silence is only the fallback for a lost report, so the slow rate is enough.
	if h.Core().HasVoter() {
		plan.pace.Rest = max(fenced.SlowHeartbeatPoll, least)
	}
	h.heartbeats.loop.Post(func() { h.heartbeats.follow(plan) })
}

// watchHeartbeats reports members that miss knet's heartbeats, until the daemon ends. The embedded engine has none.
func (h *daemonHost) watchHeartbeats() {
	if !localnode.StackOf(h.d.Env).HasNetwork() {
		return
	}
	links := engine.NewLinks(corosync.Config{Limit: fenced.AskLimit})
	settings := engine.NewConfigCache(corosync.Config{Limit: fenced.AskLimit})
	context.AfterFunc(h.ctx, func() { links.Close(); settings.Close() })
	h.heartbeats = &heartbeatWatcher{
		h: h, loop: daemon.StartLoop(h.ctx, h.d.Env.Clock), links: links, settings: settings,
		watched: map[cluster.NodeID]bool{},
	}
	h.updateHeartbeats(h.Core().Info())
}

// heartbeatWatcher has a loop of its own, because corosync may be slow to answer. It has to poll: corosync tells its
// trackers about the counters only every 1.5 s.
type heartbeatWatcher struct {
	h        *daemonHost
	loop     *daemon.Loop
	links    engine.Links
	settings *engine.ConfigCache

	// These belong to the loop.
	plan heartbeatPlan
	// interval is the time between two heartbeats, or 0 if that is not known. It comes from the running corosync,
	// because corosync.conf need not be ours, and an update takes effect only when corosync reads it.
	interval time.Duration
	// watched has the peers whose next reading is scheduled. It is true for those whose last one has worked.
	watched map[cluster.NodeID]bool
	// visible says that the counters of at least one peer could be read. The core is told of each change.
	visible bool
}

// follow takes a plan for the next readings. A timer that is set stays, because it is in step with the heartbeats.
func (w *heartbeatWatcher) follow(plan heartbeatPlan) {
	w.plan = plan
	for _, id := range plan.peers {
		if _, scheduled := w.watched[id]; !scheduled {
			w.poll(id, &fenced.SilenceDetector{})
		}
	}
}

// poll reads the counters of a peer, and goes on doing so while the plan has it.
func (w *heartbeatWatcher) poll(id cluster.NodeID, detector *fenced.SilenceDetector) {
	defer w.tellVisible()
	if !slices.Contains(w.plan.peers, id) {
		delete(w.watched, id)
		return
	}
	_, running, err := w.settings.Read(w.h.ctx)
	if err == nil {
		w.interval = running.PingInterval()
	}
	count, known := w.count(id, w.plan.links)
	w.watched[id] = known && w.interval > 0
	if !w.watched[id] {
		w.loop.After(fenced.SlowHeartbeatPoll, func() { w.poll(id, &fenced.SilenceDetector{}) })
		return
	}
	pace := w.plan.pace
	pace.Interval = w.interval
	silence, pause := detector.Observe(count, pace)
	if silence > 0 {
		// Each poll reports it again: the core switches a node off only on a report that has just come.
		vote := fencing.Vote{Verb: fencing.VoteSilent, Node: id, SilentFor: silence, Interval: w.interval}
		w.h.d.Loop.Post(func() { w.h.finder.noteSilence(id, silence); w.h.Vote(vote) })
	}
	w.loop.After(pause, func() { w.poll(id, detector) })
}

// tellVisible tells the core when the heartbeats become visible or invisible.
func (w *heartbeatWatcher) tellVisible() {
	visible := slices.Contains(slices.Collect(maps.Values(w.watched)), true)
	if visible != w.visible {
		w.visible = visible
		w.h.d.Loop.Post(func() { w.h.Step(fencing.Heartbeats{Visible: visible}) })
	}
}

// count returns the heartbeats that a node has answered on all links. A link whose counter cannot be read adds
// nothing. known is false if no counter can be read, as with a transport other than knet.
func (w *heartbeatWatcher) count(id cluster.NodeID, links int) (sum uint64, known bool) {
	for link := range links {
		n, err := w.links.Heartbeats(w.h.ctx, id, link)
		sum += n
		known = known || err == nil
	}
	return sum, known
}
