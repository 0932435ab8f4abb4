// This file is what the core needs to know of the agent of a replicated database.

package agents

import (
	"errors"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// PendingRestart is the kind of problem of a server with settings that only a restart puts into effect.
const PendingRestart = "pending-restart"

// Guarded is a data folder of this node whose server only the cluster can start. The guard outlasts the resource,
// because a node may be off while its service is removed.
type Guarded struct {
	// Data is the folder, Service the name of the service with the instances, and Node that of this node.
	Data, Service, Node string
	// WasPrimary says that the data were not those of a standby when the cluster first started them.
	WasPrimary bool
	// Configured reports whether any service of a cluster.conf uses the data, and whether their service is there.
	Configured func(*xmldoc.Document) (data, service bool)
	// Release removes the guard, and returns a line for the administrator, or "" if there was nothing to do. The next
	// start of the server is that of a primary if writable is set, and that of a standby otherwise.
	Release func(env platform.Env, m Machine, writable bool) (string, error)
}

// ErrInUse is why an instance that has not stopped yet keeps its guard.
var ErrInUse = errors.New("it has not stopped")

// HasAllCommits reports whether these data should take writes after the end of their service. primary is the node that
// the cluster has promoted last, or "" if there has been none.
func (x Guarded) HasAllCommits(primary string) bool {
	if primary == "" {
		return x.WasPrimary
	}
	return primary == x.Node
}
