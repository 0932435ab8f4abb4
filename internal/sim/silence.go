package sim

import (
	"time"

	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
)

// fenced watches corosync's heartbeats (knet), so that it can suspect a silent node before the token timeout. This
// file tells each simulated fenced of the members that it would no longer hear.

// missedHeartbeats is how long after a fault fenced finds a heartbeat overdue, at the earliest.
const missedHeartbeats = 2 * fenced.HeartbeatPoll

// seesHeartbeats reports whether the fence daemons of a run notice silence. In a Story, which is a short run with many
// random faults, they do not.
func (w *world) seesHeartbeats() bool { return w.cfg.Fencing && w.story == nil }

// noticeSilence is called when nodes may have stopped hearing each other. Single heartbeats are not simulated.
func (w *world) noticeSilence() {
	for _, h := range w.hosts {
		d := h.fenced
		if d == nil {
			continue
		}
		if w.seesHeartbeats() && w.cfg.Conf.FenceDaemon.Events {
			d.silences++
			d.reportSilenceIn(w.between(missedHeartbeats, missedHeartbeats+fenced.HeartbeatPoll))
		}
	}
}

// reportSilenceIn waits, and then tells fenced of the members of the ring that this node does not hear. It repeats
// that while there are any. Each call of noticeSilence begins a new series and raises d.silences, which ends the older
// ones.
func (d *fencedProcess) reportSilenceIn(wait time.Duration) {
	w, series := d.h.w, d.silences
	d.After(wait, func() {
		_, members := w.sim.Ring(d.h.id)
		silent := false
		for _, id := range members {
			if !w.sim.Hears(d.h.id, id) {
				silent = true
				d.Vote(fencing.Vote{Verb: fencing.VoteSilent, Node: id, SilentFor: missedHeartbeats})
			}
		}
		if silent && series == d.silences {
			d.reportSilenceIn(fenced.SilenceRepeat)
		}
	})
}
