package ondemand

import (
	"encoding/json"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/platform"
)

// IdentityFile is where fenced keeps [SavedIdentities]. The commands read it, so that they do not depend on fenced.
const IdentityFile = "/var/lib/haobox/fence_identities.json"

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
	var saved SavedIdentities
	text, err := files.ReadFile(IdentityFile)
	if err != nil {
		return nil
	}
	if err := json.Unmarshal(text, &saved); err != nil {
		return nil
	}
	if saved.Cluster != cluster || saved.Machine != machineid.Read(files).Name() {
		return nil
	}
	return saved.Nodes
}
