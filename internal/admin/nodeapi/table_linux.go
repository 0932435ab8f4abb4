package nodeapi

import (
	"github.com/haobox/haobox/internal/admin/operate"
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

		// Drills and PostgreSQL

		// A member's part in a change of the configuration

		// Other questions between members
	}
}
