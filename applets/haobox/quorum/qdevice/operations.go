package qdevice

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These are operations of the node API. Adding a device is not among them: it needs the administrator's terminal, to
// have a certificate signed on the machine of corosync-qnetd.
var (
	GetStatus = rpc.Operation[rpc.None, Status]{
		Name: "qdevice.status", Permission: access.View, ReadOnly: true, Limit: clusterops.ReadLimit,
		Summary: "Show which members have the votes of the quorum device, and try the connection.",
	}
	Remove = rpc.Operation[clusterops.ChangeOptions, api.Change]{
		Name: "qdevice.remove", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Remove the quorum device.",
	}
)

// Status is the quorum device as one node sees it.
type Status struct {
	Host      string `json:"host"`
	Port      int    `json:"port"`
	Algorithm string `json:"algorithm"`
	TLS       string `json:"tls"`
	Votes     int    `json:"votes"`
	// Voting and NotVoting are the members that have its votes, and those that lack them.
	Voting    []string `json:"voting"`
	NotVoting []string `json:"not_voting"`
	// Fault says why this node cannot use corosync-qnetd, and what to do. It is "" if it can.
	Fault string `json:"fault,omitempty"`
}
