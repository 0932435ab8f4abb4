// Package link adds a heartbeat link to a running cluster, and removes one. A link is a network on which corosync
// connects all nodes. Link 0 uses the nodes' own addresses, and each further link is one <altname> in every node's
// entry of cluster.conf.
//
// Both are ordinary changes of the configuration. After an addition, the node that has the request asks all members
// until their corosync reports the link as connected. If that does not happen, a second change removes the link again.
package link

import (
	"strconv"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These operations are for administrators.
var (
	Add = rpc.Operation[Addition, Result]{
		Name: "link.add", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Add a heartbeat link between all nodes, and keep it if corosync connects it.",
	}
	Remove = rpc.Operation[Removal, api.Change]{
		Name: "link.remove", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Remove the last heartbeat link.",
	}
)

// These operations are a member's part in Add and Remove.
var (
	Inspect = rpc.Operation[rpc.None, View]{
		Name: "member.links", Permission: access.Root, ReadOnly: true, Limit: clusterops.ReadLimit,
		Summary: "Say which addresses this node has, and on which links it reaches the others.",
	}
	SetFirewall = rpc.Operation[Ports, rpc.None]{
		Name: "member.link-ports", Permission: access.Root, Limit: clusterops.ReadLimit,
		Summary: "Open or close ports of the cluster in this node's firewalld.",
	}
)

// Addition is the input of Add.
type Addition struct {
	// Addresses has the IP address of each node on the new link, by the node's name.
	Addresses map[string]string `json:"addresses"`
	// NoFirewall leaves firewalld alone.
	NoFirewall bool `json:"no_firewall,omitempty"`
	clusterops.ChangeOptions
}

// Result is the output of Add.
type Result struct {
	Change api.Change `json:"change"`
	// Link is corosync's number of the link.
	Link int `json:"link"`
	// Port is its UDP port.
	Port int `json:"port"`
	// Connected says that corosync reports it as connected between all nodes. It is false after a check.
	Connected bool `json:"connected"`
}

// Removal is the input of Remove.
type Removal struct {
	// Link is corosync's number of the link, from 1.
	Link int `json:"link"`
	clusterops.ChangeOptions
}

// Target implements rpc.Targeted.
func (in Removal) Target() string { return "link " + strconv.Itoa(in.Link) }

// View is what one node knows of its networks.
type View struct {
	// Interfaces has the name of the network interface for each of its addresses.
	Interfaces map[string]string `json:"interfaces"`
	// Connected has the numbers of the links on which its corosync reaches each node.
	Connected map[cluster.NodeID][]int `json:"connected"`
}

// Ports is the input of SetFirewall. A port is written like "5406/udp".
type Ports struct {
	Open  []string `json:"open,omitempty"`
	Close []string `json:"close,omitempty"`
}
