// This file has the orders that start, stop and fence nodes. Package admin/lifecycle carries them out.

package operate

import "time"

// Action is what a LifecycleOrder asks for. Its values are the words of the command line.
type Action string

// These are the actions. The first three are about one node.
const (
	StartNode  Action = "node start"
	StopNode   Action = "node stop"
	FenceNode  Action = "node fence"
	StartAll   Action = "start"
	StopAll    Action = "stop"
	StartAlone Action = "start --alone"
)

// LifecycleOrder asks to start or stop a node or the whole cluster, or to fence a node.
type LifecycleOrder struct {
	Action Action `json:"action"`
	// Node is "" for the node that carries out the order.
	Node string `json:"node,omitempty"`
	// Force lets StopNode cost the quorum, and FenceNode interrupt a drill or a rolling update.
	Force bool `json:"force,omitempty"`
	// Off has the nodes that a person has seen to be off. StartAlone uses that only where fencing fails.
	Off []string `json:"off,omitempty"`
	// Check ends where the command would ask its question, and changes nothing.
	Check bool `json:"check,omitempty"`
	// Wait bounds the wait for nodes and services. 0 stands for a default.
	Wait time.Duration `json:"wait,omitempty"`
}

// LifecycleResult is what a LifecycleOrder has achieved.
type LifecycleResult struct {
	// Plan says in sentences what the order does. It is nil if there was nothing to ask.
	Plan []string `json:"plan,omitempty"`
	// Changed is false if there was nothing to do.
	Changed bool `json:"changed"`
	// Text is the result in one sentence.
	Text string `json:"text,omitempty"`
	// Notes say what a person should know.
	Notes []string `json:"notes,omitempty"`
}
