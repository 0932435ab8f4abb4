package modclusterd

import (
	"github.com/haobox/haobox/internal/cluster/peer"
)

const (
	// User is the account of modclusterd.
	User = "modclusterd"
	// NodeInfoSocket is where ricci's worker writes a NodeInfo as JSON. It reads nothing there.
	NodeInfoSocket = "/run/haobox/ricci-briefing.sock"
)

// NodeInfo is all that modclusterd learns of its node. It cannot read cluster.conf or
// corosync's key, and no daemon answers it.
type NodeInfo struct {
	// View is what the node sees, and Local its name there.
	View  Cluster `json:"view"`
	Local string  `json:"local"`
	// Seed is modclusterd's key, which is good for nothing else. It is nil if the cluster has no secret key.
	Seed peer.Key `json:"seed"`
}
