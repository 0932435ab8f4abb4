//go:build linux

// This file locks a removed node out of the cluster. That machine knows corosync's key, and may have the certificates
// of trusted clients such as luci. So the cluster changes the key, and revokes those clients. On request it first
// "wipes" the machine, which means that the machine deletes its copies of the cluster's secrets.
//
// A "trust" is an entry that lets somebody in, such as a client's certificate or a certificate authority. luci is the
// web console, and ricci is the server on each node that clients call. In a report, Done says what has happened, and
// Left what the user still has to do.

package clustertrust

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/security/rekey"
	"github.com/haobox/haobox/applets/rgmanager/unitguard"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/keystore"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/systemd"
)

// revokeNodes wipes removed nodes if asked to, changes the key, and revokes the nodes and their clients on all
// members. what.Keep names a client that stays trusted. If a wipe or the change of the key fails, the report says so
// and the other steps still run. An error means that the trust has not ended. The call may be repeated.
func (c Cluster) revokeNodes(ctx context.Context, what trust.RevocationRequest) (r trust.Report, err error) {
	s, err := c.inventory(ctx)
	if err != nil {
		return r, err
	}
	if s.conf == nil {
		return r, errors.New("this machine has no cluster.conf: run this on a node that stays in the cluster")
	}
	if what.Keep != "" && !trust.IsID(what.Keep) { // It is only the beginning of an ID.
		if what.Keep, err = s.find(what.Keep); err != nil {
			return r, err
		}
	}
	if i := slices.IndexFunc(what.IDs, func(id string) bool { return !trust.IsID(id) }); i >= 0 {
		return r, rpc.Errorf(rpc.Invalid, "%q is not a full ID: revoke it without --node", what.IDs[i])
	}
	revocations, err := c.nodeRevocations(ctx, s.conf, what)
	if err != nil {
		return r, err
	}
	what.IDs = append(what.IDs, s.heldBy(what.Nodes)...)
	// steps collects what the wipes and the change of the key have to say.
	var steps trust.Report
	if what.Wipe { // This precedes the change of the key, because a removed node knows only the old key.
		for _, node := range what.Nodes {
			what.IDs = append(what.IDs, c.wipeNode(ctx, c.lastConfigWith(s.conf, node), node, what.Keep, &steps)...)
		}
	}
	for _, id := range what.IDs {
		// Some of the IDs come from the removed machine itself. Skip those that are known to be something other than a
		// client, or that machine could make us revoke a certificate authority.
		isOtherKind := func(x trust.Trust) bool { return x.ID == id && x.Kind != trust.Client }
		if id != what.Keep && !slices.ContainsFunc(s.Trusts, isOtherKind) {
			revocations = append(revocations, trust.Revocation{ID: id})
		}
	}
	c.changeKey(ctx, &steps, what.Nodes...)
	// Ask the members again. If the cluster had no key before, they can only be reached now.
	if s, err = c.inventory(ctx); err != nil {
		return r, err
	}
	if r, err = c.end(ctx, s, revocations, what); err != nil { // It stores the revocations on all members.
		return r, err
	}
	r.Done, r.Left = steps.Done, steps.Left
	noteRemainingClients(&r, s.Trusts, what.Keep)
	// The trust has ended, and the rest is advice. If the record is unreadable, state still lists the secrets' files.
	state, _ := keystore.Store{Env: c.Env}.State(s.conf)
	r.Change = exposed(s.conf, state.Entries()) // The removed node knows these passwords, so they must change.
	return r, nil
}

// nodeRevocations returns a revocation for each node of the request, with its present and former addresses. It refuses
// a node that is still in the cluster, unless another machine is replacing it under the same name.
func (c Cluster) nodeRevocations(
	ctx context.Context, conf *config.Config, what trust.RevocationRequest,
) (all []trust.Revocation, err error) {
	for _, node := range what.Nodes {
		addresses := truststore.Addresses(ctx, c.Env.Runner, node)
		if !what.Replaced {
			if err := c.checkRemoved(ctx, conf, node, addresses); err != nil {
				return nil, err
			}
		}
		all = append(all, trust.OfNode(node, append(addresses, c.formerAddresses(ctx, conf, node)...), what.Keep))
	}
	return all, nil
}

// noteRemainingClients adds those clients to the report that may run on a removed node, and are still trusted.
func noteRemainingClients(r *trust.Report, all []trust.Trust, keep string) {
	for _, x := range all {
		ended := slices.ContainsFunc(r.Trusts, func(other trust.Trust) bool { return other.ID == x.ID })
		if ended || x.Kind != trust.Client {
			continue
		}
		// wouldEnd reports whether a revocation would cover the client if it made no exception for the kept one.
		wouldEnd := func(e trust.Revocation) bool {
			e.Keep = ""
			return e.Concerns(x)
		}
		if x.ID == keep && slices.ContainsFunc(r.Revocations, wouldEnd) {
			r.Left = append(r.Left, fmt.Sprintf("%q runs on a removed node and is still trusted; "+
				`move it, then run "haobox security trust revoke %s"`, x.Who(), trust.Short(x.ID)))
		} else if x.Machine == "" && len(x.From) == 0 {
			r.Done = append(r.Done, fmt.Sprintf(
				"kept client %s, whose machine is unknown: revoke it unless you know it", trust.Short(x.ID)))
		}
	}
}

// lastConfigWith returns the latest configuration that has a node, or conf if the history has none.
func (c Cluster) lastConfigWith(conf *config.Config, node string) *config.Config {
	history, _ := revision.List(c.Env.FS, conf.Name) // Without one, the node's name is all that is known.
	for _, r := range history {
		if doc, err := revision.Read(c.Env.FS, r.Version); err == nil && config.Decode(doc).Node(node) != nil {
			return config.Decode(doc)
		}
	}
	return conf
}

// formerAddresses returns the addresses that a node has had in cluster.conf, unless another node has them now. They
// find the clients whose holder is not recorded.
func (c Cluster) formerAddresses(ctx context.Context, conf *config.Config, node string) []string {
	former := c.lastConfigWith(conf, node).Node(node)
	if former == nil {
		return nil
	}
	var taken []string
	for _, n := range conf.Nodes {
		if n.Name != node {
			taken = append(taken, truststore.Addresses(ctx, c.Env.Runner, n.Names()...)...)
		}
	}
	return slices.DeleteFunc(truststore.Addresses(ctx, c.Env.Runner, former.Names()...),
		func(a string) bool { return slices.Contains(taken, a) })
}

// checkRemoved refuses a machine that is still a node, also under another of its names.
func (c Cluster) checkRemoved(ctx context.Context, file *config.Config, node string, addresses []string) error {
	nodes := file.Nodes
	if running, err := c.runningConfig(); err == nil {
		nodes = slices.Concat(nodes, running.Nodes)
	}
	hasOneOfTheAddresses := func(name string) bool {
		isRemoved := func(a string) bool { return slices.Contains(addresses, a) }
		return len(addresses) > 0 && slices.ContainsFunc(truststore.Addresses(ctx, c.Env.Runner, name), isRemoved)
	}
	for _, n := range nodes {
		for _, name := range n.Names() {
			sameName := n.Name == node || trust.SameMachine(name, node)
			if sameName || hasOneOfTheAddresses(name) {
				return fmt.Errorf(
					"%s is still a node of cluster %s: run \"haobox node remove %s\" instead",
					node, file.Name, n.Name)
			}
		}
	}
	return nil
}

// wipeNode has ricci on a removed node delete its copies, and returns the IDs of that machine's certificates.
func (c Cluster) wipeNode(ctx context.Context, conf *config.Config, node, keep string, r *trust.Report) []string {
	removed := peer.Client{Env: c.Env, Conf: conf}.Node(node)
	theirs, err := Wipe.Run(ctx, removed, WipeRequest{Cluster: conf.Name, Node: node, Keep: keep}, rpc.Relay(ctx))
	if err != nil {
		r.Left = append(r.Left,
			fmt.Sprintf("node %s was not wiped; do not start the cluster there, "+
				`but run "haobox security trust wipe %s": %v`,
				node, conf.Name, err))
		return nil
	}
	for _, line := range theirs.Left {
		r.Left = append(r.Left, fmt.Sprintf("on %s: %q", node, line))
	}
	if len(theirs.Left) == 0 {
		r.Done = append(r.Done, "node "+node+" no longer has a copy of the cluster's secrets")
	}
	var ids []string
	// The removed machine is not trusted, so accept no more IDs than a machine can hold, and only well-formed ones.
	for _, x := range theirs.Trusts[:min(len(theirs.Trusts), truststore.MaxHeld)] {
		if trust.IsID(x.ID) {
			ids = append(ids, x.ID)
		}
	}
	return ids
}

// changeKey gives the cluster a new key if that is safe. Otherwise it notes in the report why not. gone names the
// removed nodes, which must not get the new key.
func (c Cluster) changeKey(ctx context.Context, r *trust.Report, gone ...string) {
	var change rekey.KeyChange
	conf, err := c.runningConfig()
	if err == nil && localnode.OnCorosync(c.Env) {
		keys := rekey.Handlers{Node: clusterops.Local{Node: c.ConfigApply}}
		change, err = keys.Change(ctx, rekey.Request{Gone: gone})
	} else if err == nil {
		file, _ := corosyncconf.KeyFile(conf, corosyncconf.Options{})
		if _, err := c.Env.FS.Stat(file); err != nil {
			return // The embedded engine needs no key.
		}
		err = errors.New("it can only be changed while corosync is running")
	}
	if err != nil && c.deferKeyChange(ctx) {
		r.Left = append(r.Left, fmt.Sprintf("the cluster keeps its key for now (%v), and anyone who has it is "+
			"root on all nodes; it changes the key by itself when all its nodes are running", err))
		return
	}
	if err != nil {
		r.Left = append(r.Left, fmt.Sprintf("the cluster keeps its key (%v), and anyone who has it is root on all "+
			`nodes; fix that, then run "haobox security key"`, err))
		return
	}
	r.Done = append(r.Done, strings.TrimSpace(change.Report()))
}

// deferKeyChange leaves the change of the key to the cluster, which need not be running. It reports whether it could.
func (c Cluster) deferKeyChange(ctx context.Context) bool {
	conf, err := config.Load(c.Env.FS, localnode.File(c.Env))
	if err != nil || !localnode.StackOf(c.Env).GeneratesCorosyncConf() {
		return false
	}
	return keystore.Store{Env: c.Env}.NoteExposed(ctx, conf)
}

// Wipe deletes what this machine has of a cluster from which it was removed. It refuses if the cluster is running
// here, or if the machine has another name in it, so that a typo wipes no member. The report has the certificates with
// which this machine was a client.
func (c Cluster) Wipe(ctx context.Context, in WipeRequest) (trust.Report, error) {
	if rpc.OriginOf(ctx).Console != "" {
		in.Home = "" // The user of a console must not choose a directory in which root deletes files.
		if in.Node == "" {
			return trust.Report{}, rpc.Errorf(rpc.Invalid, "name the node to wipe")
		}
	}
	// A machine without a readable cluster.conf, or without an entry there, has no name to compare. The check of the
	// daemons below still protects a running member.
	if conf, err := config.Load(c.Env.FS, config.Path); err == nil && in.Node != "" {
		if own, err := localnode.LocalName(ctx, c.Env, conf); err == nil && own != in.Node {
			return trust.Report{}, fmt.Errorf("this machine is node %s, not %s", own, in.Node)
		}
	}
	if c.isRunning("fenced") || c.isRunning("rgmanager") {
		return trust.Report{}, truststore.ErrRunning
	}
	done := "this machine has no cluster.conf for " + in.Cluster
	var released []string
	// truststore.Wipe calls this function only if it finds a configuration of the cluster, before it deletes anything.
	r, err := truststore.Wipe(c.Env, in.Cluster, in.Keep, in.Home, func() error {
		done = "removed this machine's copies of the configuration, the key and the secrets, and its clients"
		// Without cluster.conf nothing starts at boot, so a failure does no harm.
		_ = systemd.Ctl{Runner: c.Env.Runner}.Run(ctx, "disable", "--now", "haobox-cluster.target")
		const clusterGoesOn = true
		units, err := unitguard.Release(ctx, c.Env, clusterGoesOn)
		released = append(units, ReleaseDatabases(c.Env)...)
		return err
	})
	if err != nil {
		return r, err
	}
	inLuci, err := truststore.WipeLuci(ctx, c.Env, in.Cluster, in.Keep)
	if err != nil {
		r.Left = append(r.Left, err.Error())
	}
	r.Done = slices.Concat([]string{done}, released, inLuci)
	return r, nil
}

// WipeLuci removes this node's cluster from the luci that runs on this machine, and returns what it has done. It is
// the handler of the operation with the same name.
func (c Cluster) WipeLuci(ctx context.Context, _ rpc.None) ([]string, error) {
	conf, err := localnode.RunningConfig(c.Env)
	if err != nil {
		return nil, err
	}
	return truststore.WipeLuci(ctx, c.Env, conf.Name, "")
}
