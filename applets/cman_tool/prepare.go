//go:build linux

package cmantool

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"path"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/platform/corosync"
)

const (
	// lastPath has the configuration that this node used last: what it boots
	// with when somebody left a broken cluster.conf.
	lastPath = "/var/lib/haobox/cluster.conf"
	// preparedPath is there while join starts corosync: its unit asks for
	// "prepare", which would undo the options of join.
	preparedPath = "/run/haobox/prepared"

	// joinPatience and bootPatience bound the wait for the other nodes when no
	// quorate member answers. Machines that get power at the same moment differ
	// by some seconds.
	joinPatience = 2 * time.Second
	bootPatience = 10 * time.Second
)

// prepare makes corosync.conf before corosync starts. A corosync that runs
// without quorum loads the new file, and the sample cluster is replaced.
func (t *tool) prepare() error {
	if _, err := t.env.FS.Stat(preparedPath); err == nil {
		return nil
	}
	if old, err := t.env.FS.ReadFile(corosyncconf.Path); err == nil && corosyncconf.Foreign(old) {
		fmt.Fprintf(t.env.Stderr, "%s: %s was not made from cluster.conf and is left alone; "+
			"\"cman_tool join\" replaces it\n", t.name, corosyncconf.Path)
		return nil
	}
	c, err := corosync.DialCfg(t.ctx, corosync.Config{Limit: callLimit})
	if errors.Is(err, corosync.ErrNotRunning) {
		return t.configure(bootPatience, false)
	}
	if err != nil {
		return t.cannotOpen(err)
	}
	defer c.Close()
	if t.onSample() {
		return t.replaceSample(bootPatience)
	}
	if s, err := t.status(); err != nil || s.Quorate {
		return err
	}
	if err := t.configure(bootPatience, true); err != nil {
		return err
	}
	if err := c.Reload(t.ctx); err != nil {
		return t.die("Error loading configuration in corosync/cman: %v", err)
	}
	return nil
}

// configure finds the cluster's configuration and makes corosync.conf of it.
// reload says that a corosync that runs will load the file.
func (t *tool) configure(patience time.Duration, reload bool) error {
	cfg, whole, err := t.first()
	if err != nil {
		return err
	}
	if last := t.stillRunning(cfg); last != nil {
		cfg, whole = last, false
	}
	local, err := t.local(cfg)
	if err != nil {
		return err
	}
	// What the cluster uses wins over what is written here.
	crypto := localnode.Crypto(t.env)
	if cfg, err = t.agree(cfg, local, patience, whole, &crypto); err != nil {
		return t.die("%v", err)
	}
	if cfg.Node(local) == nil {
		if !reload {
			t.forgetCluster()
		}
		return t.die("node %s is no longer in the cluster's configuration, which has version %d", local, cfg.Version)
	}
	if reload {
		if err := localnode.CheckIdentity(t.ctx, t.env, cfg, corosync.Config{Limit: callLimit}); err != nil {
			return t.die("Not reloading, %v", err)
		}
	}
	conf, err := t.translate(cfg, local, crypto)
	if err != nil {
		return err
	}
	if err := t.install(conf); err != nil {
		return err
	}
	if l := cfg.Logging("corosync"); l.ToLogfile {
		if err := t.env.FS.MkdirAll(path.Dir(l.Logfile), 0o755); err != nil {
			return t.die("make the folder of corosync's log: %v", err)
		}
	}
	return t.keepRunning(cfg)
}

// forgetCluster removes the copies with which a node that was removed would start its old cluster:
// systemd may start corosync although this command fails. Two such nodes could fence a real one.
func (t *tool) forgetCluster() {
	files := []string{config.RunningPath, lastPath}
	if old, err := t.env.FS.ReadFile(corosyncconf.Path); err == nil && corosyncconf.Ours(old) {
		files = append(files, corosyncconf.Path)
	}
	for _, file := range files {
		if err := t.env.FS.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
			fmt.Fprintf(t.env.Stderr, "%s: %v; remove that file by hand\n", t.name, err)
		}
	}
}

// first is the configuration to begin with. At a boot that is the last one that
// worked if the file is broken; whole says that it is the file.
func (t *tool) first() (cfg *config.Config, whole bool, err error) {
	cfg, err = t.load(t.file(), "configuration")
	if err == nil {
		err = t.validate(cfg, config.Options{}, "Not joining, configuration is not valid", (*config.Report).Joinable)
	}
	if err == nil || t.command != "prepare" {
		return cfg, true, err
	}
	cfg, lastErr := t.load(lastPath, "last configuration")
	if lastErr != nil {
		return nil, false, err
	}
	fmt.Fprintf(t.env.Stderr, "%v; going on with version %d, which this node used last\n", err, cfg.Version)
	return cfg, false, nil
}

// stillRunning returns the configuration that this node used last, if the file was edited since and
// the cluster runs without that edit. With another port, key or name, the file would not find the cluster.
func (t *tool) stillRunning(file *config.Config) *config.Config {
	last, err := t.load(lastPath, "last configuration")
	if err != nil || file.Version < last.Version || confchange.Same(file.Doc, last.Doc) {
		return nil
	}
	local, err := t.local(last)
	if err != nil {
		return nil
	}
	for _, m := range t.quorateNodes(last, local) {
		if m.Version < file.Version || m.Version == last.Version {
			fmt.Fprintf(t.env.Stderr,
				"%s: %s, version %d, was never activated; joining the cluster with the configuration that it runs\n",
				t.name, t.file(), file.Version)
			return last
		}
	}
	return nil
}

// quorateNodes returns the answers of the other nodes of cfg that have quorum, sorted by name. It works without
// corosync.
func (t *tool) quorateNodes(cfg *config.Config, local string) (out []rollout.Packet) {
	k := rollout.PeerState{Keys: rollout.KeysOf(t.env, cfg), Own: rollout.Packet{Node: local}}
	p, err := rollout.OpenPeers(0, func() rollout.PeerState { return k }, nil)
	if err != nil {
		return nil // like nodes that do not answer
	}
	defer p.Close()
	answers := p.Survey(t.ctx, t.env.Clock, joinPatience, t.addresses(cfg, local))
	for _, name := range slices.Sorted(maps.Keys(answers)) {
		if answers[name].State == rollout.Quorate {
			out = append(out, answers[name])
		}
	}
	return out
}

// agree asks the other nodes which configuration the cluster uses. A newer one
// replaces the file, unless that is broken: somebody may be editing it.
func (t *tool) agree(
	cfg *config.Config, local string, patience time.Duration, whole bool, crypto *corosyncconf.Crypto,
) (*config.Config, error) {
	nodes := t.addresses(cfg, local)
	if len(nodes) == 0 {
		return cfg, nil
	}
	var mu sync.Mutex
	know := func(cfg *config.Config) rollout.PeerState {
		return rollout.PeerState{
			Keys: rollout.KeysOf(t.env, cfg), Own: rollout.OwnPacket(t.env, local, cfg), File: cfg.Doc.Bytes(),
		}
	}
	k := know(cfg)
	known := func() rollout.PeerState { mu.Lock(); defer mu.Unlock(); return k }
	p, err := rollout.OpenPeers(rollout.PeerPort(cfg), known, nil)
	if err != nil { // a daemon answers already
		p, err = rollout.OpenPeers(0, known, nil)
	}
	if err != nil {
		return nil, err
	}
	defer p.Close()
	err = p.Agree(t.ctx, t.env.Clock, patience, nodes, func(file []byte, from rollout.Packet) error {
		doc, err := config.Parse("cluster.conf of "+from.Node, file)
		if err != nil {
			return err
		}
		next := config.Decode(doc)
		if next.Name != cfg.Name || next.Version != from.Version {
			return fmt.Errorf("it belongs to cluster %s, version %d", next.Name, next.Version)
		}
		switch {
		case !whole:
			fmt.Fprintf(t.env.Stderr, "%s: using cluster.conf of node %s, version %d; %s stays as it is\n",
				t.name, from.Node, next.Version, t.file())
		case next.Version < cfg.Version:
			fmt.Fprintf(t.env.Stderr,
				"%s: the cluster uses version %d of cluster.conf, and so does this node; to activate version %d of "+
					"%s, run \"cman_tool version -r\"\n", t.name, next.Version, cfg.Version, t.file())
		default:
			if err := t.replace(file); err != nil {
				return err
			}
			fmt.Fprintf(t.env.Stderr, "%s: %s had version %d; took version %d from node %s\n",
				t.name, t.file(), cfg.Version, next.Version, from.Node)
		}
		mu.Lock()
		defer mu.Unlock()
		cfg, k = next, know(next)
		return nil
	}, func(m rollout.Packet) { *crypto = m.Crypto })
	return cfg, err
}

// replace writes cluster.conf and keeps the old one, as ccs_tool does.
func (t *tool) replace(file []byte) error {
	old, err := t.env.FS.ReadFile(t.file())
	if err != nil || bytes.Equal(old, file) {
		return err
	}
	mode := fs.FileMode(0o640)
	if info, err := t.env.FS.Stat(t.file()); err == nil {
		mode = info.Mode().Perm()
	}
	if err := t.env.FS.WriteFile(t.file()+".old", old, mode); err != nil {
		return err
	}
	return t.env.FS.WriteFile(t.file(), file, mode)
}

// addresses looks up the other nodes. One that has none cannot be asked.
func (t *tool) addresses(cfg *config.Config, local string) map[string]netip.AddrPort {
	out := map[string]netip.AddrPort{}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, n := range cfg.Nodes {
		if n.Name == local {
			continue
		}
		all.Go(func() {
			if found := t.lookup(n.Name); len(found) > 0 {
				mu.Lock()
				defer mu.Unlock()
				out[n.Name] = netip.AddrPortFrom(found[0].Unmap(), uint16(rollout.PeerPort(cfg)))
			}
		})
	}
	all.Wait()
	return out
}
