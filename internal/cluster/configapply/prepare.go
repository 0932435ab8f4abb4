//go:build linux

// This file gives a node the cluster's configuration before its corosync joins. A node that was down during a change
// would otherwise come back with old nodes, fence devices and services.
//
// If a check finds that the node must not join, the node "stays out" until a later preparation passes; see package
// stayout. The "sample" is the one-node cluster that corosync's package starts after its installation.

package configapply

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/internal/cluster/lineage"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/machineid"
	"github.com/haobox/haobox/internal/cluster/stayout"
	"github.com/haobox/haobox/platform/corosync"
)

// joinPatience and bootPatience bound the wait for the other nodes when no quorate member answers. Machines
// that get power at the same moment differ by some seconds.
const (
	joinPatience = 2 * time.Second
	bootPatience = 10 * time.Second
)

// preparation is one call of PrepareBoot or PrepareJoin.
type preparation struct {
	*operation
	// unattended is true for PrepareBoot. Nobody is there to fix a broken file, so the node goes on with its last one.
	unattended bool
	// patience is how long to wait for the other nodes.
	patience time.Duration
	// reloading is true if corosync is running, and will load the new corosync.conf.
	reloading bool
	// keepsCorosync is true if somebody else has written corosync.conf.
	keepsCorosync bool
	// diskOverruled is true if the node goes on although the quorum disk knows a newer configuration.
	// catchUp.askDisk sets it.
	diskOverruled bool
}

// PrepareBoot fetches the cluster's configuration from the other nodes, and makes corosync.conf of it. It runs
// before systemd starts corosync, and again if a node that waits for quorum hears of a newer file: corosync then
// reloads. It changes nothing in a cluster that has quorum.
func (n *Node) PrepareBoot(ctx context.Context, o Options) error {
	p := &preparation{operation: n.begin(o), unattended: true, patience: bootPatience}
	// "cman_tool join" is starting corosync, and has just done the preparation with its own options.
	if localnode.Prepared(n.Env) {
		return nil
	}
	old, err := n.Env.FS.ReadFile(corosyncconf.Path)
	foreign := err == nil && corosyncconf.Foreign(old)
	// A node whose corosync.conf somebody else has written needs no preparation, unless it is marked as keeping that
	// file, as it is after haobox has taken over an existing cluster.
	if foreign && !localnode.KeepsCorosyncConf(n.Env) {
		p.infof(`%s was not generated from cluster.conf and is left alone; "cman_tool join" replaces it`,
			corosyncconf.Path)
		p.keepsCorosync = true
		if stayout.Current(n.Env.FS) == nil { // Otherwise the checks must run, because only they let the node back in.
			return nil
		}
	}
	c, err := localnode.DialCorosync(ctx)
	if errors.Is(err, corosync.ErrNotRunning) {
		return p.run(ctx)
	}
	if err != nil {
		return localnode.CannotConnect(n.Env, err)
	}
	// The connection has only served to find out that corosync is running.
	c.Close()
	if n.runsSample(ctx) {
		return p.replaceSample(ctx)
	}
	status, err := localnode.Status(ctx, n.Env)
	if err != nil {
		return err
	}
	if status.Quorate && stayout.Current(n.Env.FS) == nil {
		return nil
	}
	// corosync is running, but lacks quorum or should be out. Catch up with the others, and have it reload.
	p.reloading = true
	before, _ := n.loadRunning() // It is nil if no daemon has run yet.
	err = p.run(ctx)
	if err != nil {
		return err
	}
	err = n.ReloadCorosync(ctx)
	if err != nil {
		return fmt.Errorf("%w: %w", errLoading, err)
	}
	return n.followQdevice(ctx, before)
}

// PrepareJoin is like PrepareBoot, for a command that starts corosync afterwards while a person waits. It refuses a
// broken cluster.conf. The error is ErrAlreadyActive if corosync runs any cluster but the sample of its package.
func (n *Node) PrepareJoin(ctx context.Context, o Options) error {
	p := &preparation{operation: n.begin(o), patience: joinPatience}
	c, err := localnode.DialCorosync(ctx)
	if errors.Is(err, corosync.ErrNotRunning) {
		return p.run(ctx)
	}
	if err != nil {
		return localnode.CannotConnect(n.Env, err)
	}
	c.Close()
	if !n.runsSample(ctx) {
		return ErrAlreadyActive
	}
	return p.replaceSample(ctx)
}

// runsSample reports whether corosync runs the sample cluster of its package.
func (n *Node) runsSample(ctx context.Context) bool {
	conf, _ := localnode.RunningConfig(n.Env) // configure says what is wrong with the file.
	m, err := localnode.Match(ctx, n.Env, conf, corosync.Config{Limit: localnode.CallLimit})
	return err == nil && m.Sample
}

// replaceSample writes corosync.conf and then ends the sample cluster. At a boot, systemd starts corosync again,
// together with the units that need it.
func (p *preparation) replaceSample(ctx context.Context) error {
	err := p.run(ctx)
	if err != nil {
		return err
	}
	p.infof("corosync is running its package's sample cluster; replacing it")
	err = localnode.EndCorosync(ctx, p.Env, p.unattended)
	if err != nil {
		return fmt.Errorf("stop the sample cluster: %v; stop corosync and try again", err)
	}
	return nil
}

// run configures the node, and keeps it out of the cluster if a check returns a *stayout.Reason.
func (p *preparation) run(ctx context.Context) error {
	err := p.configure(ctx)
	if errors.As(err, new(*stayout.Reason)) && p.fetchKey(ctx) {
		err = p.configure(ctx)
	}
	booting := p.unattended && !p.reloading
	switch {
	case err == nil:
		return stayout.End(p.Env.FS)
	case errors.As(err, new(*stayout.Reason)):
		return p.stayOut(ctx, err)
	case booting && ctx.Err() == nil:
		p.recordFailure(err)
	}
	return err
}

// recordFailure records a failure at a boot as a reason to stay out, although it is not a *stayout.Reason. It is then
// reported and tried again like those. corosync.conf stays, because nothing shows that it is wrong.
func (p *preparation) recordFailure(failure error) {
	if _, err := p.Env.FS.Lstat(p.file()); err != nil {
		return // This machine has no cluster.
	}
	redactor := config.NewRedactor()
	if conf, err := p.loadOwn(); err == nil {
		redactor = conf.Redactor()
	}
	err := stayout.Record(p.Env.FS, &stayout.Reason{
		Text:   redactor.Text(failure.Error()),
		Remedy: `fix that and run "haobox cluster start"; see "haobox doctor" and "journalctl -u haobox-config"`,
	})
	if err != nil {
		p.infof("warning: record why this node cannot start: %v", err)
	}
}

// stayOut acts on the *stayout.Reason in err, if it has one. It returns err.
func (p *preparation) stayOut(ctx context.Context, err error) error {
	var reason *stayout.Reason
	if !errors.As(err, &reason) {
		return err
	}
	wasIn := !stayout.HasBegun(p.Env.FS)
	stayErr := stayout.Begin(p.Env.FS, reason)
	// corosync is running, and has to end. A restart stops the daemons in order. The start then repeats the
	// preparation, which keeps the node out unless it can catch up.
	if p.reloading && wasIn {
		const restart = true
		stayErr = errors.Join(stayErr, localnode.EndCorosync(ctx, p.Env, restart))
	}
	if stayErr != nil {
		p.infof("warning: keep this node out of the cluster: %v", stayErr)
	}
	return err
}

// configure finds the cluster's configuration, and makes corosync.conf and the running configuration of it.
func (p *preparation) configure(ctx context.Context) error {
	own, fromFile, err := p.initialConfig(ctx)
	if err == nil {
		err = p.checkKey(ctx, own)
	}
	if err != nil {
		return err
	}
	// misfit says that this machine is not in its own file. That is no failure yet: if the node has got another name
	// or address while it was off, the file of the other nodes lists it.
	local, misfit := p.localName(ctx, own)
	conf, crypto, err := p.findClusterConfig(ctx, own, local, fromFile)
	// findClusterConfig returns the pointer own itself unless it has taken the file of another node.
	listedNowhere := conf == own && misfit != nil
	if err != nil || listedNowhere {
		// explainMisfit is nil only if misfit is. It comes first, because a machine that is not in its own file has
		// asked the others without a name, and their refusal would not say what is wrong.
		return cmp.Or(p.explainMisfit(ctx, own, misfit), err)
	}
	if conf != own {
		local, err = p.findAgain(ctx, own.Node(local), conf)
		if err != nil {
			return &stayout.Reason{Text: err.Error(), Remedy: wipeRemedy}
		}
	}
	err = machineid.Check(p.Env.FS, conf, local).Err()
	if err != nil {
		// This machine is a clone, or has moved. If it later gets a cluster of its own, it must not send packets to
		// the original's nodes as if they were its former ones, so it forgets their addresses.
		p.updateLineage(conf, func(r *lineage.Record) { r.Endpoints = nil })
		return err
	}
	if p.reloading {
		err = localnode.CheckIdentity(ctx, p.Env, conf, corosync.Config{Limit: localnode.CallLimit})
		if err != nil {
			return notReloading(err)
		}
	}
	if !p.keepsCorosync {
		err = p.writeCorosync(ctx, conf, local, crypto)
		if err != nil {
			return err
		}
	}
	logging := conf.Logging("corosync")
	if logging.ToLogfile {
		err = p.Env.FS.MkdirAll(path.Dir(logging.Logfile), 0o755)
		if err != nil {
			return fmt.Errorf("create corosync's log directory: %w", err)
		}
	}
	// The quorum disk still names a newer configuration, and qdiskd will read that again, possibly while the other
	// nodes are silent. Record the decision to overrule the disk, so that qdiskd does not keep the node out then.
	if p.diskOverruled {
		err = p.Choose(Choice{From: local, Overrule: true})
	}
	saveErr := p.saveRunning(nil, conf) // corosync.conf is written, so the daemons need the same configuration.
	return cmp.Or(err, saveErr)
}

// findAgain returns the name of this machine in conf, the file of the other nodes. was is its node in its own file, or
// nil. If conf lacks that name, it accepts only a renamed node with the same ID.
func (p *preparation) findAgain(ctx context.Context, was *config.Node, conf *config.Config) (string, error) {
	local, err := p.localName(ctx, conf)
	if was == nil || conf.Node(was.Name) != nil {
		return local, err
	}
	switch now := conf.NodeByID(was.ID); {
	case now == nil:
		return "", fmt.Errorf("node %s is no longer in the cluster's configuration, which has version %d",
			was.Name, conf.Version)
	case now.Name != local:
		return "", fmt.Errorf("node %s is no longer in the cluster's configuration, which has %s in its place; "+
			"if that is this machine, give it that host name and the address %s", was.Name, now.Name, now.Host())
	}
	return local, nil
}

// Forget removes what this node has made of its cluster.conf, so that nothing starts that cluster again.
func (n *Node) Forget(o Options) {
	op := n.begin(o)
	_ = stayout.End(op.Env.FS) // The next preparation does that too.
	files := []string{config.RunningPath, LastPath, seenPath, lineage.Path, corosyncconf.GeneratedPath}
	old, err := op.Env.FS.ReadFile(corosyncconf.Path)
	if err == nil && corosyncconf.Ours(old) {
		files = append(files, corosyncconf.Path)
	}
	for _, file := range files {
		err := op.Env.FS.Remove(file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			op.infof("%v; remove that file by hand", err)
		}
	}
}

// initialConfig returns the configuration with which this node asks the others. fromFile is true if that is
// cluster.conf, and false if it is the one that the node used last.
func (p *preparation) initialConfig(ctx context.Context) (conf *config.Config, fromFile bool, err error) {
	conf, err = p.loadOwn()
	if err == nil && !p.validate(ctx, conf, config.Options{}, (*config.Report).Joinable) {
		err = fmt.Errorf("%w, %w", errNotJoining, ErrInvalid)
	}
	last, lastErr := p.loadLast()
	canFallBack := p.unattended && lastErr == nil
	switch {
	case err != nil && !canFallBack:
		return nil, false, err
	case err != nil:
		p.infof("%v; continuing with version %d, which this node used last", err, last.Version)
		return last, false, nil
	case lastErr == nil && p.neverActivated(ctx, conf, last):
		p.infof("%s, version %d, was never activated; joining the cluster with its active configuration",
			p.file(), conf.Version)
		return last, false, nil
	}
	return conf, true, nil
}

// neverActivated reports whether file is an edit that the cluster has not activated. last is the configuration
// that this node used last. The question goes out with last, because an edited port, key or cluster name would not
// reach the cluster.
func (p *preparation) neverActivated(ctx context.Context, file, last *config.Config) bool {
	if file.Version < last.Version || confchange.Same(file.Doc, last.Doc) {
		return false
	}
	local, err := p.localName(ctx, last)
	if err != nil {
		return false
	}
	quorate := p.quoratePeers(ctx, last, local)
	if len(quorate) == 0 {
		return p.unattended && p.isLeftover(file)
	}
	// The cluster has not activated the file if it has quorum with an older version. If the edit has not raised the
	// version, the cluster shows that by still having the version of last.
	return slices.ContainsFunc(quorate, func(peer Packet) bool {
		return peer.Version < file.Version || peer.Version == last.Version
	})
}

// quoratePeers returns the answers of the other nodes of conf that have quorum, sorted by name. It needs no corosync.
func (op *operation) quoratePeers(ctx context.Context, conf *config.Config, local string) (quorate []Packet) {
	state := PeerState{Keys: KeysOf(op.Env, conf), Own: Packet{Node: local}}
	peers, err := OpenPeers(anyPort, func() PeerState { return state }, nil)
	if err != nil {
		return nil // That is as if no node answered.
	}
	defer peers.Close()
	answers := peers.QueryVersions(ctx, op.Env.Clock, joinPatience, op.peerAddresses(ctx, conf, local))
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		if answers[name].State == Quorate {
			quorate = append(quorate, answers[name])
		}
	}
	return quorate
}
