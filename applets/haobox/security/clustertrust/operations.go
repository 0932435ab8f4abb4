// Package clustertrust lists and revokes trusted clients on all nodes of a cluster, and locks removed nodes out. It
// implements "haobox security trust" and luci's page Trust. Each node keeps its own clients (package truststore).
// The revocations are in the cluster's record of keys and secrets, which also says on which nodes each client runs.
// To "wipe" a removed node is to delete the cluster's secrets on it. docs/design.md has the rules.
package clustertrust

import (
	"cmp"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These limits are our choice.
const (
	// listLimit is longer than the call to a single member, so that there is a report even if that call times out.
	listLimit = 2 * rpc.DefaultLimit
	// wipeLimit bounds the wipe of a node whose daemons have already ended.
	wipeLimit = 2 * time.Minute
	// revokeLimit also covers wipes and a change of the key.
	revokeLimit = 15 * time.Minute
)

// These are the operations, whose handlers are methods of the type Cluster. Revoke needs the permission Administer.
// luci's page Trust asks only for ChangeNodes, because that page refuses to revoke luci's own certificate.
var (
	List = rpc.Operation[rpc.None, trust.Report]{
		Name: "trust.list", Summary: "List the clients and keys that the members trust.",
		Permission: access.ChangeNodes, ReadOnly: true, Limit: listLimit,
	}
	Revoke = rpc.Operation[trust.RevocationRequest, trust.Report]{
		Name: "trust.revoke", Summary: "Revoke trusted clients or removed nodes on all members.",
		Permission: access.Administer, Limit: revokeLimit,
	}
	Sync = rpc.Operation[rpc.None, trust.Report]{
		Name: "trust.sync", Summary: "Exchange revocations with the other members.",
		Permission: access.ChangeNodes, Limit: listLimit,
	}
	Wipe = rpc.Operation[WipeRequest, trust.Report]{
		Name: "trust.wipe", Summary: "Delete the cluster's secrets on a stopped node that was removed.",
		Permission: access.Administer, Limit: wipeLimit,
	}
	// WipeLuci takes the cluster out of the luci that a member serves, and returns what it has done.
	WipeLuci = rpc.Operation[rpc.None, []string]{Name: "trust.wipe_luci", Permission: access.Root, Limit: wipeLimit}
	// Grant has a node trust a console, and returns the fingerprint of its ricci.
	Grant = rpc.Operation[Console, string]{Name: "trust.grant", Permission: access.Root}
)

// WipeRequest is the input of Wipe.
type WipeRequest struct {
	// Cluster is the one that the machine has left.
	Cluster string `json:"cluster"`
	// Node is the name that the machine had there. Only root on that machine may leave it out.
	Node string `json:"node,omitempty"`
	// Keep is the ID of a client that stays trusted.
	Keep string `json:"keep,omitempty"`
	// Home is a home directory besides root's in which ccs may have left copies. It is ignored for a console.
	Home string `json:"home,omitempty"`
}

// Target implements rpc.Targeted.
func (w WipeRequest) Target() string { return cmp.Or(w.Node, w.Cluster) }

// Console is the input of Grant.
type Console struct {
	// Certificate is in DER.
	Certificate []byte `json:"certificate"`
}

// Target implements rpc.Targeted.
func (c Console) Target() string { return trust.ID(c.Certificate) }
