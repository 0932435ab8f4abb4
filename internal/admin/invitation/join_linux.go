package invitation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/haobox/haobox/internal/admin/setup"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform/host"
)

// Joiner is a machine that has an invitation.
type Joiner struct {
	setup.Machine
	setup.Options
	// Host has made the invitation, and listens on Port.
	Host       string
	Port       int
	Invitation truststore.Token
}

// Join makes the machine a member of the cluster, and proves that it can fence the others and be fenced. Nothing
// changes on any node before the fence devices have answered. If the node does not get quorum, both sides take
// back what they have done, and the token stays good. On a node of that cluster, Join does what is left to do.
func (j Joiner) Join(ctx context.Context) (setup.Result, error) {
	var none setup.Result
	own, err := setup.OwnConfig(j.Env)
	if err == nil && !j.NoStart {
		err = j.CanStart(ctx)
	}
	if err == nil && own == nil && !j.NoStart {
		err = j.CheckVacant(ctx)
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
	j.Sayf("asking %s for the cluster", j.Host)
	w, offer, err := j.greet(ctx, request{})
	if err != nil {
		return none, err
	}
	defer w.Close()
	// Until this node has files, an interruption need not be told.
	keepOpen := context.AfterFunc(ctx, func() { w.Close() })
	defer keepOpen()
	r, err := j.check(ctx, w, offer, own)
	if err != nil {
		return none, err
	}
	if own != nil && !j.NoStart { // It may be waiting for quorum with the files of an earlier attempt.
		err = j.Stop(ctx)
		if err != nil {
			return none, err
		}
	}
	a, err := j.ask(w, r)
	if err != nil {
		return none, err
	}
	if a.Files == nil || !keepOpen() {
		return none, cmp.Or(ctx.Err(), fmt.Errorf("%s has sent no files: update haobox there", j.Host))
	}
	return j.start(ctx, w, *a.Files, r.Entry.Name, offer.Inviter, own != nil && r.Known)
}

// hasJoined reports whether this machine has quorum in the cluster of own, and so does not use the token.
func (j Joiner) hasJoined(ctx context.Context, own *config.Config) bool {
	if own == nil || j.NoStart {
		return false
	}
	s, err := localnode.Status(ctx, j.Env)
	return err == nil && s.Quorate && s.Cluster == own.Name
}

// start writes the files, starts the node, and tells the inviting node what has become of that. A machine that
// was a node before keeps its files after a failure.
func (j Joiner) start(
	ctx context.Context, w wire, f setup.Files, name, inviter string, wasNode bool,
) (setup.Result, error) {
	var none setup.Result
	conf, err := f.Config()
	if err != nil || conf.Node(name) == nil {
		return none, fmt.Errorf("%s has sent a cluster.conf without node %s", j.Host, name)
	}
	err = f.Write(j.Env)
	if j.NoStart {
		return setup.ResultOf(conf, name, false), err
	}
	if err == nil {
		err = j.Start(ctx)
	}
	if err != nil && wasNode {
		return none, err
	}
	if err != nil {
		done, fault := j.Retreat(ctx, f)
		if done {
			_, untold := j.ask(w, request{GaveUp: true})
			fault = cmp.Or(untold, fault)
		}
		if fault != nil {
			j.Sayf("could not roll everything back: %v", fault)
		}
		return none, fmt.Errorf("%w; the same command can be run again", err)
	}
	defer context.AfterFunc(ctx, func() { w.Close() })()
	if len(conf.Node(name).Methods) > 0 {
		j.Sayf("proving that %s and %s can fence each other", name, inviter)
	}
	_, err = j.ask(w, request{Started: true})
	return j.prove(ctx, conf, name, err)
}

// prove proves the fencing of all nodes from this one, unless there is an earlier fault.
func (j Joiner) prove(ctx context.Context, conf *config.Config, name string, err error) (setup.Result, error) {
	if err == nil {
		err = setup.Prove(ctx, j.Env, conf, rollout.NodeNames(conf)...)
	}
	if err != nil {
		return setup.Result{}, fmt.Errorf(`%s is a member, but fencing is not proven: %w; see "haobox fence check"`,
			name, err)
	}
	return setup.ResultOf(conf, name, true), nil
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
	j.Sayf("%s is a member of cluster %s already; the token is not used", local.Name, own.Name)
	err = j.Start(ctx)
	if err != nil {
		return setup.Result{}, err
	}
	return j.prove(ctx, own, local.Name, nil)
}

// ask sends a request and returns its answer.
func (j Joiner) ask(w wire, r request) (a answer, err error) {
	err = w.send(r, talkLimit)
	for err == nil {
		a = answer{}
		err = w.receive(&a, talkLimit)
		switch {
		case err != nil:
			continue
		case a.Error != "":
			return a, fmt.Errorf("%s says: %s", j.Host, a.Error)
		case a.Progress == "":
			return a, nil
		}
		j.Progress(a.Progress)
	}
	return a, fmt.Errorf("talk to %s: %w; the same command can be run again", j.Host, err)
}

// check finds all that would keep this machine out of the offered cluster, and returns its request to join.
func (j Joiner) check(ctx context.Context, w wire, offer answer, own *config.Config) (r request, err error) {
	if offer.Files == nil {
		return r, fmt.Errorf("%s has sent no cluster.conf: update haobox there", j.Host)
	}
	f := *offer.Files
	conf, err := f.Config()
	if err != nil || conf.Node(offer.Inviter) == nil {
		return r, fmt.Errorf("%s has sent a cluster.conf that it is not in", j.Host)
	}
	if own != nil && own.Name != conf.Name {
		return r, setup.Taken(j.Env, own)
	}
	if conf.Quorumd != nil && !j.NoStart {
		err = j.QuorumDisk.Find(conf.Quorumd)
		if err != nil {
			return r, fmt.Errorf("cluster %s has a quorum disk, and on this machine %w: attach the disk, and "+
				"run the command again", conf.Name, err)
		}
	}
	name, err := j.knownAs(ctx, conf)
	if err != nil {
		return r, err
	}
	r = request{Entry: &setup.Entry{Name: name}, Known: name != "", NoStart: j.NoStart}
	if !r.Known {
		*r.Entry, err = j.newEntry(ctx, w, conf.Node(offer.Inviter))
	}
	switch {
	case offer.Node != "" && (r.Known || err == nil) && !sameHost(offer.Node, r.Entry.Name):
		return r, fmt.Errorf("node %s was invited, and this machine, %s, is not that node: go to the right "+
			"machine, or correct the host name; then invite again", offer.Node, r.Entry.Name)
	case err != nil:
		return r, err
	case r.Known && (j.Guest+j.Address != "" || len(j.FenceArgs)+len(j.AltNames) > 0):
		j.Sayf("node %s is in cluster.conf already, and keeps its address and its fencing", name)
	case !r.Known && j.NoStart:
		return r, errors.New("the cluster would miss the vote of a new node that does not start: leave out --no-start")
	case !r.Known:
		err = j.addTo(ctx, &f, conf, r.Entry, offer.Inviter)
		if err != nil {
			return r, err
		}
	}
	if j.NoStart {
		return r, nil
	}
	err = j.TryOwn(ctx, f, r.Entry.Name)
	if err == nil {
		err = setup.Try(ctx, j.Env, f, offer.Inviter)
	}
	if err == nil && !r.Known {
		j.Sayf("adding node %s with the address %s to cluster %s", r.Entry.Name, r.Entry.Address, conf.Name)
	}
	return r, err
}

// addTo adds the new node to f, whose configuration is conf. It finds the guest of e, if nobody has named it.
func (j Joiner) addTo(ctx context.Context, f *setup.Files, conf *config.Config, e *setup.Entry, inviter string) error {
	if len(conf.Node(inviter).Methods) == 0 && (j.NamesGuest() || len(j.FenceArgs) > 0) {
		return fmt.Errorf("%s has no fence device, so the new node gets none: leave out --guest and KEY=VALUE",
			inviter)
	}
	if !j.NamesGuest() {
		if err := j.FindGuest(ctx, *f, inviter, e); err != nil {
			return err
		}
	}
	passwords, err := setup.AddNode(conf.Doc, *e, inviter)
	if err != nil {
		return err
	}
	f.Conf = conf.Doc.Bytes()
	f.Keep(passwords, j.Env.Clock.Now())
	return nil
}

// knownAs returns the name under which conf has this machine, or "" if it is a new node. It finds the node as
// "cman_tool join" does.
func (j Joiner) knownAs(ctx context.Context, conf *config.Config) (string, error) {
	hostname, err := j.Env.Hostname()
	if err != nil {
		return "", fmt.Errorf("ask for the host name: %w", err)
	}
	machine := localnode.Names{Host: hostname, Local: host.Local(),
		Reverse: func(a netip.Addr) []string { return host.Names(ctx, a) },
		Lookup:  func(name string) []netip.Addr { return setup.Resolve(ctx, j.Env, conf.Node(name).Host()) }}
	name, found := localnode.FindLocal(rollout.NodeNames(conf), machine)
	if !found {
		return "", nil
	}
	n := conf.Node(name)
	if !j.NoStart && !localnode.Resolves(name, machine) {
		return "", fmt.Errorf("cluster %s has a node %s already, at %s, which is not an address of this machine: "+
			`give this machine another host name, or run "haobox node remove %[2]s" on a member`,
			conf.Name, name, n.Host())
	}
	return name, nil
}

// newEntry returns the entry of a new node, whose address reaches that of the inviting node.
func (j Joiner) newEntry(ctx context.Context, w wire, inviter *config.Node) (setup.Entry, error) {
	reached := w.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	peer := reached
	if all := setup.Resolve(ctx, j.Env, inviter.Host()); len(all) > 0 && !slices.Contains(all, reached) {
		peer = all[0]
	}
	e, err := j.Entry(ctx, j.Options, peer)
	if err != nil {
		return e, err
	}
	conn, err := j.dial(ctx, peer.String(), netip.AddrPortFrom(netip.MustParseAddr(e.Address), 0))
	if err != nil {
		return e, fmt.Errorf("the address %s does not reach node %s at %v: give another with --address",
			e.Address, inviter.Name, peer)
	}
	return e, conn.Close()
}
