package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// fenced watches corosync's heartbeats (knet), so that it can suspect a silent node before the token timeout. This
// file tells each simulated fenced of the members that it would no longer hear.

const (
	// heartbeat is the time between two simulated reports of a silence.
	heartbeat = corosyncconf.PingTick
	// missedHeartbeats is how long after a fault the first one comes, at the earliest. On average it then comes about
	// as late as that of fenced.SilenceDetector.
	missedHeartbeats = 2 * heartbeat
)

// seesHeartbeats reports whether the fence daemons of a run notice silence. In a Story with many random faults, they
// do not.
func (w *world) seesHeartbeats() bool {
	return w.cfg.Fencing && (w.story == nil || w.story.Contest != NoContest)
}

// noticeSilence is called when nodes may have stopped hearing each other. Single heartbeats are not simulated.
func (w *world) noticeSilence() {
	for _, h := range w.hosts {
		d := h.fenced
		if d == nil {
			continue
		}
		if w.seesHeartbeats() && w.cfg.Conf.FenceDaemon.Events {
			d.silences++
			d.reportSilenceIn(w.between(missedHeartbeats, missedHeartbeats+heartbeat))
		}
	}
}

// reportSilenceIn waits, and then tells fenced of the members of the ring that this node does not hear. It repeats
// that while there are any. Each call of noticeSilence begins a new series and raises d.silences, which ends the older
// ones.
func (d *fencedProcess) reportSilenceIn(wait time.Duration) {
	w, series := d.h.w, d.silences
	d.After(wait, func() {
		if series != d.silences {
			return
		}
		_, members := w.sim.Ring(d.h.id)
		before := d.silentFor
		d.silentFor = map[cluster.NodeID]time.Duration{}
		for _, id := range members {
			if !w.sim.Hears(d.h.id, id) {
				// As in fenced, polls are counted, so that a pause of this node is no silence of the other.
				d.silentFor[id] = max(before[id]+heartbeat, missedHeartbeats)
				d.Vote(fencing.Vote{
					Verb: fencing.VoteSilent, Node: id, SilentFor: d.silentFor[id], Interval: heartbeat,
				})
			}
		}
		if len(d.silentFor) > 0 {
			d.reportSilenceIn(heartbeat)
		}
	})
}

// witnessVotes returns the votes of the members that this node reaches, and that miss a node too.
func (d *fencedProcess) witnessVotes(q fenced.Witnesses) (votes uint32) {
	w := d.h.w
	misses := func(n api.FenceNode) bool { return n.ID == q.Node && n.Ring == q.Ring && n.Silent }
	for _, id := range q.Of {
		other := w.host(id).fenced
		if other.running() && w.sim.Hears(d.h.id, id) && slices.ContainsFunc(other.Core().Nodes(), misses) {
			votes += uint32(w.cfg.Conf.NodeByID(int(id)).Votes)
		}
	}
	return votes
}
