// This file has the settings, the inputs (events) and the outputs (actions) of Core, the state machine of qdiskd.
//
//   - In each cycle, a node reads all status blocks of the quorum disk, and writes a heartbeat into its own.
//   - One node is the master. It evicts silent nodes, and decides who may cast the disk's votes. A node bids to become
//     the master.
//   - The score of a node comes from its heuristics, which are the administrator's tests. With enough, it is fit.
//   - The engine, or cluster manager, is corosync. Its ring is the present membership. To the engine, the disk is a
//     quorum device.
//   - fence_qdisk fences a node through its fence block on the disk. It relies on that node's guarantee, which is the
//     promise that its watchdog is armed.
//   - The original is the qdiskd of the cluster suite 3.

package quorumdisk

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// Config holds the quorumd settings of cluster.conf (qdisk(5)), with defaults
// applied, and facts about the machine.
type Config struct {
	// Node is this node's id, 1 to MaxNodes.
	Node int
	// Interval is the length of a cycle.
	Interval time.Duration
	// TKO is how many cycles a node may be silent.
	TKO int
	// TKOUp is how many cycles a node must be heard before it counts.
	TKOUp int
	// UpgradeWait is how many cycles pass before a node may bid.
	UpgradeWait int
	// MasterWait is how many cycles a bid lasts at least.
	MasterWait int
	// MinScore is the score that a node needs; 0 means more than half.
	MinScore int
	// MasterWins gives the disk's votes to the master alone.
	MasterWins bool
	// Reboot reboots the node when its score has been too low for RebootDelay, while another node was fit.
	Reboot bool
	// RebootDelay is the token timeout. A master that clients cannot reach goes by it too.
	RebootDelay time.Duration
	// StopCman leaves the cluster when the daemon cannot work.
	StopCman bool
	// IOTimeout reboots the node when the disk is silent for TKO cycles.
	IOTimeout bool
	// Paranoid reboots the node when a cycle takes that long.
	Paranoid bool
	// AllowKill lets the master end the cluster manager of an evicted node.
	AllowKill bool
	// MaxErrorCycles is how many bad cycles in a row end the daemon; 0 for any.
	MaxErrorCycles int
	// VoteTimeout is how long the cluster counts the device's votes on a node
	// after that node's last word: quorum.device.timeout of corosync.conf(5).
	VoteTimeout time.Duration
	// SyncTimeout is how long the cluster holds a new membership for the word of
	// this daemon: quorum.device.sync_timeout.
	SyncTimeout time.Duration
	// Watchdog is the timeout of the node's watchdog, or 0 without one.
	Watchdog time.Duration
	// MaxPause is how long the storage may stop answering without consequences. It extends each limit on the disk.
	MaxPause time.Duration
	// NodeVotes has the votes of the nodes by id, and Quorum is how many are needed. Both are those of cluster.conf.
	NodeVotes [MaxNodes + 1]int
	Quorum    int
	// Votes are those of the disk.
	Votes int
	// Remote says that some node reaches the disk over a link between sites.
	Remote bool
	// Site holds the nodes of this node's site, if it has one.
	Site Mask
	// LastStanding says whether this node belonged to the working part of the cluster, as the previous daemon has
	// left that in its block.
	LastStanding Standing
	// Incarnation is written into each heartbeat, so that the other nodes notice a restart of this daemon.
	Incarnation uint64
	// Fencing says that the cluster uses fence_qdisk.
	Fencing bool
	// HardWatchdog says that the watchdog is armed, and resets the node even if its kernel hangs.
	HardWatchdog bool
	// WatchdogKeptOpen says that the device stays open when this process ends, so that Linux does not feed it then.
	WatchdogKeptOpen bool
	// Run identifies this daemon in the signals of fence_qdisk. It differs from that of all other daemons, whatever
	// the clocks do. With Fencing it is not 0.
	Run uint64
	// Boot differs after each boot of the machine. It is 0 if that is not known.
	Boot uint64
}

// Validate returns all faults of a configuration, joined.
func (c Config) Validate() error {
	var errs []error
	fault := func(bad bool, format string, args ...any) {
		if bad {
			errs = append(errs, fmt.Errorf(format, args...))
		}
	}
	fault(!hasSlot(c.Node), "node id %d: a quorum disk has slots for 1 to %d", c.Node, MaxNodes)
	fault(c.Interval <= 0, "interval %v: it must be more than 0", phrase.Duration(c.Interval))
	fault(c.TKO < 1, "tko %d: it must be 1 or more", c.TKO)
	tooSmall := c.TKOUp < 1 || c.UpgradeWait < 0 || c.MasterWait < 1
	fault(tooSmall, "tko_up %d, upgrade_wait %d, master_wait %d: too small", c.TKOUp, c.UpgradeWait, c.MasterWait)
	fault(c.VoteTimeout < c.evictionTimeout(), "the votes of the disk last %v, but a node is evicted after %v: "+
		"set quorum_dev_poll to more than interval x tko", phrase.Duration(c.VoteTimeout),
		phrase.Duration(c.evictionTimeout()))
	least := config.MinWatchdog(c.Interval, c.TKO)
	fault(c.Watchdog != 0 && c.Watchdog < least, "watchdog timeout %v: it must be at least %v",
		phrase.Duration(c.Watchdog), phrase.Duration(least))
	return errors.Join(errs...)
}

// evictionTimeout is how long a node may be silent before others may act on it.
func (c Config) evictionTimeout() time.Duration { return c.Interval * time.Duration(c.TKO) }

// renewWindow is for how long after its last good cycle a node may renew its vote:
// one cycle, and one more that is late. Whoever counts without the node must
// wait for this and for VoteTimeout. Our choice.
func (c Config) renewWindow() time.Duration { return 2 * c.Interval }

// Time is a moment: Mono only grows, by whatever clock measures intervals, and
// Wall is in Unix seconds and may do anything.
type Time struct {
	Mono time.Duration
	Wall int64
}

// Event is an input of a Core: one of the types below.
type Event interface{ qdiskEvent() }

// These are the events. Where an answer has the field Sent, that repeats the Sent of the action which it answers.
type (
	// Start comes first, and once.
	Start struct{}
	// Timer is the time that SetTimer asked for, or earlier.
	Timer struct{}
	// Read is the answer to ReadDisk.
	Read struct{ Blocks *Blocks }
	// Wrote is the answer to WriteBlock; answers come in order.
	Wrote struct {
		Node int
		Err  error
	}
	// Members is a new membership of the cluster. Nodes that have no slot are
	// left out.
	Members struct {
		Ring  cluster.RingID
		Nodes Mask
	}
	// Score is that of the heuristics; it is 1 of 1 until the first of these events.
	Score struct{ Score, Max int }
	// Registered is the answer to Register.
	Registered struct{}
	// Withdrawn says that the engine has taken a Poll without the votes, and that none with them was sent since.
	Withdrawn struct{}
	// Reload changes what can be changed while running.
	Reload struct{ Config Config }
	// Stop asks for an orderly shutdown.
	Stop struct{}
	// PeerHung is what another node says with Announce.
	PeerHung struct {
		Node int
		Call Call
	}
	// Eviction repeats an eviction notice of the node By through the ring. It is an action too. It names the victim's
	// daemon, because a broken ring may deliver it after that node has rebooted.
	Eviction struct {
		By, Node    int
		Incarnation uint64
	}
	// Maintenance says for how much longer maintenance mode lasts. Left is 0 or less if it is off.
	Maintenance struct{ Left time.Duration }
	// ProvenOff says that the fence devices have found a member of the ring with that sequence number off.
	ProvenOff struct {
		Node int
		Ring uint64
	}
	// Echo is the answer to Ping: the message has come back through the ring.
	Echo struct{ Sent time.Duration }
	// Counted is the answer to Count.
	Counted struct {
		Sent    time.Duration
		Quorate bool
	}
	// Fence asks to fence a node. The action Fenced answers it.
	Fence struct{ Node int }
	// Heard is a Signal, which is a message of fence_qdisk, that has arrived from a node.
	Heard struct {
		From int
		Signal
	}
	// Joined follows the Members event of a membership that has new nodes.
	Joined struct{ Nodes Mask }
	// FenceRead is the answer to ReadFence.
	FenceRead struct {
		Blocks *FenceBlocks
		Err    error
	}
	// FenceWrote is the answer to WriteFence.
	FenceWrote struct{ Err error }
	// QuorumReply is the answer to QueryQuorum.
	QuorumReply struct {
		Sent    time.Duration
		Ring    cluster.RingID
		Quorate bool
		// Needed is how many votes make a quorum.
		Needed int
	}
)

func (Start) qdiskEvent()       {}
func (Timer) qdiskEvent()       {}
func (Read) qdiskEvent()        {}
func (Wrote) qdiskEvent()       {}
func (Members) qdiskEvent()     {}
func (Score) qdiskEvent()       {}
func (Registered) qdiskEvent()  {}
func (Withdrawn) qdiskEvent()   {}
func (Reload) qdiskEvent()      {}
func (Stop) qdiskEvent()        {}
func (PeerHung) qdiskEvent()    {}
func (Eviction) qdiskEvent()    {}
func (Maintenance) qdiskEvent() {}
func (ProvenOff) qdiskEvent()   {}
func (Echo) qdiskEvent()        {}
func (Counted) qdiskEvent()     {}
func (Fence) qdiskEvent()       {}
func (Heard) qdiskEvent()       {}
func (Joined) qdiskEvent()      {}
func (FenceRead) qdiskEvent()   {}
func (FenceWrote) qdiskEvent()  {}
func (QuorumReply) qdiskEvent() {}

// Action is an output of a Core. Actions are carried out in order, stopping at the
// first failure.
type Action interface{ qdiskAction() }

// These are the actions. A name after a colon is that of the event which answers the action.
type (
	// ReadDisk asks for all status blocks: Read. It does not hold up other
	// actions; neither does WriteBlock.
	ReadDisk struct{}
	// WriteBlock writes the block of a node, after all that was asked before:
	// Wrote.
	WriteBlock struct {
		Node   int
		Status Status
	}
	// SetTimer replaces the one before.
	SetTimer struct{ At time.Duration }
	// Poll tells the cluster that the device is alive on this node and whether
	// it votes here. Nothing waits for it: see Withdrawn. If it fails because the
	// ring is another one, a Members event is under way; after any other
	// failure the daemon is no longer part of the cluster.
	Poll struct {
		Ring cluster.RingID
		Cast bool
	}
	// Register makes the device known to the cluster: Registered.
	Register struct{}
	// Unregister takes it away with its votes.
	Unregister struct{}
	// Kill makes the cluster manager of another node end. It may fail.
	Kill struct{ Node int }
	// Announce tells the other nodes that a call hangs.
	Announce struct{ Call Call }
	// Log is a line in the words of the original.
	Log struct {
		Level slog.Level
		Text  string
	}
	// Publish makes this node's state available to other programs, once a cycle.
	Publish struct{ Report Report }
	// Alive feeds the watchdog: the node's heartbeat is on the disk, or the nodes
	// have quorum without the disk.
	Alive struct{}
	// Ping sends a message through the ring to this node: Echo, which may never come.
	Ping struct{ Sent time.Duration }
	// Count asks the engine whether the nodes have quorum without the disk: Counted, which may never come.
	Count struct{ Sent time.Duration }
	// ReadFence asks for all fence blocks: FenceRead.
	ReadFence struct{}
	// WriteFence writes this node's fence block: FenceWrote.
	WriteFence struct{ Block FenceBlock }
	// QueryQuorum asks the engine for its ring and its quorum: QuorumReply, which may never come.
	QueryQuorum struct{ Sent time.Duration }
	// Fenced is the answer to Fence. Without an error, the node has gone down since it gave its guarantee.
	Fenced struct {
		Node int
		Err  error
	}
	// Reboot takes the machine down at once.
	Reboot struct{ Reason string }
	// LeaveCluster stops the cluster manager of this node.
	LeaveCluster struct{}
	// Exit is the last action of a Core. Code is the exit status.
	Exit struct {
		Code   int
		Reason string
	}
)

func (ReadDisk) qdiskAction()     {}
func (WriteBlock) qdiskAction()   {}
func (SetTimer) qdiskAction()     {}
func (Poll) qdiskAction()         {}
func (Register) qdiskAction()     {}
func (Unregister) qdiskAction()   {}
func (Eviction) qdiskAction()     {}
func (Kill) qdiskAction()         {}
func (Announce) qdiskAction()     {}
func (Log) qdiskAction()          {}
func (Publish) qdiskAction()      {}
func (Alive) qdiskAction()        {}
func (Ping) qdiskAction()         {}
func (Count) qdiskAction()        {}
func (Reboot) qdiskAction()       {}
func (LeaveCluster) qdiskAction() {}
func (Exit) qdiskAction()         {}
func (Signal) qdiskAction()       {}
func (ReadFence) qdiskAction()    {}
func (WriteFence) qdiskAction()   {}
func (QueryQuorum) qdiskAction()  {}
func (Fenced) qdiskAction()       {}

// These are the log levels, under the names that the original gives them.
const (
	Emergency = platform.LevelEmerg
	Alert     = platform.LevelAlert
	Critical  = platform.LevelCrit
	Error     = platform.LevelErr
	Warning   = platform.LevelWarning
	Notice    = platform.LevelNotice
	Info      = platform.LevelInfo
	Debug     = platform.LevelDebug
)

// Call is the kind of system call that hangs on the disk. Its values are those that the original sent.
type Call uint32

// These are the calls.
const (
	CallRead  Call = 1
	CallWrite Call = 2
	CallSeek  Call = 3
)

func (c Call) String() string {
	switch c {
	case CallRead:
		return "read"
	case CallWrite:
		return "write"
	case CallSeek:
		return "seek"
	}
	return fmt.Sprintf("call %d", uint32(c))
}

// Report is a node's state at the end of a cycle.
type Report struct {
	// Node is this node's id.
	Node int
	// Wall is the time of the report, in Unix seconds.
	Wall int64
	// Score is that of the heuristics.
	Score int
	// Max is the highest possible score.
	Max int
	// Needed is the score that the node needs.
	Needed int
	State  State
	// Initializing holds the other nodes that are starting.
	Initializing Mask
	// Visible holds this node, and the others that run and have not reported a silent disk.
	Visible Mask
	// Master is the master's id, or 0 if there is none.
	Master int
	// Quorate holds the nodes that the master allows to cast the disk's votes. It is 0 without a master.
	Quorate Mask
	// Cast is true if this node has the disk's votes.
	Cast bool
	// Erased is true if most blocks of the disk are not valid.
	Erased bool
	// Errors counts the failed cycles in a row.
	Errors      int
	Incarnation uint64
	// LastRead is how long before the report the last good read began.
	LastRead time.Duration
	// LastWrite is how long before the report the last good write began.
	LastWrite time.Duration
}

// Status returns the text of the status file of qdisk(5). ctime formats a time as ctime(3) does.
func (r Report) Status(ctime func(int64) string) string {
	set := func(m Mask) string {
		text := "{ "
		for _, id := range m.IDs() {
			text += fmt.Sprint(id, " ")
		}
		return text + "}"
	}
	text := fmt.Sprintf("Time Stamp: %s\nNode ID: %d\nScore: %d/%d (Minimum required = %d)\nCurrent state: %s\n"+
		"Initializing Set: %s\nVisible Set: %s\n",
		ctime(r.Wall), r.Node, r.Score, r.Max, r.Needed, r.State, set(r.Initializing), set(r.Visible))
	switch {
	case r.State == StateInitializing:
		return text + "\n" // it knows no master yet
	case r.Master == 0:
		text += "Master Node ID: (none)\n"
	default:
		text += fmt.Sprintf("Master Node ID: %d\nQuorate Set: %s\n", r.Master, set(r.Quorate))
	}
	return text + "\n"
}
