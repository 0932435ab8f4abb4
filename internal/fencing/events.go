package fencing

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// Event is something that the daemon tells the core.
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
	// services are in use is for the daemon to find out before.
	Leave struct {
		// Busy says that services may still run on this node. The others then call
		// it unknown instead of left.
		Busy bool
		// Stopping says that the daemon is about to end, and that nothing can start on this node meanwhile. The leave
		// may then wait for another restart. That of fence_tool is not: scripts stop corosync right after it.
		Stopping bool
	}
	// PreviousDomain tells a new daemon what Domain said last on this node, since the engine
	// started. It comes before Join.
	PreviousDomain struct{ Nodes []cluster.NodeID }
	// FenceEnded answers Fence.
	FenceEnded struct {
		Run    int
		Result Result
	}
	// Unfenced answers Unfence. The result is OK if the node has no unfence devices.
	Unfenced struct{ Result Result }
	// Ack says that a person confirms that a victim is off
	// (fence_ack_manual). The name is compared without case.
	Ack struct{ Name string }
	// ExternalFence says that a node was fenced by somebody else (fence_node). Ring
	// is the Ring of the node's api.FenceNode from before that began, on this node: it
	// tells which incarnation of the node ended.
	ExternalFence struct {
		Node cluster.NodeID
		Ring uint64
	}
	// Weight is the weight of the services that run on this node.
	Weight struct{ Weight uint32 }
	// QuorumDisk is the node that this node sees as the master of the quorum
	// disk; 0 for none.
	QuorumDisk struct{ Master cluster.NodeID }
	// SetMaintenance begins no attempt to fence anybody until then; the zero time ends
	// that. By says who wants it, and why. See Core.CheckMaintenance.
	SetMaintenance struct {
		Until time.Time
		By    string
	}
	// CheckRunning says that a fence_check is running as the process PID. 0 says that none is.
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
func (SetMaintenance) event() {}
func (CheckRunning) event()   {}
func (Reconfigured) event()   {}

// Inputs says which events the daemon has to poll for: see [Core.Inputs].
type Inputs struct {
	Weight     bool // The core needs the event Weight.
	QuorumDisk bool // The core needs the event QuorumDisk.
	Check      bool // The core needs the event CheckRunning.
}
