//go:build linux

package cmantool

import (
	"errors"
	"fmt"
	"io/fs"
	"path"

	"github.com/haobox/haobox/applets/internal/confload"
	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/applets/internal/riccihost"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/internal/cman"
	"github.com/haobox/haobox/internal/corosyncconf"
	"github.com/haobox/haobox/internal/explain"
	"github.com/haobox/haobox/internal/restree"
	"github.com/haobox/haobox/platform/corosync"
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

// reload is "version -r": it activates a newer cluster.conf on all members.
func (t *tool) reload(s cluster.Status) error {
	local, _ := s.Node(s.Local)
	if t.env.Getenv(confload.LocalVariable) == confload.LocalKey {
		return t.rekey(local.Name)
	}
	cfg, err := t.load(t.file(), "configuration")
	if err != nil {
		return err
	}
	if cfg.Version <= 0 {
		return t.die("Unable to retrive the new config version")
	}
	if cfg.Version <= int(s.ConfigVersion) {
		return t.die("Not reloading, config version older or equal the running config")
	}
	agents := clusterconf.Options{OCF: confload.OCF(t.ctx, t.env)}
	if err := t.validate(cfg, agents, "Not reloading, configuration is not valid", (*clusterconf.Report).Valid); err != nil {
		return err
	}
	if err := t.checkChange(cfg); err != nil {
		return err
	}
	conf, err := t.translate(cfg, local.Name, confload.Crypto(t.env))
	if err != nil {
		return err
	}
	t.announce(cfg)
	if !t.has("S") {
		// In this process, because it may have to ask for passwords.
		if err := (riccihost.Sync{Local: func(*clusterconf.Config) string { return local.Name }}).Run(t.ctx, t.env); err != nil {
			fmt.Fprintln(t.env.Stderr, err)
			return t.die("ccs_sync failed.\nIf you have distributed the config file yourself, try re-running with -S")
		}
	}
	if err := t.install(conf); err != nil {
		return err
	}
	if err := t.keepRunning(cfg); err != nil {
		return err
	}
	if t.env.Getenv(confload.LocalVariable) != "" {
		return nil // the one who gave the order reloads all of corosync
	}
	if err := t.spread(s, cfg.Version); err != nil {
		return err
	}
	c, err := corosync.DialCfg(t.ctx, corosync.Config{Limit: callLimit})
	if err == nil {
		defer c.Close()
		err = c.Reload(t.ctx)
	}
	if err != nil {
		return t.die("Error loading configuration in corosync/cman: %v", err)
	}
	return nil
}

// checkChange refuses a configuration that is not that of the cluster which corosync has.
func (t *tool) checkChange(cfg *clusterconf.Config) error {
	if err := daemon.CheckChange(t.ctx, t.env, cfg, corosync.Config{Limit: callLimit}); err != nil {
		return t.die("Not reloading, %v", err)
	}
	return nil
}

// announce says what the new configuration interrupts, before any node has it.
func (t *tool) announce(cfg *clusterconf.Config) {
	running, err := t.load(clusterconf.RunningPath, "running configuration")
	if err != nil || t.env.Getenv(confload.LocalVariable) != "" {
		return
	}
	for _, line := range explain.Interrupted(running.Set(restree.Builtin()), cfg.Set(restree.Builtin())) {
		fmt.Fprintf(t.env.Stderr, "%s: %s\n", t.name, line)
	}
}

// rekey writes corosync.conf again, for the key that is there now.
func (t *tool) rekey(local string) error {
	cfg, err := t.load(clusterconf.RunningPath, "running configuration")
	if err != nil {
		return err
	}
	conf, err := t.translate(cfg, local, confload.Crypto(t.env))
	if err != nil {
		return err
	}
	return t.install(conf)
}

// spread has the other members prepare the new version, before all of corosync
// loads it, and names those where that did not happen.
func (t *tool) spread(s cluster.Status, version int) error {
	e, err := t.open()
	if err != nil {
		return err
	}
	defer e.Close()
	answers, err := confload.Spread(t.ctx, e, version)
	if err != nil {
		return t.die("Error loading configuration in corosync/cman: %v", err)
	}
	for _, n := range s.Nodes {
		if n.ID == s.Local || n.State != cluster.NodeMember {
			continue
		}
		switch err, told := answers[n.ID]; {
		case !told:
			fmt.Fprintf(t.env.Stderr, "%s: no daemon on node %s could be told of the new configuration: run \"cman_tool version -r -S\" there\n", t.name, n.Name)
		case err != nil:
			fmt.Fprintf(t.env.Stderr, "%s: node %s did not take the new configuration: %v\n", t.name, n.Name, err)
		}
	}
	return nil
}

// keepRunning writes what the daemons call the running configuration, and keeps
// it for the next boot.
func (t *tool) keepRunning(cfg *clusterconf.Config) error {
	for _, name := range []string{clusterconf.RunningPath, lastPath} {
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
