package ondemand

import (
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/util/statefile"
	"github.com/haobox/haobox/platform"
)

// IdentityFile is where fenced keeps [SavedIdentities]. The commands read it, so that they do not depend on fenced.
var IdentityFile = statefile.JSON[SavedIdentities]{
	Path: "/var/lib/haobox/fence_identities.json", Mode: statefile.Public,
}

// SavedIdentities is the content of [IdentityFile].
type SavedIdentities struct {
	Cluster string `json:"cluster"`
	// Machine is the name of the machine that has written the file.
	Machine string             `json:"machine"`
	Nodes   fencing.Identities `json:"nodes"`
}

// LoadIdentities returns what the nodes of a cluster have last said about themselves, or nil if that is unknown.
// A file that another machine has written does not count. This node was then cloned, and the other nodes may be clones
// too, so the file may name the wrong machines.
func LoadIdentities(files platform.FS, cluster string) fencing.Identities {
	saved, err := IdentityFile.Read(files)
	if err != nil || saved.Cluster != cluster || saved.Machine != machineid.Read(files).Name() {
		return nil
	}
	return saved.Nodes
}
