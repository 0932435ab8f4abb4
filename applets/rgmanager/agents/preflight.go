package agents

import (
	"slices"
	"strings"
)

// PreflightResource is a resource that is not running on this node, and that a preflight check examines. That
// check finds out whether the resource could start here, for example before a change of cluster.conf is activated.
type PreflightResource struct {
	Type, Name string
	Params     []Param
	// Held lists the addresses, mount points and devices of the services that the change replaces. They may be in
	// use now, but will be free when the resource starts.
	Held []string
	// OnVolume says that its service has a volume group, so that its device may appear only with a start.
	OnVolume bool
	// Nodes are the names of all nodes.
	Nodes []string
	// Active says that the resource is in the running configuration. Its address and its disk are the cluster's, so
	// they need not be free.
	Active bool
	// LateDisks is true if a missing disk is not an error, because a resource that starts earlier may provide it.
	// LateNetworks is the same for interfaces.
	LateDisks, LateNetworks bool
}

// programFolders are the directories of the agents' PATH, and the other usual ones. They hold only what is installed
// on each node, so no service mounts anything there.
var programFolders = strings.Split(Path+":/usr/local/bin:/usr/local/sbin:/etc/init.d:/etc/rc.d/init.d", ":")

// ProgramFolders returns the folders into which programs and init scripts are installed.
func ProgramFolders() []string { return slices.Clone(programFolders) }
