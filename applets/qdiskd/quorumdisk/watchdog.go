package quorumdisk

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// watchdogState is what a node remembers of its watchdog. A lost disk must not reset the nodes that have quorum
// without it, so four things feed the watchdog:
//
//   - A heartbeat that reached the disk. With fence_qdisk, see heartbeatFeeds too.
//   - Without heartbeats, a proof that the nodes have quorum with their own votes. A
//     message of this node has come back through the ring, and the engine has counted
//     the votes after that. A silent engine or a broken ring gives no proof.
//   - Such a message alone while the storage pauses, if no node outside of the ring can take this one for reset.
//   - The daemon's own timer in maintenance mode (maintenance.go).
//
// With fence_qdisk, a message through the ring may also need the answers of other nodes (ack.go).
//
// A proof has these steps: the core emits Ping, gets it back as Echo, emits Count, and gets the result as Counted. A
// lease is the time for which a node may keep the disk's votes while the storage pauses. fence_qdisk (Config.Fencing)
// fences a node through the disk, and relies on that node's watchdog to reset it in time. All times here are readings
// of the monotonic clock.
type watchdogState struct {
	// fedAt is when the watchdog was last fed.
	fedAt time.Duration
	// proofAt is when the proof for that began. It only matters to fence_qdisk.
	proofAt time.Duration
	// pingedAt is when the last proof of quorum began.
	pingedAt time.Duration
	// warned is true if the log has announced the reset since the watchdog was last fed.
	warned bool
}

// ProofLimit is how long after its Ping a proof of quorum still feeds the watchdog. A node
// is therefore reset at most this much later than Watchdog after it last had quorum. Our choice:
// 5 s with the default times, which leaves room for a busy machine.
func (c Config) ProofLimit() time.Duration { return c.Watchdog / 3 }

// feed feeds the watchdog, by a proof that began at that time.
func (c *Core) feed(proofAt time.Duration) {
	c.watchdog.fedAt, c.watchdog.proofAt, c.watchdog.warned = c.now.Mono, proofAt, false
	c.emit(Alive{})
}

// FedLate reports whether the daemon has stalled between the decision to feed the watchdog (Alive) and the feeding
// itself, which was done by now. The reset may then come later than a fencer expects, so the node must reboot at
// once.
//
// With a timeout T, a fencer waits 3/2 T (config.QdiskFenceWait). The timeout itself and ProofLimit take 4/3 T of
// that. Half of the remaining T/6 is allowed for such a stall. It matters only while another node may rely on this
// watchdog (MustStayArmed), and only if Linux does not feed it when this process ends (WatchdogKeptOpen).
func (c *Core) FedLate(now Time) bool {
	return c.cfg.WatchdogKeptOpen && c.MustStayArmed() &&
		now.Mono > c.watchdog.proofAt+c.cfg.ProofLimit()+c.cfg.Watchdog/12
}

// nextPing returns when a proof is due: once a cycle, from the second heartbeat that is missing. It returns 0, which
// sets no timer, if there is no watchdog.
func (c *Core) nextPing() time.Duration {
	if c.cfg.Watchdog == 0 {
		return 0
	}
	good := c.io.lastGoodWriteAt
	if c.cfg.Fencing {
		// The node must then also renew its block for fence_qdisk. That counts once it is read back, a cycle later.
		good = min(good, c.fenceDisk.renewedAt+c.cfg.Interval)
	}
	return max(good+c.cfg.renewWindow(), c.watchdog.pingedAt+c.cfg.Interval)
}

// ping begins a proof if one is due, and warns when half of the watchdog's time is over.
func (c *Core) ping() {
	if c.cfg.Watchdog == 0 || c.now.Mono < c.nextPing() {
		return
	}
	c.watchdog.pingedAt = c.now.Mono
	if c.isExempt() {
		c.feed(c.now.Mono)
		return
	}
	c.emit(Ping{c.now.Mono})
	if left := c.watchdog.fedAt + c.cfg.Watchdog - c.now.Mono; left <= c.cfg.Watchdog/2 && !c.watchdog.warned {
		c.watchdog.warned = true
		c.logf(Critical, "This node has neither the quorum disk nor a proven quorum; "+
			"unless one returns, the watchdog resets it in %s",
			seconds(max(left, 0)))
	}
}

// proofIsTimely reports whether a proof that began at that time still counts.
func (c *Core) proofIsTimely(sent time.Duration) bool { return c.now.Mono-sent <= c.cfg.ProofLimit() }

// mayAwaitStorage reports whether this node may outlast a pause without a quorum of nodes. Only a node outside of the
// ring could fence it meanwhile. That one either waits for this node's lease, or must not rely on its watchdog.
func (c *Core) mayAwaitStorage() bool {
	if c.leaseHolds() {
		return true
	}
	mayBePause := c.cfg.MaxPause > 0 && c.io.silentFor(c.now.Mono) < c.cfg.leaseTime()
	return mayBePause && !c.hasAbsentWitness()
}

// handleEcho takes this node's Ping, which has come back through the ring. In a pause, that may be the whole proof.
// Otherwise the engine must still count the votes of the nodes.
func (c *Core) handleEcho(ev Echo) {
	switch {
	case !c.proofIsTimely(ev.Sent):
		return
	case c.mayAwaitStorage():
		c.feedWhenAcked(ev.Sent)
	default:
		c.emit(Count(ev))
	}
}

// NodeQuorum reports whether the members have quorum with their own votes.
func NodeQuorum(st cluster.Status) bool {
	votes := 0
	for _, n := range st.Nodes {
		if n.State == cluster.NodeMember {
			votes += n.Votes
		}
	}
	// The engine's total may include the disk, and its list of members may be older than its total.
	return st.Quorate && min(votes, st.Total) >= st.Needed
}

// handleCounted ends a proof.
func (c *Core) handleCounted(ev Counted) {
	if ev.Quorate && c.proofIsTimely(ev.Sent) {
		c.feedWhenAcked(ev.Sent)
	}
}

// feedByRing feeds the watchdog, by a proof through the ring that began at that time.
func (c *Core) feedByRing(sent time.Duration) {
	const text = "No heartbeat reaches the quorum disk, but the nodes have quorum without it: feeding the watchdog"
	if !c.mayAwaitStorage() {
		// faults.note logs a repeated text less and less often. After a warning of a reset, it is logged in any case.
		if again, due := c.faults.note(c.now.Mono, faultOfFeeding, text); due || c.watchdog.warned {
			c.logf(Warning, "%s%s", text, again)
		}
	}
	c.feed(sent)
}
