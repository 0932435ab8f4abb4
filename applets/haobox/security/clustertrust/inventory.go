//go:build linux

// This file collects from all members which clients they trust, and which revocations they have. A member "holds" a
// client if that client, such as luci, runs on it with its certificate. The holder matters because removing a node
// must also revoke its clients. "The record" is the cluster's shared record of keys and secrets.

package clustertrust

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/secrets"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
)

// inventory is what this node and the members that answer know.
type inventory struct {
	// Report has the trusts and revocations of all that have answered, and in Missed the members that have not.
	trust.Report
	clients *truststore.Clients
	// conf is this node's cluster.conf. It is nil on a machine without one.
	conf *config.Config
	// holdings says which node holds which client, according to the record. unrecorded are the holdings that members
	// have reported, but that the record lacks.
	holdings, unrecorded []truststore.Holding
	// behind are the members that still have a trust that this node has revoked.
	behind []trust.Missed
}

// inventory asks all members whom they trust, and which clients they hold. It changes nothing.
func (c Cluster) inventory(ctx context.Context) (*inventory, error) {
	env := c.Env
	conf, err := config.Load(env.FS, config.File(env.Getenv))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	s := &inventory{clients: &truststore.Clients{FS: env.FS}, conf: conf}
	local := localnode.DisplayName(ctx, env, conf)
	own, err := s.clients.Records(conf, env.Clock.Now())
	if err != nil {
		return nil, fmt.Errorf("read this node's trusted clients: %w", err)
	}
	s.Trusts, s.Revocations = trust.Merge(nil, local, own.Trusts), own.Revocations
	if conf == nil {
		return s, nil
	}
	others := slices.DeleteFunc(configapply.NodeNames(conf), func(name string) bool { return name == local })
	held := map[string][]string{local: own.Held}
	for _, r := range c.ask(ctx, others) {
		if r.Err != nil {
			s.Missed = append(s.Missed, trust.Missed{Node: r.Node, Why: r.Err.Error()})
			continue
		}
		if lacksOneOf(r.Out, own.Revocations) {
			s.behind = append(s.behind, trust.Missed{Node: r.Node, Why: "it has not stored the revocation"})
		}
		s.Trusts = trust.Merge(s.Trusts, r.Node, r.Out.Trusts)
		held[r.Node] = r.Out.Held
		s.Revocations = append(s.Revocations, r.Out.Revocations...)
	}
	// An unreadable record gives no holders, and must not keep this node from locking out a client. The error is not
	// lost: Cluster.revoke has to change the same record, and fails if it cannot read it. So a removal does not
	// succeed without the holders, and the user repeats it.
	record, _ := secrets.Load(env.FS)
	s.holdings = truststore.Holdings(record, conf.Name)
	s.noteHolders(held, env.Clock.Now())
	return s, nil
}

// ask returns the records of other nodes.
func (c Cluster) ask(ctx context.Context, nodes []string) (all []peer.Result[trust.Records]) {
	running, err := c.runningConfig()
	if err == nil {
		return peer.CallMembers(ctx, peer.Client{Env: c.Env, Conf: running}, nodes, truststore.GetRecords, rpc.None{})
	}
	for _, name := range nodes {
		all = append(all, peer.Result[trust.Records]{Node: name, Err: err})
	}
	return all
}

// lacksOneOf reports whether a node has a trust that one of the revocations would end, but lacks that revocation.
func lacksOneOf(theirs trust.Records, revocations []trust.Revocation) bool {
	return slices.ContainsFunc(revocations, func(e trust.Revocation) bool {
		return slices.ContainsFunc(theirs.Trusts, e.Concerns) && !slices.ContainsFunc(theirs.Revocations, e.CoveredBy)
	})
}

// noteHolders sets HeldBy of each trust, and fills s.unrecorded. held has, by node, the IDs of the certificates that
// the node has reported.
func (s *inventory) noteHolders(held map[string][]string, now time.Time) {
	for i := range s.Trusts {
		t := &s.Trusts[i]
		for _, h := range s.holdings {
			if h.ID == t.ID {
				t.HeldBy = append(t.HeldBy, h.Node)
			}
		}
		for _, n := range s.conf.Nodes {
			holds := t.Kind == trust.Client && slices.Contains(held[n.Name], t.ID)
			if holds && !slices.Contains(t.HeldBy, n.Name) {
				t.HeldBy = append(t.HeldBy, n.Name)
				s.unrecorded = append(s.unrecorded, truststore.Holding{
					ID: t.ID, Cluster: s.conf.Name, Node: n.Name, NodeID: n.ID, Version: s.conf.Version, Since: now,
				})
			}
		}
	}
}

// heldBy returns the IDs of the clients that the record has for some nodes.
func (s *inventory) heldBy(nodes []string) (ids []string) {
	for _, h := range s.holdings {
		if slices.Contains(nodes, h.Node) {
			ids = append(ids, h.ID)
		}
	}
	return ids
}

// find returns the full ID that begins with prefix. If some nodes have not answered, it accepts any full ID, because
// only those nodes may know it.
func (s *inventory) find(prefix string) (string, error) {
	var all []string
	for _, x := range s.Trusts {
		all = append(all, x.ID)
	}
	for _, e := range s.Revocations {
		ofOneTrust := e.Node == "" // The revocation of a whole node has an ID that belongs to no trust.
		if ofOneTrust {
			all = append(all, e.ID)
		}
	}
	if trust.IsID(prefix) && len(s.Missed) > 0 {
		all = append(all, prefix)
	}
	id, err := truststore.Select(all, prefix)
	if err == nil && id == "" {
		err = fmt.Errorf(`no reachable node has a trust entry with the ID %s: "haobox security trust list" shows them`,
			prefix)
	}
	return id, err
}
