package nodeapi

import (
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/runner"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Table returns all operations with their handlers on a node. It does no I/O and starts nothing.
func Table(node operate.Local) rpc.Table {
	return rpc.Table{
		// The state of the cluster

		// Services

		// The configuration

		// Fencing and maintenance

		// Starting, stopping and removing nodes, and the key

		// Creating a cluster, adding nodes, and trust

		// Long operations, and the roll
		runner.List.Handle(Runner(node).List),
		runner.Follow.Handle(Runner(node).Follow),
		runner.Resume.Handle(Runner(node).Resume),
		runner.Cancel.Handle(Runner(node).Cancel),
		runner.Interrupt.Handle(Runner(node).Interrupt),
		runner.Exchange.Handle(Runner(node).Exchange),

		// Drills and PostgreSQL

		// A member's part in a change of the configuration

		// Other questions between members
	}
}

// Runner returns a node's part in the long operations, with all their kinds.
func Runner(node operate.Local) runner.Member {
	return runner.Member{Node: node, Kinds: []runner.AnyKind{
		// The roll

		// Nodes and the key

		// Drills and PostgreSQL
	}}
}
