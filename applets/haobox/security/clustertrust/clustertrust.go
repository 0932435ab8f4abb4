//go:build linux

// This file has the handlers that list and revoke "trusts": the credentials that the nodes accept, such as the
// certificate of a client or corosync's key. A certificate loses its trust through a revocation, which all members
// store. The key loses it by being replaced.

package clustertrust

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Cluster is the cluster of this node. Its methods keep no state, and are safe for concurrent use.
type Cluster struct {
	Env platform.Env
	// ConfigApply gives all members a new key for corosync.
	ConfigApply *configapply.Node
}

// List returns what the nodes trust, and which of them did not answer.
func (c Cluster) List(ctx context.Context, _ rpc.None) (trust.Report, error) {
	known, err := c.inventory(ctx)
	if err != nil {
		return trust.Report{}, err
	}
	return trust.Report{Records: trust.Records{Trusts: known.Trusts}, Missed: known.Missed}, nil
}

// Sync exchanges revocations with the other members. It also records which node holds the private key of which client,
// so that removing a node can revoke its clients.
func (c Cluster) Sync(ctx context.Context, _ rpc.None) (trust.Report, error) {
	known, err := c.inventory(ctx)
	if err != nil {
		return trust.Report{}, err
	}
	// Without new revocations, this only exchanges the stored ones.
	missed, err := c.revoke(ctx, known, nil, nil)
	recordErr := c.RecordClients(ctx) // The holders are recorded even if the revocations could not be exchanged.
	return trust.Report{Missed: missed}, cmp.Or(err, recordErr)
}

// Revoke ends trusts on all members. The report says what is left for a person to do. An error means that the
// trust has not ended. what names either removed nodes, or trusts by the beginnings of their IDs.
func (c Cluster) Revoke(ctx context.Context, what trust.RevocationRequest) (r trust.Report, err error) {
	switch {
	case len(what.Nodes) == 0 && len(what.IDs) == 0:
		return r, rpc.Errorf(rpc.Invalid, `give an ID from "haobox security trust list", or --node`)
	case slices.ContainsFunc(what.Nodes, func(name string) bool { return name == "" || name[0] == '-' }):
		return r, rpc.Errorf(rpc.Invalid, "--node needs the name of a node")
	case what.After < 0, what.After > 0 && len(what.Nodes) > 0:
		return r, rpc.Errorf(rpc.Invalid, "--after must not be negative, and cannot be combined with --node")
	case len(what.Nodes) > 0:
		return c.revokeNodes(ctx, what)
	}
	known, err := c.inventory(ctx)
	if err != nil {
		return r, err
	}
	var ends []trust.Revocation
	var newKey bool
	for _, prefix := range what.IDs {
		id, err := known.find(prefix)
		if err != nil {
			return r, err
		}
		isKey := slices.ContainsFunc(known.Trusts, func(x trust.Trust) bool {
			return x.ID == id && x.Kind == trust.Key
		})
		switch {
		case !isKey:
			ends = append(ends, trust.Revocation{ID: id})
		case what.After > 0:
			return r, rpc.Errorf(rpc.Invalid, "the key cannot expire: revoke it without --after to change it now")
		default:
			newKey = true
		}
	}
	if len(ends) > 0 {
		if r, err = c.end(ctx, known, ends, what); err != nil {
			return r, err
		}
	}
	if newKey {
		c.changeKey(ctx, &r) // If the key cannot be changed, that is listed in r.Left for a person.
	}
	return r, nil
}

// end carries out the revocations in ends on all members, at once or after what.After. The report lists the trusts
// that they concern.
func (c Cluster) end(
	ctx context.Context, known *inventory, ends []trust.Revocation, what trust.RevocationRequest,
) (r trust.Report, err error) {
	now := c.Env.Clock.Now()
	for _, e := range ends {
		// The clocks of the nodes may differ, so the revocation is dated no earlier than all that is known.
		e.At = trust.After(now, known.Trusts, known.Revocations)
		if what.After > 0 {
			e.Until = now.Add(what.After)
		}
		if known.conf != nil { // Without a cluster.conf, the revocation stays on this node.
			e.Cluster = known.conf.Name
		}
		r.Revocations = append(r.Revocations, e)
	}
	for _, x := range known.Trusts {
		if i := slices.IndexFunc(r.Revocations, func(e trust.Revocation) bool { return e.Concerns(x) }); i >= 0 {
			x.Until, x.Renews = r.Revocations[i].Until, false
			r.Trusts = append(r.Trusts, x)
		}
	}
	r.Missed, err = c.revoke(ctx, known, r.Revocations, what.Nodes)
	return r, err
}

// runningConfig returns the configuration of the cluster that runs on this node.
func (c Cluster) runningConfig() (*config.Config, error) {
	if !c.isRunning("fenced") {
		return nil, errors.New("the cluster is not running on this node")
	}
	return localnode.RunningConfig(c.Env)
}

// isRunning reports whether a process holds the lock file of a daemon. A daemon must not call this about itself,
// because it would lose its own lock.
func (c Cluster) isRunning(name string) bool { return daemon.LockHolder(c.Env, name) != 0 }
