package fencing

import (
	"log/slog"
	"strconv"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Action is something that the core wants the daemon to do.
type Action interface{ action() }

type (
	// Send sends a message to Group.
	Send struct{ Payload []byte }
	// Fence begins an attempt to fence a node. It is answered by FenceEnded with the
	// same Run. Several may run at once, one for each victim.
	Fence struct {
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
		// Early says that the node is still a member. It is not switched on again.
		Early bool
		// SwitchOn, with Early, switches the node on that an early attempt left off.
		SwitchOn bool
		// OpenOff is for how long an order of the previous master may still switch the node off.
		OpenOff time.Duration
	}
	// Cancel ends an attempt: its agents are killed and its result does not
	// count.
	Cancel struct{ Run int }
	// Unfence runs this node's unfence devices. Unfenced answers it.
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

// DeviceResult is what one fence device has done in an attempt.
type DeviceResult struct {
	// Method and Device count from 0, as in log lines "dev M.D".
	Method, Device int
	// Agent is "" where no agent was found.
	Agent      string
	Code       api.FenceCode
	Start, End time.Time
	// Detail is one line more of what went wrong, or "". It holds no secret.
	Detail string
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
	// Linked says, after a status check, that the network reaches corosync on the node, and yet
	// it does not become a member.
	Linked bool
}
