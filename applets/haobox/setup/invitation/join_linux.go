// This file is the new machine's part in a join. It calls the inviting node in this order:
//  1. Claim and Offer show the token, and get cluster.conf. The machine checks itself and tries the fence devices.
//  2. Enter adds the machine to cluster.conf. This call stays open in the background until the end.
//  3. Fetch gets the files, with the key. The machine writes them and starts the cluster.
//  4. Report says whether that has worked. If not, the inviting node withdraws the entry.
//
// A Visit is the input of each of these calls, and a route is the address and token with which they are made. With the
// option NoStart, a machine that cluster.conf already lists only gets its files, and does not start the cluster.

package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/applets/haobox/setup"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/host"
)

// Joiner is a machine that has an invitation.
type Joiner struct {
	setup.Machine
	setup.Options
	// Trust is for a fence device whose certificate the cluster does not know.
	Trust setup.Trust
	// Host has made the invitation, and listens on Port. With Port 0, ricci's port is tried first, and then SparePort.
	Host       string
	Port       int
	Invitation truststore.Token
}

// JoinOn returns the handler of Join.
func JoinOn(node *configapply.Node) func(context.Context, JoinRequest) (setup.Result, error) {
	return func(ctx context.Context, in JoinRequest) (none setup.Result, err error) {
		j := Joiner{Host: in.Host,
			Options: setup.Options{NodeName: in.Node, Guest: in.Guest, AltNames: in.AltNames}}
		if j.Invitation, err = truststore.ParseToken(in.Token); err != nil {
			return none, rpc.Errorf(rpc.Invalid, "%v", err)
		}
		if j.FenceArgs, err = setup.ParseFenceArgs(in.FenceOptions); err != nil {
			return none, err
		}
		// Host is the inviting node's name in its cluster, which this machine may not know yet. RicciHost is the
		// address at which the console reaches the same node. The token identifies that node under either name.
		if in.RicciHost != "" && setup.Resolve(ctx, node.Env, in.Host) == nil {
			j.Host = in.RicciHost
		}
		return in.Make(ctx, node, func(m setup.Machine) (setup.Result, error) {
			j.Machine = m
			return j.Join(ctx)
		})
	}
}

// Join makes the machine a member of the cluster, and proves that it can fence the others and be fenced. Nothing
// changes on any node before the fence devices have answered. If the node does not get quorum, both sides take
// back what they have done, and the token stays good. On a node of that cluster, Join does what is left to do.
func (j Joiner) Join(ctx context.Context) (setup.Result, error) {
	var none setup.Result
	own, err := setup.OwnConfig(j.Env) // It is nil if this machine has no cluster.conf.
	if err == nil && !j.NoStart {
		err = j.CheckInstalled(ctx)
	}
	startsFresh := own == nil && !j.NoStart
	if err == nil && startsFresh {
		err = j.CheckVacant(ctx) // Its corosync must not belong to another cluster.
	}
	if err != nil {
		return none, err
	}
	if j.hasJoined(ctx, own) {
		return j.resume(ctx, own)
	}
	if !j.NoStart {
		j.AskFirewall(ctx, j.Host)
	}
	j.Sayf("asking %s for the cluster configuration", j.Host)
	way, v, err := j.greet(ctx)
	if err != nil {
		return none, err
	}
	offer, err := ask(ctx, way, Offer, v, nil)
	if err == nil {
		v, err = j.check(ctx, way, v, offer, own)
	}
	if err != nil {
		return none, err
	}
	if j.NoStart {
		return j.copyFiles(ctx, way, v)
	}
	if own != nil { // It may be waiting for quorum with the files of an earlier attempt.
		if err := j.Stop(ctx); err != nil {
			return none, err
		}
	}
	e := j.enter(ctx, way, v)
	defer e.leave()
	wasNode := own != nil && v.Known
	return j.start(ctx, e, offer.Inviter, wasNode)
}

// copyFiles gets and writes the files of a node that is in cluster.conf.
func (j Joiner) copyFiles(ctx context.Context, way route, v Visit) (setup.Result, error) {
	f, err := ask(ctx, way, Enter, v, j.Progress)
	if err != nil {
		return setup.Result{}, err
	}
	conf, err := j.configWith(f, v.Entry.Name)
	if err != nil {
		return setup.Result{}, err
	}
	j.warnOfLayout(conf)
	return setup.ResultOf(conf, v.Entry.Name, setup.NotStarted), f.Write(ctx, j.Env)
}

// configWith returns the cluster.conf among the files f. It fails unless that has the given node.
func (j Joiner) configWith(f setup.Files, node string) (*config.Config, error) {
	conf, err := f.Config()
	if err != nil {
		return nil, fmt.Errorf("read the cluster.conf that %s has sent: %w", j.Host, err)
	}
	if conf.Node(node) == nil {
		return nil, fmt.Errorf("%s has sent a cluster.conf without node %s", j.Host, node)
	}
	return conf, nil
}

// entering is a call of Enter in the background.
type entering struct {
	way   route
	visit Visit
	// ended is done when the call has returned err.
	ended context.Context
	err   error
	// leave ends the call.
	leave func()
}

// enter calls Enter. The call outlasts ctx, so that an interrupted node can still have its entry withdrawn.
func (j Joiner) enter(ctx context.Context, way route, v Visit) *entering {
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	ended, end := context.WithCancel(context.Background())
	e := &entering{way: way, visit: v, ended: ended, leave: func() { cancel(); <-ended.Done() }}
	go func() {
		defer end()
		_, e.err = ask(ctx, way, Enter, v, j.Progress)
	}()
	return e
}

// fetch waits for the node's files, or for the refusal of its entry.
func (e *entering) fetch(ctx context.Context) (setup.Files, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.ended, cancel)()
	f, err := ask(ctx, e.way, Fetch, e.visit, nil)
	if e.ended.Err() != nil {
		err = cmp.Or(e.err, err)
	}
	return f, err
}

// report says what has become of the start, and returns the result of Enter.
func (e *entering) report(ctx context.Context, gaveUp bool) error {
	e.visit.GaveUp = gaveUp
	if _, err := ask(ctx, e.way, Report, e.visit, nil); err != nil {
		return err
	}
	defer context.AfterFunc(ctx, e.leave)()
	<-e.ended.Done()
	return e.err
}

// hasJoined reports whether this machine has quorum in the cluster of own, and so does not use the token.
func (j Joiner) hasJoined(ctx context.Context, own *config.Config) bool {
	if own == nil || j.NoStart {
		return false
	}
	s, err := localnode.Status(ctx, j.Env)
	if err != nil {
		return false
	}
	return s.Quorate && s.Cluster == own.Name
}

// start writes the files, starts the node, and tells the inviting node what has become of that. A machine that
// was a node before keeps its files after a failure.
func (j Joiner) start(ctx context.Context, e *entering, inviter string, wasNode bool) (none setup.Result, err error) {
	name := e.visit.Entry.Name
	f, err := e.fetch(ctx)
	if err != nil {
		return none, err
	}
	conf, err := j.configWith(f, name)
	if err != nil {
		return none, err
	}
	err = f.Write(ctx, j.Env)
	if err == nil {
		err = j.Start(ctx)
	}
	if err != nil && wasNode {
		return none, err
	}
	if err != nil {
		// Retreat stops the node and removes its files, unless it has got quorum after all. The inviting node may
		// withdraw the entry only if that has succeeded.
		retreated, fault := j.Retreat(ctx, f)
		if retreated {
			const gaveUp = true
			reportErr := e.report(context.WithoutCancel(ctx), gaveUp)
			fault = cmp.Or(reportErr, fault)
		}
		if fault != nil {
			j.Sayf("could not roll everything back: %v", fault)
		}
		return none, fmt.Errorf("%w; you can run the command again", err)
	}
	if len(conf.Node(name).Methods) > 0 {
		j.Sayf("proving that %s and %s can fence each other", name, inviter)
	}
	const gaveUp = false
	return j.prove(ctx, conf, name, e.report(ctx, gaveUp))
}

// prove proves the fencing of all nodes from this one. err is the inviting node's result of the join. If that is an
// error, prove only reports it.
func (j Joiner) prove(ctx context.Context, conf *config.Config, name string, err error) (setup.Result, error) {
	if err == nil {
		err = setup.Prove(ctx, j.Env, conf, configapply.NodeNames(conf)...)
	}
	if err != nil {
		return setup.Result{}, fmt.Errorf(`%s is a member, but fencing is not proven: %w; see "haobox fence check"`,
			name, err)
	}
	j.warnOfLayout(conf)
	return setup.ResultOf(conf, name, setup.Started), nil
}

// warnOfLayout says what the cluster still lacks to survive the loss of a site, a host or a link.
func (j Joiner) warnOfLayout(conf *config.Config) {
	for _, text := range conf.LayoutWarnings() {
		j.Sayf("warning: %s", text)
	}
}

// resume completes the join of a node that has quorum already.
func (j Joiner) resume(ctx context.Context, own *config.Config) (setup.Result, error) {
	local, err := localNode(ctx, j.Env, own)
	if err != nil {
		return setup.Result{}, err
	}
	addresses := setup.Resolve(ctx, j.Env, j.Host)
	i := slices.IndexFunc(own.Nodes, func(n config.Node) bool {
		return own.LocalNode(j.Host) == n.Name || slices.ContainsFunc(setup.Resolve(ctx, j.Env, n.Host()),
			func(a netip.Addr) bool { return slices.Contains(addresses, a) })
	})
	switch {
	case i < 0:
		return setup.Result{}, setup.Taken(j.Env, own)
	case own.Nodes[i].Name == local.Name:
		return setup.Result{}, fmt.Errorf("this is %s itself: run the command on the new node", local.Name)
	}
	j.Sayf("%s is already a member of cluster %s; the token is not used", local.Name, own.Name)
	err = j.Start(ctx)
	if err != nil {
		return setup.Result{}, err
	}
	return j.prove(ctx, own, local.Name, nil)
}

// check finds all that would keep this machine out of the offered cluster, and returns v with its entry. own is the
// cluster.conf that this machine already has, or nil.
func (j Joiner) check(ctx context.Context, way route, v Visit, offer Offered, own *config.Config) (Visit, error) {
	f := offer.Files
	conf, err := j.configWith(f, offer.Inviter)
	if err != nil {
		return v, err
	}
	if own != nil && own.Name != conf.Name {
		return v, setup.Taken(j.Env, own)
	}
	if conf.Quorumd != nil && !j.NoStart {
		err = j.QuorumDisk.Find(conf.Quorumd)
		if err != nil {
			return v, fmt.Errorf("cluster %s has a quorum disk, and on this machine %w: attach the disk, and "+
				"run the command again", conf.Name, err)
		}
		err = j.QuorumDisk.CheckWatchdog(conf.Quorumd)
		if err != nil {
			return v, fmt.Errorf("cluster %s needs a watchdog, and on this machine %w", conf.Name, err)
		}
	}
	name, err := j.knownAs(ctx, conf)
	if err != nil {
		return v, err
	}
	v.Entry.Name, v.Known, v.NoStart = name, name != "", j.NoStart
	if v.Known {
		err = j.checkKnown(conf, offer, name)
	} else {
		v.Entry, err = j.checkNew(ctx, way, conf, offer)
		if err == nil {
			err = j.addTo(ctx, &f, conf, &v.Entry, offer.Inviter)
		}
	}
	if err != nil {
		return v, err
	}
	if j.NoStart {
		return v, nil
	}
	// Ask the fence devices about this machine, and about the inviting node.
	err = j.TryOwn(ctx, f, v.Entry.Name)
	if err == nil {
		err = setup.Try(ctx, j.Env, f, offer.Inviter)
	}
	if err == nil && !v.Known {
		j.Sayf("adding node %s with the address %s to cluster %s",
			v.Entry.Name, cmp.Or(v.Entry.Address, v.Entry.Name), conf.Name)
	}
	return v, err
}

// checkKnown checks the join of a machine that cluster.conf already has under that name.
func (j Joiner) checkKnown(conf *config.Config, offer Offered, name string) error {
	if err := checkInvited(offer, name); err != nil {
		return err
	}
	if j.Site != "" && j.Site != conf.SiteOf(name) {
		return fmt.Errorf("node %s is already in cluster.conf, and not in site %s: omit --site, "+
			`or change its attribute "site" with "haobox config edit" on a member`, name, j.Site)
	}
	if j.describesEntry() {
		j.Sayf("node %s is already in cluster.conf, and keeps its address and its fencing", name)
	}
	return nil
}

// checkNew checks the join of a machine that is not in cluster.conf, and returns its entry.
func (j Joiner) checkNew(ctx context.Context, way route, conf *config.Config, offer Offered) (setup.Entry, error) {
	e, err := j.newEntry(ctx, way, conf.Node(offer.Inviter))
	if err == nil {
		err = checkInvited(offer, e.Name)
	}
	if err == nil && j.NoStart {
		err = errors.New("the cluster would miss the vote of a new node that does not start: omit --no-start")
	}
	return e, err
}

// checkInvited fails if the invitation is for another node than name. One that names no node is for any.
func checkInvited(offer Offered, name string) error {
	if offer.Node == "" || sameHost(offer.Node, name) {
		return nil
	}
	return fmt.Errorf("node %s was invited, and this machine, %s, is not that node: go to the right "+
		"machine, or correct the host name; then invite again", offer.Node, name)
}

// describesEntry reports whether the person has given options that only a new entry in cluster.conf can take.
func (j Joiner) describesEntry() bool {
	hasAddresses := j.Address != "" || len(j.AltNames) > 0
	hasFencing := j.Guest != "" || j.Trust.CAFile != "" || len(j.FenceArgs) > 0
	return hasAddresses || hasFencing
}

// addTo adds the new node to f, whose configuration is conf. It finds the guest of e, if nobody has named it, and
// settles how the nodes know its fence devices.
func (j Joiner) addTo(ctx context.Context, f *setup.Files, conf *config.Config, e *setup.Entry, inviter string) error {
	like := e.FencedLike(conf, inviter)
	describesFencing := j.NamesGuest() || len(j.FenceArgs) > 0
	if describesFencing && len(conf.Node(like).Methods) == 0 {
		return fmt.Errorf("%s has no fence device, so the new node gets none: omit --guest and KEY=VALUE", like)
	}
	if !j.NamesGuest() {
		if err := j.FindGuest(ctx, *f, like, e); err != nil {
			return err
		}
	}
	add := func() error {
		doc := conf.Doc.Clone()
		passwords, err := setup.AddNode(doc, *e, inviter)
		if err == nil {
			f.Conf = doc.Bytes()
			f.Keep(passwords)
			_, err = f.AddCA(*e)
		}
		return err
	}
	if err := add(); err != nil {
		return err
	}
	// SettleTrust needs the node in f, and may change e. So the node is added once more afterwards.
	if err := j.SettleTrust(ctx, *f, j.Trust, e); err != nil {
		return err
	}
	return add()
}

// knownAs returns the name under which conf has this machine, or "" if it is a new node. It finds the node as
// "cman_tool join" does.
func (j Joiner) knownAs(ctx context.Context, conf *config.Config) (string, error) {
	hostname, err := j.Env.Hostname()
	if err != nil {
		return "", fmt.Errorf("ask for the host name: %w", err)
	}
	machine := localnode.Names{Host: cmp.Or(j.NodeName, hostname), Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(ctx, a) },
		Lookup:  func(name string) []netip.Addr { return setup.Resolve(ctx, j.Env, conf.Node(name).Host()) }}
	name, found := localnode.FindLocal(configapply.NodeNames(conf), machine)
	if !found {
		return "", nil
	}
	n := conf.Node(name)
	if !j.NoStart && !localnode.StackOf(j.Env).CanRunAs(name, machine) {
		return "", fmt.Errorf("cluster %s already has a node %s, at %s, which is not an address of this machine: "+
			`give this machine another host name, or run "haobox node remove %[2]s" on a member`,
			conf.Name, name, n.Host())
	}
	return name, nil
}

// newEntry returns the entry of a new node, whose address reaches that of the inviting node.
func (j Joiner) newEntry(ctx context.Context, way route, inviter *config.Node) (setup.Entry, error) {
	// The cluster will use the inviting node's address from cluster.conf, which need not be the one that we have
	// called.
	peer := way.reached
	if all := setup.Resolve(ctx, j.Env, inviter.Host()); len(all) > 0 && !slices.Contains(all, peer) {
		peer = all[0]
	}
	e, err := j.Entry(ctx, j.Options, peer)
	if err != nil || e.Address == "" {
		return e, err
	}
	// Entry has formatted the address, so it parses.
	conn, err := dialer(netip.MustParseAddr(e.Address)).DialContext(ctx, "tcp", way.at(peer.String()))
	if err != nil {
		return e, fmt.Errorf("the address %s does not reach node %s at %v: %w; specify another with --address",
			e.Address, inviter.Name, peer, err)
	}
	return e, conn.Close()
}
