package fencing

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// Event is something that the daemon fenced tells its core, the state machine that decides whom to fence.
//
// The fence domain is the set of nodes that are fenced when they fail. A victim is a node that must be fenced. A ring
// is one membership of corosync, and later ones have higher numbers.
type Event interface{ event() }

type (
	// Tick says that time has passed. The daemon must send it no later than Core.Next.
	Tick struct{}
	// Cluster is an event from corosync. These come in two streams: the views and messages of the process group Group,
	// and the changes of membership and quorum. The order between the streams does not matter.
	Cluster struct{ cluster.Event }
	// Join asks to join the fence domain (fence_tool join).
	Join struct{}
	// Leave asks to leave it (fence_tool leave). The core does not check whether file systems or services are in use;
	// the daemon must do that first.
	Leave struct {
		// Busy says that services may still run on this node. The others then record its state as unknown, and not
		// as having left.
		Busy bool
		// Stopping says that the daemon is about to end, and that nothing can start on this node meanwhile. The leave
		// may then wait for fenced on another node to finish a restart. A leave by fence_tool never waits, because
		// scripts stop corosync right after it.
		Stopping bool
	}
	// PreviousDomain gives a restarted daemon the nodes that were members or victims for its predecessor on this
	// node. The list does not outlast corosync. It comes before Join.
	PreviousDomain struct{ Nodes []cluster.NodeID }
	// FenceEnded is the result of the action Fence with the same Run.
	FenceEnded struct {
		Run    int
		Result Result
	}
	// Unfenced is the result of the action Unfence. The result is OK if the node has no unfence devices.
	Unfenced struct{ Result Result }
	// Ack says that a person confirms that a victim is off
	// (fence_ack_manual). The name is compared without case.
	Ack struct{ Name string }
	// ExternalFence says that a node was fenced by somebody else (fence_node). Ring is what this node reported as the
	// fenced node's api.FenceNode.Ring before the fencing began. It tells which incarnation of the node has ended.
	ExternalFence struct {
		Node cluster.NodeID
		Ring uint64
	}
	// Weight is the weight of the services that run on this node. When two halves of a cluster race to fence each
	// other, it can decide which goes first.
	Weight struct{ Weight uint32 }
	// QuorumDisk is the node that this node sees as the master of the quorum
	// disk; 0 for none.
	QuorumDisk struct{ Master cluster.NodeID }
	// SetMaintenance turns maintenance mode on, in which no fencing begins before Until. The zero time turns it off.
	// By says who wants it, and why. The event is ignored while Core.CheckMaintenance returns an error.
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
