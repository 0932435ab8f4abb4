//go:build linux

// Package riccihost runs ricci, the agent for remote administration, on a real machine. ricci has two processes: the
// listener accepts clients from the network, and the worker carries out their requests as root. This package opens
// their sockets, gives up root's rights in the listener, and connects the worker to the daemons of this node.
package riccihost

import "github.com/haobox/haobox/internal/cluster/configapply"

// name is that of the daemon in logs, messages and certificates.
const name = "ricci"

// Options are the settings of both processes.
type Options struct {
	// User is the name or number of the account that runs the listener.
	User string
	// Address is the only one at which the listener accepts clients. "" means all.
	Address string
	// Port is 0 for that of haobox-ricci.socket, or else ricci.Port.
	Port uint32
	// Announce tells everybody the names of the node and its cluster.
	Announce bool
	// Foreground keeps the process in the foreground, and copies its log to standard error.
	Foreground bool
	// ConfigApply is the node's part in a change of the configuration.
	ConfigApply *configapply.Node
}
