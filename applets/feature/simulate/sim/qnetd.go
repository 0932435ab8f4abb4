package sim

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
)

// qnetdRound is how often the quorum device decides. Our choice.
const qnetdRound = time.Second

// qnetd simulates a quorum device on the network: the arbiter corosync-qnetd, and its client corosync-qdevice(8) on
// each node. A "ring" is a set of nodes that see each other, and the arbiter gives its votes to one ring. The model
// has no timeouts: a client loses its vote in the round in which it loses its connection.
type qnetd struct {
	w *world
	// holder is the ring that has the votes.
	holder cluster.RingID
	// clients has the connection of each node's corosync-qdevice to its engine.
	clients map[cluster.NodeID]cluster.Device
}

// start begins the rounds. q is nil in a cluster without a quorum device, and then it does nothing.
func (q *qnetd) start() {
	if q != nil {
		q.clients = map[cluster.NodeID]cluster.Device{}
		q.round()
	}
}

// round chooses the ring that gets the votes, tells each node, and schedules the next round.
func (q *qnetd) round() {
	q.w.sim.After(qnetdRound, q.round)
	q.holder = q.winner()
	// The first pass withdraws votes, and the second casts them, so that two rings never have them at once.
	for _, cast := range []bool{false, true} {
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

// winner returns the ring that gets the votes, or the zero value. That is the largest ring that reaches the arbiter.
// The algorithm ffsplit also demands at least half of the nodes.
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
			// In a split, a ring that has the votes keeps them against an equal one, whatever the tie-breaker says.
			// Its ID would be another if its members had changed.
			return ring
		}
		// The size counts double, so that the tie-breaker decides only between rings of the same size.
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

// tieBreaker returns the node that cluster.conf names by its ID, as "highest", or by default as the lowest. The hosts
// are sorted by ID.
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

// vote tells the engine of a host whether it has the device's votes. If there is no connection yet, or the engine has
// restarted, it registers the device instead, and the next round votes. A failure is retried then as well.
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
