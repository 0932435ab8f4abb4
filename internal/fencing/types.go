package fencing

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Group is the group that all fence daemons of a cluster are in. Being in it is
// not being in the fence domain: that is what Join asks for.
const Group = "haobox:fenced"

// Forever as a delay means that it never ends by time (-1 in cluster.conf).
const Forever time.Duration = -1

// Config is what the core has to know of cluster.conf. See ConfigOf.
type Config struct {
	// Nodes are all nodes of the configuration, sorted by ID.
	Nodes []Node
	// TwoNode says that one vote is enough in a cluster of two nodes, so that
	// both sides of a split are quorate.
	TwoNode bool
	// PostJoinDelay and PostFailDelay are the delays before fencing, or Forever.
	PostJoinDelay, PostFailDelay time.Duration
	// CleanStart: no startup fencing. SkipUndefined: none of nodes without a
	// method.
	CleanStart, SkipUndefined bool
	// OverrideTime is the pause after a failed attempt, in which a person may
	// answer; the pauses then double up to RetryMax. 0 means 3 s and 30 s.
	OverrideTime, RetryMax time.Duration
	// CheckDelay is how long fencing waits for a running fence_check.
	CheckDelay time.Duration
	// Race decides who shoots first if the cluster splits into two quorate
	// halves, and RaceDelay how much later the other may: see the package
	// comment. A RaceDelay of 0 is computed from Token and OffTime.
	Race      Race
	RaceDelay time.Duration
	// Token is the longest time that the halves of a split notice it one after
	// the other; 0 means 10 s, cman's default. OffTime is the time from the
	// decision to fence to the moment the victim is off; 0 means 5 s.
	Token, OffTime time.Duration
	// PauseLimit is the shortest pause of this node after which quorum may be lost
	// although nothing that the node did or heard says so; 0 means Token, which
	// is right where only the others can take it away.
	PauseLimit time.Duration
	// Unfence says that this node has unfence devices, to be run before it
	// joins.
	Unfence bool
	// Events lets voters speed up a failover.
	Events bool
	// Prove lets the daemon prove fencing by itself.
	Prove bool
}

// Node is a node of the configuration.
type Node struct {
	ID   cluster.NodeID
	Name string
	// Delay is added before this node is fenced: it favours the node.
	Delay time.Duration
	// HasMethods says that there is a method to fence it.
	HasMethods bool
	// Fingerprint is its SumOf.
	Fingerprint uint64
	// Votes are what it counts toward quorum.
	Votes int
}

// Race is a policy for fence races.
type Race uint8

// The policies, by the words of fence_daemon/@fence_race.
const (
	RaceNone     Race = iota // both halves shoot at once
	RaceServices             // the half that runs the heavier services shoots first
	RaceLowest               // the half with the lowest node id
	RaceQdisk                // the half with the master of the quorum disk
)

var raceWords = [...]string{"none", "services", "lowest", "qdisk"}

// String returns the word of cluster.conf.
func (r Race) String() string {
	if int(r) < len(raceWords) {
		return raceWords[r]
	}
	return "race " + strconv.Itoa(int(r))
}

// ParseRace returns the policy of a word.
func ParseRace(word string) (Race, bool) {
	for i, w := range raceWords {
		if w == word {
			return Race(i), true
		}
	}
	return RaceNone, false
}

// Entry is one device of an attempt.
type Entry struct {
	// Method and Device count from 0, as in log lines "dev M.D".
	Method, Device int
	// Agent is "" where no agent was found.
	Agent      string
	Code       api.FenceCode
	Start, End time.Time
	// Detail is one line more of what went wrong, or "". Nothing secret.
	Detail string
}

// Line is the log line of a device: "CNODE1 dev 0.0 agent fence_zvmip result:
// success".
func (e Entry) Line(name string) string {
	agent := e.Agent
	if agent == "" {
		agent = "none"
	}
	return name + " dev " + strconv.Itoa(e.Method) + "." + strconv.Itoa(e.Device) + " agent " + agent + " result: " +
		e.Code.String()
}

// Result is how an attempt to fence a node ended: OK means that the node is
// known to be off.
type Result struct {
	OK      bool
	Entries []Entry
	// Linked says of a Look that the network reaches corosync on the node, and yet
	// it does not become a member.
	Linked bool
}

// HistorySize is how many operations are remembered.
const HistorySize = 1000

// Inputs are the events of this name that the core needs now: see Core.Feeds.
type Inputs struct{ Weight, QuorumDisk, Check bool }

// Event is what happens to the core.
type Event interface{ event() }

type (
	// Tick is the passing of time: see Core.Next.
	Tick struct{}
	// Cluster is an event of the engine: of the group Group, and of the watch.
	// The order between the two does not matter.
	Cluster struct{ cluster.Event }
	// Join asks to join the fence domain (fence_tool join).
	Join struct{}
	// Leave asks to leave it (fence_tool leave). Whether file systems or
	// services are in use is for the shell to find out before.
	Leave struct {
		// Busy says that services may still run on this node. The others then call
		// it unknown instead of left.
		Busy bool
	}
	// PreviousDomain tells a new daemon what Domain said last on this node, in this life of
	// the engine. It comes before Join.
	PreviousDomain struct{ Nodes []cluster.NodeID }
	// FenceEnded answers Fence.
	FenceEnded struct {
		Run    int
		Result Result
	}
	// Unfenced answers Unfence. No devices is OK.
	Unfenced struct{ Result Result }
	// Ack says that a person vouches for a victim being off
	// (fence_ack_manual). The name is compared without case.
	Ack struct{ Name string }
	// ExternalFence says that a node was fenced by somebody else (fence_node). Ring
	// is the Ring of the node's NodeView from before that began, on this node: it
	// tells which life of the node ended.
	ExternalFence struct {
		Node cluster.NodeID
		Ring uint64
	}
	// Weight is the weight of the services that run on this node.
	Weight struct{ Weight uint32 }
	// QuorumDisk is the node that this node sees as the master of the quorum
	// disk; 0 for none.
	QuorumDisk struct{ Master cluster.NodeID }
	// Disarm begins no attempt to fence anybody until then; the zero time ends
	// that. By says who wants it, and why. See Core.MayDisarm.
	Disarm struct {
		Until time.Time
		By    string
	}
	// CheckRunning says that a fence_check is running as a process; 0 that none is.
	CheckRunning struct{ PID int }
	// Reconfigured is a new configuration.
	Reconfigured struct{ Config Config }
)

func (Tick) event()           {}
func (Cluster) event()        {}
func (Join) event()           {}
func (PreviousDomain) event() {}
func (Leave) event()          {}
func (FenceEnded) event()     {}
func (Unfenced) event()       {}
func (Ack) event()            {}
func (ExternalFence) event()  {}
func (Weight) event()         {}
func (QuorumDisk) event()     {}
func (Disarm) event()         {}
func (CheckRunning) event()   {}
func (Reconfigured) event()   {}

// Action is what the shell does.
type Action interface{ action() }

type (
	// Send sends a message to Group.
	Send struct{ Payload []byte }
	// Fence begins an attempt to fence a node. It is answered by Ended with the
	// same Run. Several may run at once, one for each victim.
	Fence struct {
		Run  int
		Node cluster.NodeID
		Name string
		// Attempt counts from 1.
		Attempt int
		// StatusOnly only finds out whether the node is off, and changes nothing.
		StatusOnly bool
		// Early says that the node is still a member. It is not switched on again.
		Early bool
		// SwitchOn, with Early, switches the node on that an early attempt left off.
		SwitchOn bool
	}
	// Cancel ends an attempt: its agents are killed and its result does not
	// count.
	Cancel struct{ Run int }
	// Unfence runs this node's unfence devices; answered by Unfenced.
	Unfence struct{}
	// Kill asks the engine to end a node's engine (cluster.Admin.Kill). It is
	// not fencing.
	Kill struct {
		Node   cluster.NodeID
		Reason string
	}
	// Override says whether the FIFO of fence_ack_manual is to be there; what
	// is written to it comes as Ack.
	Override struct{ Open bool }
	// StopCheck ends a fence_check that held fencing up for too long.
	StopCheck struct{ PID int }
	// Log is a line for the log file; Level is that of the original.
	Log struct {
		Level slog.Level
		Text  string
	}
	// Exit ends the daemon: the engine is lost (Err says why), the group was left
	// (nil), or the others speak another version.
	Exit struct{ Err error }
)

func (Send) action()      {}
func (Fence) action()     {}
func (Cancel) action()    {}
func (Unfence) action()   {}
func (Kill) action()      {}
func (Override) action()  {}
func (StopCheck) action() {}
func (Log) action()       {}
func (Exit) action()      {}
