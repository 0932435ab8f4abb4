package quorumdisk

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// phase is where a Core is in its life.
type phase int

const (
	phaseNew phase = iota
	phaseInit
	phaseRegister
	phaseRun
	phaseLast // the last block is being written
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
//     vote back.
//   - When a node fell silent outside of the membership of a new master, nobody
//     there votes before that node's vote must have run out (VoteTimeout).
type Core struct {
	cfg   Config
	phase phase
	now   Time     // of this step
	out   []Action // of this step

	ring       cluster.RingID
	members    Mask
	haveRing   bool
	score, max int

	own      Status             // this node's block, as the next heartbeat has it
	wall     int64              // of the last heartbeat
	peers    [MaxNodes + 1]peer // by id; that of this node stays blank
	cycle    cycle
	calls    calls
	election election
	ballot   ballot
	faults   faults
	feeding  feeding

	initLeft int // cycles until this node takes part
	stopping bool
	exitLeft int // cycles that a master waits for its successor
	linger   int // cycles that it stays after its last block
}

// cycle is the one under way.
type cycle struct {
	began, next time.Duration
	idle        bool // waits for next
	told        bool // that a call hangs
	bad         bool // an error in it
	badInARow   int  // with those before
}

// New returns a core. The configuration must be valid.
func New(cfg Config) *Core {
	return &Core{
		cfg: cfg, score: 1, max: 1,
		own: Status{Updater: uint32(cfg.Node), Node: uint32(cfg.Node), Incarnation: cfg.Incarnation},
	}
}

// Step tells the core something and returns what to do.
func (c *Core) Step(now Time, ev Event) []Action {
	c.now, c.out = now, nil
	if c.phase == phaseEnd {
		return nil
	}
	switch ev := ev.(type) {
	case Start:
		c.start()
	case Timer:
		c.timer()
	case Read:
		c.read(ev.Blocks)
	case Wrote:
		c.wrote(ev)
	case Members:
		c.ring, c.members, c.haveRing = ev.Ring, ev.Nodes, true
		c.raiseHold()
		c.vote(newRing)
	case Score:
		c.score, c.max = ev.Score, ev.Max
	case Registered:
		c.registered()
	case Reload:
		c.reload(ev.Config)
	case Stop:
		c.stop()
	case PeerHung:
		c.peerHung(ev)
	case Echo:
		c.echo(ev)
	case Counted:
		c.counted(ev)
	}
	c.watch()
	return c.out
}

func (c *Core) do(a Action) { c.out = append(c.out, a) }

func (c *Core) logf(l slog.Level, format string, args ...any) {
	c.do(Log{l, fmt.Sprintf(format, args...)})
}

// start writes the first heartbeat.
func (c *Core) start() {
	if c.phase != phaseNew {
		return
	}
	c.logf(Info, "Quorum Daemon Initializing")
	c.phase, c.own.State, c.initLeft = phaseInit, StateInitializing, c.cfg.TKO
	c.calls.lastRead, c.calls.lastWrite, c.cycle.began = c.now.Mono, c.now.Mono, c.now.Mono
	c.feeding.fed = c.now.Mono
	c.heartbeat()
}

// registered lets this node take part, unless it was told to stop meanwhile.
func (c *Core) registered() {
	c.ballot.registered = true
	if c.phase == phaseLast {
		return
	}
	c.phase = phaseRun
	c.vote(newRing)
	c.begin()
}

func (c *Core) timer() {
	if c.unanswered() && c.now.Mono >= c.ballot.hold {
		c.vote(newRing)
	}
	if c.cycle.idle && c.now.Mono >= c.cycle.next {
		c.begin()
	}
}

// begin starts a cycle: read, decide, write.
func (c *Core) begin() {
	c.cycle = cycle{began: c.now.Mono, badInARow: c.cycle.badInARow}
	c.calls.reading, c.calls.readBegan = true, c.now.Mono
	c.do(ReadDisk{})
}

// read goes on with what is on the disk.
func (c *Core) read(all *Blocks) {
	if !c.calls.reading || all == nil {
		return
	}
	c.calls.reading = false
	if c.phase == phaseLast {
		c.heartbeat()
		return
	}
	if c.look(all) {
		return
	}
	if !c.cycle.bad {
		c.calls.lastRead = c.calls.readBegan
	}
	c.judge()
	if c.phase == phaseInit {
		c.initialize()
		return
	}
	if c.checkScore() {
		return
	}
	c.elect()
	if c.stopping && (c.own.State != StateExiting || c.exitLeft <= 0) {
		c.last()
		return
	}
	c.vote(beforeWrite)
	c.heartbeat()
}

// content reports whether the fault is in what was read.
func content(err error) bool {
	return errors.Is(err, ErrHeaderCRC) || errors.Is(err, ErrDataCRC) || errors.Is(err, ErrMagic)
}

// overruled looks at this node's block and reports whether this is the end.
func (c *Core) overruled(s Status) bool {
	if s.Updater == 0 || int(s.Updater) == c.cfg.Node {
		return false
	}
	if s.State == StateEvicted {
		c.logf(Emergency, "Evicted by node %d - REBOOTING", s.Updater)
		c.reboot(fmt.Sprintf("evicted by node %d", s.Updater))
		return true
	}
	// The original stopped itself with SIGSTOP, and was evicted for it.
	c.logf(Emergency, "Unhandled state: %d", s.State)
	c.end(exitFailed, fmt.Sprintf("node %d wrote state %d into this node's block", s.Updater, s.State))
	return true
}

// exitFailed is the exit status after a failure (qdiskd(8)).
const exitFailed = 255

// initialize is a cycle of the time before this node takes part.
func (c *Core) initialize() {
	if !c.cycle.bad {
		c.initLeft--
	}
	if c.initLeft > 0 {
		c.heartbeat()
		return
	}
	c.logf(Info, "Initial score %d/%d", c.score, c.max)
	c.logf(Info, "Initialization complete")
	if c.cfg.MinScore > c.max {
		c.logf(Warning, "Minimum score (%d) is impossible to achieve (heuristic total = %d)", c.cfg.MinScore, c.max)
	}
	if c.cfg.StopCman && c.score < c.needed() {
		c.logf(Critical, "Telling CMAN to leave the cluster; qdisk is not available")
		c.do(LeaveCluster{})
		c.end(exitFailed, "the score is too low at the start")
		return
	}
	c.own.State, c.phase = StateNone, phaseRegister
	c.do(Register{})
}

// heartbeat writes this node's block.
func (c *Core) heartbeat() {
	// The others look for a change, so there is one even if the clock stands
	// still or was set back.
	next := uint64(max(c.now.Wall, 0))
	if c.now.Wall == c.wall || next == c.own.Timestamp {
		next = c.own.Timestamp + 1
	}
	c.own.Timestamp, c.wall = next, c.now.Wall
	c.own.AverageWrite, c.own.LastWrite = c.calls.times()
	c.write(c.own)
}

func (c *Core) write(s Status) {
	c.calls.writes = append(c.calls.writes, pendingWrite{int(s.Node), c.now.Mono})
	c.do(WriteBlock{int(s.Node), s})
}

// wrote goes on after a write.
func (c *Core) wrote(ev Wrote) {
	if len(c.calls.writes) == 0 || c.calls.writes[0].node != ev.Node {
		return // not asked for
	}
	began := c.calls.writes[0].began
	c.calls.writes = c.calls.writes[1:]
	c.cycle.bad = c.cycle.bad || ev.Err != nil
	switch {
	case ev.Node != c.cfg.Node:
		if ev.Err != nil {
			c.fault(faultOfNotice, "Error writing the eviction notice of node %d: %v", ev.Node, ev.Err)
		}
		return
	case ev.Err != nil:
		c.fault(faultOfWrite, "Error writing to quorum disk: %v", ev.Err)
	default:
		c.calls.lastWrite = began
		c.calls.tookWrite(c.now.Mono - began)
		c.feed()
	}
	if c.phase == phaseLast && c.linger > 0 {
		c.linger--
		if ev.Err == nil {
			c.publish() // the slot is free
		}
		c.cycle.idle, c.cycle.next = true, c.cycle.began+c.cfg.Interval
		return
	}
	if c.phase == phaseLast {
		if len(c.calls.writes) == 0 && !c.calls.reading {
			c.end(0, "stopped")
		}
		return
	}
	c.vote(afterWrite)
	c.finish()
}

// finish ends a cycle.
func (c *Core) finish() {
	c.publish()
	took := c.now.Mono - c.cycle.began
	if c.cfg.Paranoid && c.phase == phaseRun && took > c.cfg.limit() {
		c.logf(Emergency, "Failed to complete a cycle within %s (%s) - REBOOTING", plural(c.cfg.limit()), micros(took))
		c.reboot("a cycle took too long")
		return
	}
	c.cycle.badInARow++
	if !c.cycle.bad {
		c.cycle.badInARow = 0
	}
	// With a watchdog, giving up would reset the node.
	if c.cfg.MaxErrorCycles > 0 && !c.cfg.IOTimeout && c.cfg.Watchdog == 0 &&
		c.cycle.badInARow >= c.cfg.MaxErrorCycles {
		c.logf(Alert, "Too many I/O errors; giving up.")
		c.end(0, "too many I/O errors")
		return
	}
	c.cycle.idle, c.cycle.next = true, c.cycle.began+c.cfg.Interval
	if took >= c.cfg.Interval {
		text := fmt.Sprintf("qdisk cycle took more than %s to complete", plural(c.cfg.Interval))
		if again, due := c.faults.due(c.now.Mono, faultOfCycle, text); due {
			c.logf(Warning, "%s (%s)%s", text, micros(took), again)
		}
		c.cycle.next = c.now.Mono + c.cfg.Interval
	}
}

func (c *Core) publish() {
	r := Report{
		Node: c.cfg.Node, Wall: c.now.Wall, Score: c.score, Max: c.max, Needed: c.needed(), State: c.own.State,
		Visible: MaskOf(c.cfg.Node),
		Cast:    c.ballot.cast, Errors: c.cycle.badInARow, Incarnation: c.cfg.Incarnation,
		LastRead: c.now.Mono - c.calls.lastRead, LastWrite: c.now.Mono - c.calls.lastWrite,
	}
	for id := range c.peers {
		p := &c.peers[id]
		if p.block.State == StateInitializing && p.changes > 0 {
			r.Initializing = r.Initializing.With(id)
		}
		if p.state >= StateRunning {
			r.Visible = r.Visible.With(id)
		}
	}
	switch {
	case c.own.State == StateMaster:
		r.Master, r.Quorate = c.cfg.Node, c.own.MasterMask
	case c.election.master != 0 && c.election.master != c.cfg.Node:
		r.Master, r.Quorate = c.election.master, c.peers[c.election.master].block.MasterMask
	}
	c.do(Publish{r})
}

// needed is the score that a node needs.
func (c *Core) needed() int {
	if c.cfg.MinScore > 0 {
		return c.cfg.MinScore
	}
	return c.max/2 + 1
}

// peerHung takes note of a node whose disk hangs: its silence is explained.
func (c *Core) peerHung(ev PeerHung) {
	if ev.Node < 1 || ev.Node > MaxNodes || ev.Node == c.cfg.Node {
		return
	}
	if again, due := c.faults.due(c.now.Mono, faultOfPeer+ev.Node, "a call hangs"); due {
		c.logf(Warning, "qdiskd on node %d reports hung %s()%s", ev.Node, ev.Call, again)
	}
	c.peers[ev.Node].misses = 0
}

// reload takes what can change (qdisk(5)).
func (c *Core) reload(n Config) {
	was := c.cfg
	c.cfg.StopCman, c.cfg.IOTimeout, c.cfg.Paranoid, c.cfg.AllowKill = n.StopCman, n.IOTimeout, n.Paranoid, n.AllowKill
	c.cfg.MaxErrorCycles = n.MaxErrorCycles
	c.cfg.Reboot = was.Reboot && n.Reboot // it can only be switched off
	c.cfg.VoteTimeout = max(was.VoteTimeout, n.VoteTimeout)
	if was.MasterWins && !n.MasterWins {
		c.logf(Warning, "Vote count changed! Disabling master-wins")
		c.cfg.MasterWins = false
	}
}

// stop is the end in order.
func (c *Core) stop() {
	switch {
	case c.stopping || c.phase == phaseLast:
	case c.phase == phaseNew:
		c.end(0, "stopped before the start")
	case c.phase != phaseRun:
		c.logf(Info, "Shutdown request received during initialization")
		c.last()
	case c.own.State == StateMaster &&
		(c.cfg.MasterWins || slices.ContainsFunc(c.peers[:], func(p peer) bool { return p.runs() })):
		// In a ring without a master the disk has no votes, and the others may lose quorum.
		c.stopping, c.own.State = true, StateExiting
		c.exitLeft = 2*c.cfg.TKO + c.cfg.UpgradeWait + c.cfg.MasterWait
	default:
		c.last()
	}
}

// last leaves: first the votes go, then the slot.
func (c *Core) last() {
	if c.ballot.registered {
		c.logf(Info, "Unregistering quorum device.")
		c.do(Unregister{})
		c.ballot.registered, c.ballot.cast = false, false
	}
	c.phase, c.cycle.idle, c.cycle.began = phaseLast, false, c.now.Mono
	c.own.State, c.own.MasterMask, c.own.Online = StateNone, 0, 0
	c.say(MessageNone)
	if !c.calls.reading { // otherwise read goes on with it
		c.heartbeat()
	}
}

// end is the end without a reboot.
func (c *Core) end(code int, reason string) {
	if c.ballot.registered {
		c.do(Unregister{})
	}
	c.do(Exit{code, reason})
	c.phase = phaseEnd
}

// reboot ends everything.
func (c *Core) reboot(reason string) {
	c.withdraw()
	c.do(Reboot{reason})
	c.phase = phaseEnd
}

// Voting reports whether the disk's votes were given to this node, and not yet
// taken back.
func (c *Core) Voting() bool { return c.ballot.cast }

// Evicted reports whether this node has declared another node dead, and that node
// has neither left cleanly nor returned.
func (c *Core) Evicted(id int) bool {
	return id >= 1 && id <= MaxNodes && (c.peers[id].state == StateEvicted || c.peers[id].evicted != 0)
}
