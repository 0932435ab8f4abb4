// This file is the way by which a first key reaches a node that shares only cluster.conf with the sender; see
// localnode.FirstKeyPrefix. The TLS key follows from that file, so it is worth little: it counts for one operation,
// only from a privileged port, and only at the addresses of the nodes that have a reason to call.

package peer

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These are the operations of a first contact.
var (
	// OfferKey stages the first key on a member of a cluster that has no secret at all.
	OfferKey = rpc.Operation[ClusterKey, rpc.None]{
		Name: "member.offer-key", Permission: access.Root, Summary: "Stage the cluster's first key.",
	}
	// FetchKey returns the first key to a node that has not been a member yet.
	FetchKey = rpc.Operation[rpc.None, ClusterKey]{
		Name: "member.fetch-key", Permission: access.Root, Summary: "Give a new node the cluster's first key.",
	}
)

// ClusterKey carries corosync's key.
type ClusterKey struct {
	Key []byte `json:"key"`
}

// Target implements rpc.Targeted.
func (in ClusterKey) Target() string { return localnode.KeyID(in.Key) }

// FirstContact says who may call without being a member. The zero value admits nobody.
type FirstContact struct {
	Key       Key          `json:"key"`
	Sources   []netip.Addr `json:"sources"`
	Operation string       `json:"operation"`
}

func firstContactKey(conf *config.Config) Key {
	return DeriveKey(localnode.FirstContactSecret(conf), "first contact")
}

// firstContact returns what this node, whose name is own, admits now.
func (h Host) firstContact(ctx context.Context, conf *config.Config, own string) FirstContact {
	nodes := Client{Env: h.Env, Conf: conf}
	operation, callers := FetchKey.Name, localnode.Newcomers(h.Env, conf)
	if localnode.LacksKey(h.Env, conf) && !localnode.HasSecret(h.Env, conf) {
		// The key changes only in a running cluster. A machine that merely has cluster.conf admits nobody.
		if status, err := engineStatus(ctx, h.Env); err == nil {
			operation = OfferKey.Name
			for _, id := range status.Members() {
				member, _ := status.Node(id)
				callers = append(callers, member.Name)
			}
		}
	}
	callers = slices.DeleteFunc(callers, func(name string) bool { return name == own })
	if len(callers) == 0 {
		return FirstContact{}
	}
	return FirstContact{Key: firstContactKey(conf), Sources: nodes.addressesOf(ctx, callers), Operation: operation}
}

// LookupFirstContact returns the TLS configuration for a first contact, and the one operation that the client may
// call. The configuration is nil for any other client. It must follow Lookup, which has fetched the credentials.
func (k *Keyring) LookupFirstContact(serverName string, from net.Addr) (*tls.Config, string, error) {
	if !strings.HasSuffix(serverName, nameSuffix) { // Lookup has fetched nothing for such a client.
		return nil, "", nil
	}
	c := k.latest.Load()
	first := c.FirstContact
	if len(first.Key) == 0 || !first.Key.isNamed(serverName) || !isRootAt(first.Sources, from) {
		return nil, "", nil
	}
	settings, err := first.Key.TLS(c.Node)
	return settings, first.Operation, err
}

// ServeFirstContact is like ServeMember, but passes on only the operation from LookupFirstContact.
func ServeFirstContact(ctx context.Context, conn *tls.Conn, worker rpc.Endpoint, operation string) {
	ServeMember(ctx, conn, onlyOperation{operation, worker})
}

// onlyOperation is an endpoint that refuses all operations but one.
type onlyOperation struct {
	name   string
	worker rpc.Endpoint
}

// Call implements rpc.Endpoint.
func (o onlyOperation) Call(ctx context.Context, r rpc.Request, progress func(string)) (rpc.Reply, error) {
	if r.Operation != o.name {
		return rpc.Refuse(rpc.Errorf(rpc.Forbidden, "%.80q needs the cluster's key", r.Operation)), nil
	}
	return o.worker.Call(ctx, r, progress)
}
