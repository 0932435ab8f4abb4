// Package lifecycle starts, stops, reboots, fences and removes nodes, and starts, stops and destroys the cluster. The
// node that gets the request checks it, asks the user and leads the steps. Each machine stops and wipes itself, in
// ricci's worker, which is not part of what it stops. docs/design.md has the rules.
package lifecycle

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These are the operations of this package. Each of them may be repeated after a failure.
var (
	StartNode = rpc.Operation[NodeStart, Result]{
		Name: "node.start", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Start the cluster on a node, now and at every boot.",
	}
	StopNode = rpc.Operation[NodeRequest, Result]{
		Name: "node.stop", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Move the services of a node away, and stop the cluster on it.",
	}
	RebootNode = rpc.Operation[NodeRequest, Result]{
		Name: "node.reboot", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Move the services of a node away, and begin its reboot.",
	}
	FenceNode = rpc.Operation[NodeRequest, Result]{
		Name: "node.fence", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Fence a node now, and recover its services elsewhere.",
	}
	RemoveNode = rpc.Operation[RemovalRequest, Retirement]{
		Name: "node.remove", Permission: access.ChangeNodes, Limit: rpc.WaitLimit,
		Summary: "Remove a node from the cluster permanently, and change the key.",
	}
	// ReplaceNode returns an invitation, which is a secret.
	ReplaceNode = rpc.Operation[RemovalRequest, Retirement]{
		Name: "node.replace", Permission: access.Administer, Limit: rpc.WaitLimit,
		Summary: "Take a machine out of the cluster, and invite a new one under its name.",
	}
	Start = rpc.Operation[ClusterRequest, Result]{
		Name: "cluster.start", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Start the cluster on all nodes, and wait until the services are running.",
	}
	StartAlone = rpc.Operation[AloneRequest, Result]{
		Name: "cluster.start_alone", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Make sure that the missing nodes are off, and continue without them.",
	}
	Stop = rpc.Operation[ClusterRequest, Result]{
		Name: "cluster.stop", Permission: access.RunNodes, Limit: rpc.WaitLimit,
		Summary: "Stop all services, and the cluster on all nodes.",
	}
	Destroy = rpc.Operation[Destruction, Retirement]{
		Name: "cluster.destroy", Permission: access.RemoveCluster, Limit: rpc.WaitLimit,
		Summary: "Stop all services, and remove the cluster from all nodes.",
	}
	DestroyLocal = rpc.Operation[rpc.None, Retirement]{
		Name: "node.destroy", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Remove the cluster from this machine, without telling the other nodes.",
	}
	ApplyStopped = rpc.Operation[StoppedChange, api.Change]{
		Name: "config.apply_stopped", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Replace cluster.conf on all nodes of a stopped cluster.",
	}
)

// ErrIncomplete is returned together with a Retirement whose Left is not empty.
var ErrIncomplete = &rpc.Error{Code: "incomplete", Text: "some steps are incomplete"}

// NodeStart is the input of StartNode.
type NodeStart struct {
	// Node is the name of the node. On a node itself it may be empty.
	Node string `json:"node"`
	// NoWait does not wait until the node is a member with quorum. Use it if more nodes have to start for that.
	NoWait bool `json:"no_wait,omitempty"`
	// ConfigFrom is for a node that stays out of the cluster because of its cluster.conf. It names the node whose file
	// counts instead. The request must be sent to Node itself, which passes the choice on to all others that stay out.
	// If ConfigFrom is Node, it declares that the nodes with a newer file or key are gone for good.
	ConfigFrom string `json:"config_from,omitempty"`
	clusterops.Waiting
}

// Target implements rpc.Targeted.
func (in NodeStart) Target() string { return in.Node }

// NodeRequest is the input of StopNode, RebootNode and FenceNode.
type NodeRequest struct {
	// Node is the name of the node. A node that stops itself may leave it empty.
	Node string `json:"node"`
	// Force lets a stop or a reboot go on even if the other nodes lose quorum, or a service does not work on its new
	// node. It lets a fencing go on even if that disturbs another operation. It lets a reboot skip the check
	// for a change of the key, if the record of operations is unreadable or damaged.
	Force bool `json:"force,omitempty"`
	clusterops.Waiting
}

// Target implements rpc.Targeted.
func (in NodeRequest) Target() string { return in.Node }

// RemovalRequest is the input of RemoveNode and ReplaceNode.
type RemovalRequest struct {
	// Node is the name of the node.
	Node string `json:"node"`
	// Force changes the configuration although the preflight finds a problem.
	Force bool `json:"force,omitempty"`
	// Reason describes the change in the history of the configuration.
	Reason string `json:"reason,omitempty"`
	clusterops.Waiting
}

// Target implements rpc.Targeted.
func (in RemovalRequest) Target() string { return in.Node }

// Permissions returns what a user of luci, the web console, needs besides the permission of the operation.
func (in RemovalRequest) Permissions() []access.Permission {
	if in.Force {
		return []access.Permission{access.Configure}
	}
	return nil
}

// ClusterRequest is the input of Start and Stop.
type ClusterRequest struct{ clusterops.Waiting }

// Target implements rpc.Targeted.
func (ClusterRequest) Target() string { return "the cluster" }

// AloneRequest is the input of StartAlone.
type AloneRequest struct {
	// Off has the nodes that a person confirms to be off. The confirmation is used only if fencing a node fails, or if
	// its fence device reports it as off while some machine still answers at its address.
	Off []string `json:"off,omitempty"`
	// AskOff asks for that confirmation if another node cannot be fenced. Otherwise the operation fails.
	AskOff bool `json:"ask_off,omitempty"`
	ClusterRequest
}

// Permissions returns what a user of luci also needs, because this lowers the expected votes.
func (AloneRequest) Permissions() []access.Permission { return []access.Permission{access.ChangeNodes} }

// Destruction is the input of Destroy.
type Destruction struct{ ClusterRequest }

// Permissions returns what a user of luci also needs.
func (Destruction) Permissions() []access.Permission {
	return []access.Permission{access.ChangeNodes, access.RunNodes}
}

// StoppedChange is the input of ApplyStopped.
type StoppedChange struct {
	// Text is the new cluster.conf.
	Text []byte `json:"text"`
	// Check changes nothing, and only finds out what would change.
	Check bool `json:"check,omitempty"`
}

// Target implements rpc.Targeted.
func (StoppedChange) Target() string { return "cluster.conf" }

// Result is what a start, a stop, a reboot or a fencing has achieved.
type Result struct {
	// Plan has the sentences that the user has agreed to, if there was a question.
	Plan []string `json:"plan,omitempty"`
	// Changed is false if there was nothing to do.
	Changed bool `json:"changed"`
	// Text is the result in one sentence.
	Text string `json:"text,omitempty"`
	// Notes say what a person should know.
	Notes []string `json:"notes,omitempty"`
}

// Retirement is what a removal, a replacement or the end of a cluster has achieved.
type Retirement struct {
	// Node is the one that was removed or replaced.
	Node string `json:"node,omitempty"`
	// Changed is false if there was nothing to do.
	Changed bool `json:"changed"`
	// Wiped are the nodes that have removed the cluster's files.
	Wiped []string `json:"wiped"`
	// Done lists the steps that were taken so that the old machine is no longer trusted.
	Done []string `json:"done,omitempty"`
	// Notes say what a person should know.
	Notes []string `json:"notes,omitempty"`
	// Left says what is not done, and how to do it. The operation has failed unless it is empty.
	Left []string `json:"left,omitempty"`
	// Passwords names the passwords that the old machine knew and that should be changed, without their values.
	Passwords []string `json:"change_passwords,omitempty"`
	// Backup is the file from which a destroyed cluster can be restored, on the node that got the request.
	Backup string `json:"backup,omitempty"`
	// Join is the command to run on the new machine.
	Join string `json:"join,omitempty"`
}
