package fencing

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// Action is something that the core wants the daemon to do. The core is the logic of fenced, which does no I/O. The
// daemon carries each action out, and reports its result as an event. A "victim" is a node that must be fenced.
type Action interface{ action() }

type (
	// Send sends a message to the fence daemons of all nodes.
	Send struct{ Payload []byte }
	// Fence begins an attempt to fence a node. It is answered by FenceEnded with the
	// same Run. Several may run at once, one for each victim.
	Fence struct {
		// Run identifies the attempt.
		Run  int
		Node cluster.NodeID
		Name string
		// Attempt counts from 1.
		Attempt int
		// StatusOnly only finds out whether the node is off, and changes nothing.
		StatusOnly bool
		// Probe, with StatusOnly, says that the node may be healthy. Only devices that control its power are asked,
		// and only by agents that are known to understand the question.
		Probe bool
		// Early says that corosync still counts the node as a member: the attempt follows a report of its failure, and
		// does not wait for the token timeout. Even a device that reboots leaves the node off then.
		Early bool
		// Silent, with Early, says that the node has only been silent. Each order then needs a permit.
		Silent bool
		// Contest is for a node that may be fencing this one.
		Contest Contest
		// SwitchOn, with Early, only switches on a node that an earlier attempt has left off.
		SwitchOn bool
		// OpenOff is how long the fence device may still carry out an "off" from the previous master, which is the
		// daemon that was in charge of fencing before this one.
		OpenOff time.Duration
	}
	// Cancel ends an attempt: its agents are killed and its result does not
	// count.
	Cancel struct{ Run int }
	// Unfence runs this node's unfence devices. Unfenced answers it.
	Unfence struct{}
	// Kill ends corosync on a node (cluster.Admin.Kill). That is not fencing, because the node keeps running.
	Kill struct {
		Node   cluster.NodeID
		Reason string
	}
	// Override creates or removes the FIFO through which an administrator confirms with fence_ack_manual that a victim
	// is off. What is written to it comes back as the event Ack.
	Override struct{ Open bool }
	// StopCheck ends a fence_check that held fencing up for too long.
	StopCheck struct{ PID int }
	// Log writes a line to the log. The levels are those of RHEL 6's fenced.
	Log struct {
		Level slog.Level
		Text  string
	}
	// Exit ends the daemon. Err is nil if it has left its group. Otherwise it has lost corosync, or the other daemons
	// speak another version of the protocol.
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

// Contest tells the agents of an attempt about a fence race. The zero value means that there is none.
type Contest struct {
	// Open says that there is one, and Flags that flag guests decide it.
	Open, Flags bool
	// Ranked says that both sides know which of them gives way in a tie, and Yields that this one does.
	Ranked, Yields bool
}

// DeviceResult is what one fence device has done in an attempt.
type DeviceResult struct {
	// Method and Device count from 0, as in log lines "dev M.D".
	Method, Device int
	// Agent is "" where no agent was found.
	Agent      string
	Code       api.FenceCode
	Start, End time.Time
	// Detail says in one line what went wrong, or is "". It holds no secret.
	Detail string
	Cause  fence.Cause
}

// Line is the log line of a device: "CNODE1 dev 0.0 agent fence_zvmip result:
// success".
func (e DeviceResult) Line(name string) string {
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
	Entries []DeviceResult
	// Linked says, after a StatusOnly attempt, that corosync has a network link to the node, although that
	// is not a member.
	Linked bool
	// LogonOwed says that the attempt goes on to switch the node on. LogonEnded follows.
	LogonOwed bool
}
