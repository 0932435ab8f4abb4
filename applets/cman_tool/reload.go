//go:build linux

package cmantool

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/haobox/haobox/internal/admin/explain"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/cman"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/rollout"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/console/ccssync"
)

// version shows the running version of the configuration, or with -r loads a
// new one.
func (t *tool) version() error {
	s, err := t.status()
	if err != nil {
		return err
	}
	if !t.has("r") {
		fmt.Fprintf(t.env.Stdout, "%s config %d\n", cman.ProtocolVersion, s.ConfigVersion)
		return nil
	}
	if t.set["r"] != "" {
		fmt.Fprintln(t.env.Stderr, "Warning: specifying a version for the -r flag is deprecated and no longer used")
	}
	return t.reload(s)
}

// reload is "version -r": it activates a newer cluster.conf on all members, or on none.
func (t *tool) reload(s cluster.Status) error {
	local, _ := s.Node(s.Local)
	if t.env.Getenv(rollout.LocalVariable) == rollout.LocalKey {
		return t.rekey(local.Name)
	}
	cfg, err := t.load(t.file(), "configuration")
	if err != nil {
		return err
	}
	if cfg.Version <= 0 {
		return t.die("Unable to retrive the new config version")
	}
	if cfg.Version < int(s.ConfigVersion) {
		return t.refuse(
			fmt.Errorf("%s: the file %s", confchange.NotNewer, confchange.Raise(cfg.Version, int(s.ConfigVersion))))
	}
	plan, err := t.check(cfg, "Not reloading, configuration is not valid")
	if err != nil {
		return err
	}
	if err := plan.Err(); err != nil {
		return t.refuse(err)
	}
	a := &activation{tool: t, cfg: cfg, plan: plan, before: s}
	if len(plan.Differences) == 0 && len(a.behind(s)) == 0 {
		a.plan.Steps = []confchange.Step{confchange.Settle} // an earlier command may have given up waiting
		return cmp.Or(a.run(), t.die("Not reloading, %s", confchange.NotNewer))
	}
	if err := t.outside(s, local.Name); err != nil {
		return t.refuse(err)
	}
	if _, err := t.translate(cfg, local.Name, localnode.Crypto(t.env)); err != nil {
		return err
	}
	t.announce(cfg, plan)
	if !t.has("S") {
		if err := t.send(cfg, s); err != nil {
			return err
		}
	}
	return a.run()
}

// outside is an error if this node has not joined a cluster that runs: it would take the file alone.
func (t *tool) outside(s cluster.Status, local string) error {
	running, err := t.load(config.RunningPath, "running configuration")
	if s.Quorate || err != nil {
		return nil
	}
	for _, m := range t.quorateNodes(running, local) {
		// With a quorum disk, a member can have quorum while this node has none.
		if n, _ := s.Node(cluster.NodeID(running.Node(m.Node).ID)); n.State != cluster.NodeMember {
			return fmt.Errorf("the cluster has quorum without this node: "+
				"activate the file on %s, or wait until this node has joined",
				m.Node)
		}
	}
	return nil
}

// refuse is the error for a file that the cluster does not take.
func (t *tool) refuse(why error) error {
	return t.die("Not reloading, %v. Correct %s on each node that has it, or copy %s over it: "+
		"a cluster that starts again would use it",
		why, t.file(), config.RunningPath)
}

// send is ccs_sync, in this process because it may have to ask questions. Only the members must get the file.
func (t *tool) send(cfg *config.Config, s cluster.Status) error {
	members, others := ccssync.Sync{Fingerprints: t.fingerprints}, ccssync.Sync{Fingerprints: t.fingerprints}
	for _, n := range cfg.Nodes {
		switch x, _ := s.Node(cluster.NodeID(n.ID)); {
		case x.State != cluster.NodeMember:
			others.Hosts = append(others.Hosts, n.Name)
		case x.ID != s.Local:
			members.Hosts = append(members.Hosts, n.Name)
		}
	}
	if members.Hosts != nil {
		members.All = true
		if err := members.Run(t.ctx, t.env); err != nil {
			fmt.Fprintln(t.env.Stderr, err)
			return t.die("ccs_sync failed.\nIf you have distributed the config file yourself, try re-running with -S")
		}
	}
	if others.Hosts != nil {
		if err := others.Run(t.ctx, t.env); err != nil {
			fmt.Fprintln(t.env.Stderr, err)
		}
	}
	return nil
}

// announce says what the new configuration interrupts, before any node has it.
func (t *tool) announce(cfg *config.Config, plan confchange.Plan) {
	for _, line := range plan.Notes() {
		fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, line)
	}
	running, err := t.load(config.RunningPath, "running configuration")
	if err != nil {
		return
	}
	for _, line := range explain.Interrupted(running.Set(resource.Builtin()), cfg.Set(resource.Builtin())) {
		fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, line)
	}
}

// rekey writes corosync.conf again, for the key that is there now.
func (t *tool) rekey(local string) error {
	cfg, err := t.load(config.RunningPath, "running configuration")
	if err != nil {
		return err
	}
	return t.writeCorosync(cfg, local)
}

// writeCorosync writes the corosync.conf of a running node.
func (t *tool) writeCorosync(cfg *config.Config, local string) error {
	conf, err := t.translate(cfg, local, localnode.Crypto(t.env))
	if err != nil {
		return err
	}
	return t.install(conf)
}

// keepRunning writes what the daemons call the running configuration, and keeps
// it for the next boot.
func (t *tool) keepRunning(cfg *config.Config) error {
	for _, name := range []string{config.RunningPath, lastPath} {
		if err := t.write(name, cfg.Doc.Bytes(), 0o600); err != nil {
			return t.die("keep the running configuration: %v", err)
		}
	}
	return nil
}

// install writes corosync.conf. A file that was not made here is kept beside
// it, once.
func (t *tool) install(conf []byte) error {
	const kept = corosyncconf.Path + ".before-haobox"
	old, err := t.env.FS.ReadFile(corosyncconf.Path)
	switch {
	case err == nil && !corosyncconf.Ours(old):
		if _, err := t.env.FS.Stat(kept); errors.Is(err, fs.ErrNotExist) {
			if err := t.env.FS.WriteFile(kept, old, 0o644); err != nil {
				return t.die("keep %s: %v", corosyncconf.Path, err)
			}
		}
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return t.die("read %s: %v", corosyncconf.Path, err)
	}
	if err := t.write(corosyncconf.Path, conf, 0o644); err != nil {
		return t.die("write %s: %v", corosyncconf.Path, err)
	}
	return nil
}

// write writes a file, and makes its folder if that is missing.
func (t *tool) write(name string, text []byte, mode fs.FileMode) error {
	if err := t.env.FS.MkdirAll(path.Dir(name), 0o755); err != nil {
		return err
	}
	return t.env.FS.WriteFile(name, text, mode)
}
