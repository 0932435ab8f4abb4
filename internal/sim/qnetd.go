package sim

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
)

// qnetdRound is how often the quorum device decides. Our choice.
const qnetdRound = time.Second

// qnetd is a model of corosync-qnetd and of its clients, after corosync-qdevice(8). It has none of their timeouts: a
// client loses its vote in the round in which it loses its connection.
type qnetd struct {
	w *world
	// holder is the ring that has the votes.
	holder cluster.RingID
	// clients has the connection of each node's corosync-qdevice to its engine.
	clients map[cluster.NodeID]cluster.Device
}

// start begins the rounds. It does nothing if q is nil.
func (q *qnetd) start() {
	if q != nil {
		q.clients = map[cluster.NodeID]cluster.Device{}
		q.round()
	}
}

func (q *qnetd) round() {
	q.w.sim.After(qnetdRound, q.round)
	q.holder = q.winner()
	for _, cast := range []bool{false, true} { // The old votes go first.
		for _, h := range q.w.hosts {
			ring, _ := q.w.sim.Ring(h.id)
			if !h.engineRuns() {
				continue
			}
			getsVotes := ring == q.holder && h.reachesArbiter()
			if cast == getsVotes {
				q.vote(h, ring, cast)
			}
		}
	}
}

// winner returns the ring that gets the votes, or the zero value.
func (q *qnetd) winner() (winner cluster.RingID) {
	w, best := q.w, 0
	for _, h := range w.hosts {
		ring, members := w.sim.Ring(h.id)
		tooSmall := w.cfg.Conf.Qdevice.Algorithm == config.QdeviceFFSplit && 2*len(members) < len(w.hosts)
		reaches := h.running() && h.reachesArbiter()
		if !reaches || tooSmall {
			continue
		}
		halfOrLess := w.partitioned && 2*len(members) <= len(w.hosts)
		if ring == q.holder && halfOrLess {
			return ring // Newcomers do not take the votes from a ring that has not changed.
		}
		rank := 2 * len(members)
		if slices.Contains(members, q.tieBreaker()) {
			rank++
		}
		if rank > best {
			winner, best = ring, rank
		}
	}
	return winner
}

func (q *qnetd) tieBreaker() cluster.NodeID {
	hosts, rule := q.w.hosts, q.w.cfg.Conf.Qdevice.TieBreaker
	if id, err := strconv.Atoi(rule); err == nil {
		return cluster.NodeID(id)
	}
	if rule == "highest" {
		return hosts[len(hosts)-1].id
	}
	return hosts[0].id
}

// vote polls the engine of a host. If that has restarted, it connects for the next round.
func (q *qnetd) vote(h *host, ring cluster.RingID, cast bool) {
	const name = "Qdevice"
	ctx := context.Background()
	if d := q.clients[h.id]; d != nil && d.PollDevice(ctx, name, cast, ring) == nil {
		return
	}
	if e, err := q.w.sim.Engine(h.id); err == nil && e.(cluster.Device).RegisterDevice(ctx, name) == nil {
		q.clients[h.id] = e.(cluster.Device)
	}
}
