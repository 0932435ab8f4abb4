package modclusterd

import (
	"github.com/haobox/haobox/internal/cluster/peer"
)

const (
	// User is the account of modclusterd.
	User = "modclusterd"
	// NodeInfoSocket is where modclusterd gets a NodeInfo as JSON from ricci's worker. The worker only writes to
	// the socket, and never reads from it.
	NodeInfoSocket = "/run/haobox/ricci-briefing.sock"
)

// NodeInfo is all that modclusterd learns of its node. modclusterd cannot read cluster.conf or corosync's key, and the
// cluster's daemons do not answer it.
type NodeInfo struct {
	// View is the cluster as this node sees it, and Local is the name of this node in it.
	View  Cluster `json:"view"`
	Local string  `json:"local"`
	// Seed is the key with which the modclusterd of the nodes authenticate each other. It is derived from the
	// cluster's key, and is good for nothing else. It is nil if the cluster has no secret key.
	Seed peer.Key `json:"seed"`
}
