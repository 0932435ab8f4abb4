package quorumdisk

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// phase says how far a Core is between its start and its end.
type phase int

const (
	phaseNew phase = iota
	phaseInit
	phaseRegister // the cycles go on, but the node takes no part until the engine knows the device
	phaseRun
	phaseLeaving // the last block is being written
	phaseEnd
)

// Core decides for one node: heartbeats, who is up, who is master, who is
// evicted, and whether the votes of the disk count here. It is qdiskd(8)
// without a disk, a clock or a cluster. Not safe for concurrent use.
//
// What makes two sides that both count the disk's votes impossible, beyond the
// original:
//
//   - A node renews its vote only after a good read and a good write of its
//     own, and takes it back when the disk was silent for TKO cycles, however
//     long a call hangs.
//   - It votes only in a membership that has the master whose mask names it,
//     and with every new membership it decides again.
//   - Before it accepts a bid of a node outside of its membership it takes its
//     vote back. Until the engine has confirmed that, its heartbeats repeat the
//     last block (see withdrawal). No heartbeat waits for the engine.
//   - When a node fell silent outside of the membership of a new master, nobody
//     there votes before that node's vote must have run out (VoteTimeout).
//
// Terms: the engine is corosync, and a ring is one membership of it. In each cycle, a node reads all blocks of the
// disk, and writes its own block with a new timestamp: its heartbeat. The nodes elect a master, whose side of a split
// gets the disk's votes. To evict a silent node, the master writes an eviction notice into that node's block. TKO is
// the number of cycles for which a node may be silent.
//
// A node that wants to be the master writes a "bid", which the others accept or refuse in their blocks. The master's
// "mask" lists the nodes that may cast the disk's votes. Core.vote takes the moment of the call: newRing answers the
// engine at once, beforeWrite can only take a vote back, and afterWrite may cast or renew it.
//
// The "score" is the sum of the heuristics that pass. A "pause" is a time of up to Config.MaxPause in which the
// storage answers no call, and a "lease" lets a node keep its votes meanwhile. fence_qdisk fences a node (the
// "victim") by the victim's own watchdog, and relies on its "guarantee" that the watchdog is armed. This file has the
// cycle.
type Core struct {
	cfg   Config
	phase phase
	// now is the time of the present step.
	now Time
	// out collects the actions of the present step.
	out []Action

	// ring identifies the last membership of the cluster. It is valid if haveRing is true.
	ring cluster.RingID
	// members holds the nodes of that membership that have a slot on the disk.
	members  Mask
	haveRing bool
	// score is that of the heuristics, of maxScore. Both are 1 without heuristics.
	score int
	// maxScore is the sum of the scores of all heuristics.
	maxScore int

	// own is this node's block, as the next heartbeat will write it.
	own Status
	// lastWall is the wall clock of the last heartbeat, in Unix seconds.
	lastWall int64
	// peers holds the other nodes by id. The entries of 0 and of this node stay zero.
	peers      [MaxNodes + 1]peer
	cycle      cycle
	io         diskIO
	election   election
	handover   handover
	reach      reachState
	ballot     ballot
	withdrawal withdrawal
	faults     faults
	watchdog   watchdogState
	pause      pauseState
	// maintenanceEnd is when maintenance mode ends, as far as this node knows.
	maintenanceEnd time.Duration

	// ringAt is when this node learned of its membership.
	ringAt    time.Duration
	guarantee guaranteeState
	fenceDisk fenceDisk
	acks      ackState
	// victims holds the other nodes by id, for fence_qdisk.
	victims [MaxNodes + 1]victim
	// nextProbeAt is the earliest time for the next SignalProbe.
	nextProbeAt time.Duration

	// noticeCyclesLeft counts down the cycles in which another eviction notice confirms the first one.
	noticeCyclesLeft int
	// initCyclesLeft counts down the good cycles until this node takes part.
	initCyclesLeft int
	// stopping is true while a master that was asked to stop waits for its successor.
	stopping bool
	// handoverCyclesLeft counts down that wait.
	handoverCyclesLeft int
	// lingerCyclesLeft counts down the cycles that a former master stays after it has released its slot.
	lingerCyclesLeft int
}

// cycle is one round of reading the disk, deciding and writing the heartbeat.
type cycle struct {
	startedAt time.Duration
	// nextAt is when the next cycle begins. It is valid while idle is true.
	nextAt time.Duration
	// idle is true when this cycle has ended.
	idle bool
	// hangReported is true once a call of this cycle was reported as hung.
	hangReported bool
	// failed is true if the disk returned an error in this cycle.
	failed bool
	// damaged counts the blocks that were read in this cycle, but are not valid.
	damaged int
	// failuresInARow counts the failed cycles since the last good one.
	failuresInARow int
}

// New returns a core. The configuration must be valid.
func New(cfg Config) *Core {
	return &Core{
		cfg: cfg, score: 1, maxScore: 1,
		own: Status{Updater: uint32(cfg.Node), Node: uint32(cfg.Node), Incarnation: cfg.Incarnation,
			Rank: cfg.firstRank()},
	}
}

// Step passes an event to the core, and returns the actions to carry out in order.
func (c *Core) Step(now Time, ev Event) []Action {
	c.now, c.out = now, nil
	if c.phase == phaseEnd {
		return nil
	}
	switch ev := ev.(type) {
	case Start:
		c.start()
	case Timer:
		c.handleTimer()
	case Read:
		c.handleRead(ev.Blocks)
	case Wrote:
		c.handleWrote(ev)
	case Members:
		c.ring, c.members, c.haveRing, c.ringAt = ev.Ring, ev.Nodes, true, now.Mono
		c.computeHold() // It delays the vote until the votes of nodes that fell silent have run out.
		c.checkLeaseMembers()
		c.vote(newRing)
		c.dropOffProofs()
		c.resetObservers() // The members must offer again to confirm the feedings of this node's watchdog.
		c.dropBorrowed()   // A guarantee that was learned through another member ends with the ring.
		c.announceWatchdog(SignalAsk)
	case Score:
		c.score, c.maxScore = ev.Score, ev.Max
	case Registered:
		c.handleRegistered()
	case Withdrawn:
		c.withdrawal.pending = false
	case Reload:
		c.reload(ev.Config)
	case Stop:
		if c.cfg.Fencing {
			c.release() // It takes the guarantee back first, and then the daemon stops.
		} else {
			c.stop()
		}
	case PeerHung, RollCall, Answered, Quorum, Weight, Network:
		c.handleElectionEvent(ev)
	case Eviction:
		c.handleEviction(ev)
	case Maintenance:
		c.handleMaintenance(ev)
	case Echo:
		c.handleEcho(ev)
	case Counted:
		c.handleCounted(ev)
	default:
		c.handleFenceEvent(ev)
	}
	c.advanceFencing()
	c.checkDiskTimeout()
	return c.out
}

// handleElectionEvent takes the events that tell which nodes take part in an election, and with which rank.
func (c *Core) handleElectionEvent(ev Event) {
	switch ev := ev.(type) {
	case PeerHung:
		c.peerHung(ev)
	case RollCall:
		c.handleRollCall()
	case Answered:
		c.handleAnswered(ev.Node)
	case Quorum:
		c.election.quorate = ev.Quorate
	case Weight:
		c.election.weight = ev.Weight
	case Network:
		c.handleNetwork(ev)
	}
}

// handleFenceEvent takes the events of fence_qdisk.
func (c *Core) handleFenceEvent(ev Event) {
	switch ev := ev.(type) {
	case Fence:
		c.beginFencing(ev.Node)
	case Heard:
		c.handleSignal(ev)
	case Joined:
		c.handleJoined(ev)
	case FenceRead:
		c.handleFenceRead(ev)
	case FenceWrote:
		c.handleFenceWrote(ev)
	case QuorumReply:
		c.handleQuorumReply(ev)
	case ProvenOff:
		c.handleProvenOff(ev)
	}
}

func (c *Core) emit(a Action) { c.out = append(c.out, a) }

func (c *Core) logf(l slog.Level, format string, args ...any) {
	c.emit(Log{l, fmt.Sprintf(format, args...)})
}

// start writes the first heartbeat.
func (c *Core) start() {
	if c.phase != phaseNew {
		return
	}
	c.logf(Info, "Quorum Daemon Initializing")
	c.phase, c.own.State, c.initCyclesLeft = phaseInit, StateInitializing, c.cfg.TKO
	c.io.lastGoodReadAt, c.io.lastGoodWriteAt, c.cycle.startedAt = c.now.Mono, c.now.Mono, c.now.Mono
	c.watchdog.fedAt, c.fenceDisk.renewedAt = c.now.Mono, c.now.Mono
	c.assumeLeases()
	c.heartbeat()
}

// handleRegistered lets this node take part, unless it was told to stop meanwhile.
func (c *Core) handleRegistered() {
	c.ballot.registered = true
	if c.phase == phaseLeaving {
		return
	}
	c.phase = phaseRun
	c.vote(newRing)
	if c.cycle.idle {
		c.beginCycle()
	}
}

func (c *Core) handleTimer() {
	c.resumeStop()
	if c.ringAwaitsVote() && c.now.Mono >= c.ballot.holdUntil {
		c.vote(newRing)
	}
	if c.cycle.idle && c.now.Mono >= c.cycle.nextAt {
		c.beginCycle()
	}
}

// beginCycle starts a cycle: read, decide, write.
func (c *Core) beginCycle() {
	c.cycle = cycle{startedAt: c.now.Mono, failuresInARow: c.cycle.failuresInARow}
	c.io.reading, c.io.readStartedAt = true, c.now.Mono
	c.readFenceBlocks()
	c.emit(ReadDisk{})
}

// handleRead decides on what is on the disk, and writes the heartbeat.
func (c *Core) handleRead(all *Blocks) {
	if !c.io.reading || all == nil {
		return
	}
	c.io.reading = false
	if c.phase == phaseLeaving {
		c.heartbeat()
		return
	}
	c.doubtAfterSilence() // It must see the silence before this read is recorded as a good one.
	if ended := c.observeBlocks(all); ended {
		return
	}
	if !c.cycle.failed {
		c.io.lastGoodReadAt = c.io.readStartedAt
	}
	c.observeHeartbeats()
	c.updatePeers()
	if !c.cycle.failed {
		c.updateRank()
	}
	c.callRoll()
	switch {
	case c.phase == phaseInit:
		c.initialize()
	case c.withdrawal.isOverdue(c.now.Mono, c.cfg.VoteTimeout):
		// The others may be waiting for the decision that this node holds back, such as its answer to a bid. When
		// its heartbeats stop, they go on without it.
		c.end(exitFailed, "the cluster manager has not confirmed within "+seconds(c.cfg.VoteTimeout)+
			" that the votes of the disk are withdrawn")
	case c.phase == phaseRegister, c.withdrawal.holding:
		c.heartbeat()
	default:
		c.decide()
	}
}

// decide runs a cycle of a node that takes part.
func (c *Core) decide() {
	if ended := c.checkScore(); ended {
		return
	}
	c.elect()
	handoverIsOver := c.own.State != StateExiting || c.handoverCyclesLeft <= 0
	if c.stopping && handoverIsOver {
		c.leaveDisk()
		return
	}
	c.vote(beforeWrite)
	c.heartbeat()
}

// isCorrupt reports whether a read succeeded, but gave a damaged block.
func isCorrupt(err error) bool {
	return errors.Is(err, ErrHeaderCRC) || errors.Is(err, ErrDataCRC) || errors.Is(err, ErrMagic)
}

// checkOwnBlock ends the daemon if another node has written into this node's block. It reports whether it did.
func (c *Core) checkOwnBlock(s Status) bool {
	// Updater is the node that has written the block, or 0 if none has.
	if s.Updater == 0 || int(s.Updater) == c.cfg.Node {
		c.noticeCyclesLeft = max(c.noticeCyclesLeft-1, 0)
		return false
	}
	mayBeOld := c.cfg.Remote && c.noticeCyclesLeft == 0
	if s.State == StateEvicted && mayBeOld {
		// The notice may be a write that has arrived late, or may come from a snapshot of the disk. The next
		// heartbeat overwrites it. A master that really evicts this node then writes the notice again.
		c.logf(Warning, "Found an eviction notice of node %d, which may be old; rebooting if it returns", s.Updater)
		// A second notice within twice the eviction timeout counts as real. This cycle does not count as a good one.
		c.noticeCyclesLeft, c.cycle.failed = 2*c.cfg.TKO, true
		return false
	}
	if s.State == StateEvicted {
		c.obeyEviction(int(s.Updater))
		return true
	}
	// The original stopped itself with SIGSTOP, and was evicted for it.
	c.logf(Emergency, "Unhandled state: %d", s.State)
	c.end(exitFailed, fmt.Sprintf("node %d wrote state %d into this node's block", s.Updater, s.State))
	return true
}

// handleEviction takes an eviction that has come through the ring. A node without its disk reads no notice. It would
// only lose its engine, which systemd starts again, and so it would return to the cluster as sick as it was.
func (c *Core) handleEviction(ev Eviction) {
	if ev.Node == c.cfg.Node && ev.Incarnation == c.cfg.Incarnation {
		c.obeyEviction(ev.By)
	}
}

func (c *Core) obeyEviction(by int) {
	c.logf(Emergency, "Evicted by node %d - REBOOTING", by)
	c.reboot(fmt.Sprintf("evicted by node %d", by))
}

// The exit statuses of the daemon (qdiskd(8)).
const (
	exitStopped = 0 // It was told to stop, or has given up as max_error_cycles asks.
	exitFailed  = 255
)

// initialize runs a cycle of the time before this node takes part.
func (c *Core) initialize() {
	if !c.cycle.failed {
		c.initCyclesLeft--
	}
	if c.initCyclesLeft > 0 {
		c.heartbeat()
		return
	}
	c.logf(Info, "Initial score %d/%d", c.score, c.maxScore)
	c.logf(Info, "Initialization complete")
	if c.cfg.MinScore > c.maxScore {
		c.logf(Warning, "Minimum score (%d) is impossible to achieve (heuristic total = %d)",
			c.cfg.MinScore, c.maxScore)
	}
	if c.cfg.StopCman && c.score < c.neededScore() {
		c.logf(Critical, "Telling CMAN to leave the cluster; qdisk is not available")
		c.emit(LeaveCluster{})
		c.end(exitFailed, "the score is too low at the start")
		return
	}
	// This cycle writes no heartbeat, because the engine's answer to Register begins the next cycle at once. If the
	// answer is late, the others see one missed heartbeat, which is normal. The heartbeats that follow say StateNone
	// until the answer comes, so the others neither evict this node nor wait for it in an election.
	c.own.State, c.phase = StateNone, phaseRegister
	c.cycle.idle, c.cycle.nextAt = true, c.cycle.startedAt+c.cfg.Interval
	c.emit(Register{})
}

// heartbeat writes this node's block.
func (c *Core) heartbeat() {
	// The others look for a change, so there is one even if the clock stands
	// still or was set back.
	next := uint64(max(c.now.Wall, 0))
	if c.now.Wall == c.lastWall || next == c.own.Timestamp {
		next = c.own.Timestamp + 1
	}
	c.own.Timestamp, c.lastWall = next, c.now.Wall
	c.own.AverageWrite, c.own.LastWrite = c.io.writeStats()
	c.offerLease()
	c.write(c.withdrawal.nextBlock(c.now.Mono, c.own))
}

func (c *Core) write(s Status) {
	c.io.writes = append(c.io.writes, pendingWrite{int(s.Node), c.now.Mono})
	c.emit(WriteBlock{int(s.Node), s})
}

// handleWrote takes the result of a write. That of the heartbeat ends the cycle.
func (c *Core) handleWrote(ev Wrote) {
	if len(c.io.writes) == 0 || c.io.writes[0].node != ev.Node {
		return // not asked for
	}
	began := c.io.writes[0].startedAt
	c.io.writes = c.io.writes[1:]
	c.cycle.failed = c.cycle.failed || ev.Err != nil
	switch {
	case ev.Node != c.cfg.Node:
		if ev.Err != nil {
			c.fault(faultOfNotice, "Error writing the eviction notice of node %d: %v", ev.Node, ev.Err)
		}
		return
	case ev.Err != nil:
		c.fault(faultOfWrite, "Error writing to quorum disk: %v", ev.Err)
	default:
		c.io.lastGoodWriteAt = began
		c.io.recordWriteTime(c.now.Mono - began)
		if c.heartbeatFeeds() {
			c.feed(c.fenceDisk.renewedAt)
		}
		c.renewFenceBlock()
	}
	if c.phase == phaseLeaving && c.lingerCyclesLeft > 0 { // A former master stays until all know its successor.
		c.lingerCyclesLeft--
		if ev.Err == nil {
			c.publish() // the slot is free
		}
		c.cycle.idle, c.cycle.nextAt = true, c.cycle.startedAt+c.cfg.Interval
		return
	}
	if c.phase == phaseLeaving {
		if len(c.io.writes) == 0 && !c.io.reading {
			c.end(exitStopped, "stopped")
		}
		return
	}
	c.vote(afterWrite)
	c.finishCycle()
}

// finishCycle ends a cycle.
func (c *Core) finishCycle() {
	c.publish()
	took := c.now.Mono - c.cycle.startedAt
	tooSlow := c.phase == phaseRun && took > c.cfg.silenceLimit()
	if c.cfg.Paranoid && tooSlow && !c.inMaintenance() {
		c.logf(Emergency, "Failed to complete a cycle within %s (%s) - REBOOTING",
			plural(c.cfg.silenceLimit()), micros(took))
		c.reboot("a cycle took too long")
		return
	}
	c.cycle.failuresInARow++
	if !c.cycle.failed {
		c.cycle.failuresInARow = 0
	}
	if c.hasTooManyErrors() {
		c.logf(Alert, "Too many I/O errors; giving up.")
		c.end(exitStopped, "too many I/O errors")
		return
	}
	c.cycle.idle, c.cycle.nextAt = true, c.cycle.startedAt+c.cfg.Interval
	if took >= c.cfg.Interval {
		text := fmt.Sprintf("qdisk cycle took more than %s to complete", plural(c.cfg.Interval))
		if again, due := c.faults.note(c.now.Mono, faultOfCycle, text); due {
			c.logf(Warning, "%s (%s)%s", text, micros(took), again)
		}
		c.cycle.nextAt = c.now.Mono + c.cfg.Interval
	}
}

// hasTooManyErrors reports whether the daemon gives up because of max_error_cycles. The cycles of the longest
// pause are allowed in addition. With IOTimeout, checkDiskTimeout reboots the node instead.
func (c *Core) hasTooManyErrors() bool {
	if c.cfg.MaxErrorCycles <= 0 || c.cfg.IOTimeout || c.inMaintenance() {
		return false
	}
	if c.cfg.Watchdog != 0 {
		return false // With a watchdog, giving up would reset the node.
	}
	return c.cycle.failuresInARow >= c.cfg.MaxErrorCycles+int(c.cfg.MaxPause/c.cfg.Interval)
}

// publish reports this node's state at the end of a cycle.
func (c *Core) publish() {
	r := Report{
		Node: c.cfg.Node, Wall: c.now.Wall, Score: c.score, Max: c.maxScore, Needed: c.neededScore(),
		State: c.own.State, Erased: c.cycle.damaged > MaxNodes/2,
		Visible: MaskOf(c.cfg.Node),
		Cast:    c.ballot.cast, Errors: c.cycle.failuresInARow, Incarnation: c.cfg.Incarnation,
		LastRead: c.now.Mono - c.io.lastGoodReadAt, LastWrite: c.now.Mono - c.io.lastGoodWriteAt,
	}
	if c.withdrawal.holding {
		r.State = c.withdrawal.written.State // The disk still shows this older state, and the others go by it.
	}
	for id := range c.peers {
		p := &c.peers[id]
		if p.block.State == StateInitializing && p.heartbeatChanges > 0 {
			r.Initializing = r.Initializing.With(id)
		}
		if p.state >= StateRunning && !p.paused { // One without its disk could not take over, so status must know.
			r.Visible = r.Visible.With(id)
		}
	}
	switch {
	case c.own.State == StateMaster:
		r.Master, r.Quorate = c.cfg.Node, c.own.MasterMask
	case c.election.master != 0 && c.election.master != c.cfg.Node:
		r.Master, r.Quorate = c.election.master, c.peers[c.election.master].block.MasterMask
	}
	c.emit(Publish{r})
}

// neededScore returns the score that a node needs.
func (c *Core) neededScore() int {
	if c.cfg.MinScore > 0 {
		return c.cfg.MinScore
	}
	return c.maxScore/2 + 1
}

// peerHung notes that the disk of another node hangs. Its silence is explained, so its misses start again from 0.
func (c *Core) peerHung(ev PeerHung) {
	if !hasSlot(ev.Node) || ev.Node == c.cfg.Node {
		return
	}
	if again, due := c.faults.note(c.now.Mono, faultOfPeer+ev.Node, "a call hangs"); due {
		c.logf(Warning, "qdiskd on node %d reports hung %s()%s", ev.Node, ev.Call, again)
	}
	c.peers[ev.Node].misses, c.peers[ev.Node].paused = 0, c.cfg.MaxPause > 0
	c.handleAnswered(ev.Node)
}

// reload takes over the settings that can change while the daemon runs (qdisk(5)).
func (c *Core) reload(n Config) {
	was := c.cfg
	c.cfg.StopCman, c.cfg.IOTimeout, c.cfg.Paranoid, c.cfg.AllowKill = n.StopCman, n.IOTimeout, n.Paranoid, n.AllowKill
	c.cfg.MaxErrorCycles, c.cfg.RebootDelay = n.MaxErrorCycles, n.RebootDelay
	c.cfg.MaxPause, c.cfg.NodeVotes, c.cfg.Quorum = n.MaxPause, n.NodeVotes, n.Quorum
	c.cfg.Remote, c.cfg.Site, c.cfg.Votes = n.Remote, n.Site, n.Votes
	c.cfg.Reboot = was.Reboot && n.Reboot // it can only be switched off
	c.cfg.VoteTimeout = max(was.VoteTimeout, n.VoteTimeout)
	if was.MasterWins && !n.MasterWins {
		c.logf(Warning, "Vote count changed! Disabling master-wins")
		c.cfg.MasterWins = false
	}
}

// stop begins an orderly end. A master first waits for its successor.
func (c *Core) stop() {
	if c.stopping || c.phase == phaseLeaving {
		return
	}
	if c.postponeStop() {
		return
	}
	mayHaveSuccessor := c.cfg.MasterWins || c.anyPeerIsRunning()
	switch {
	case c.phase == phaseNew:
		c.end(exitStopped, "stopped before the start")
	case c.phase != phaseRun:
		c.logf(Info, "Shutdown request received during initialization")
		c.leaveDisk()
	case c.own.State == StateMaster && mayHaveSuccessor:
		// In a ring without a master the disk has no votes, and the others may lose quorum.
		c.stopping, c.own.State = true, StateExiting
		c.handoverCyclesLeft = c.cfg.handoverCycles()
	default:
		c.leaveDisk()
	}
}

// leaveDisk takes back the votes, and then releases this node's slot on the disk.
func (c *Core) leaveDisk() {
	if c.ballot.registered {
		c.logf(Info, "Unregistering quorum device.")
		c.emit(Unregister{})
		c.ballot.registered, c.ballot.cast, c.withdrawal.pending = false, false, false
	}
	c.phase, c.cycle.idle, c.cycle.startedAt = phaseLeaving, false, c.now.Mono
	c.own.State, c.own.MasterMask, c.own.Online = StateNone, 0, 0
	c.setMessage(MessageNone)
	if !c.io.reading { // otherwise handleRead writes it
		c.heartbeat()
	}
}

// end ends the daemon without a reboot.
func (c *Core) end(code int, reason string) {
	if c.ballot.registered {
		c.emit(Unregister{})
	}
	c.emit(Exit{code, reason})
	c.phase = phaseEnd
}

// reboot takes back the vote and takes the machine down.
func (c *Core) reboot(reason string) {
	c.withdraw()
	c.emit(Reboot{reason})
	c.phase = phaseEnd
}

// Voting reports whether the disk's votes were given to this node, and not yet
// taken back.
func (c *Core) Voting() bool { return c.ballot.cast }

// Unreachable reports whether the disk has been silent for so long that the others count without this node.
func (c *Core) Unreachable() bool { return c.io.silentFor(c.now.Mono) >= c.cfg.evictionTimeout() }

// Evicted reports whether this node has declared another node dead, and that node
// has neither left cleanly nor returned.
func (c *Core) Evicted(id int) bool {
	if !hasSlot(id) {
		return false
	}
	return c.peers[id].state == StateEvicted || c.peers[id].evictedIncarnation != 0
}
