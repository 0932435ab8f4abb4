//go:build linux

// This file has what a daemon keeps in /run. A daemon must start even if another program has filled /run.

package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/tempfile"
	"github.com/haobox/haobox/platform/transport"
)

// Listen opens a unix socket in /run that only this user can connect to. If /run is full, reserve.Use frees space
// that was set aside for this.
func Listen(ctx context.Context, env platform.Env, socket string) (l *transport.Listener, err error) {
	err = reserve.Use(env.FS, func() (err error) {
		l, err = transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: env.FS.Path(socket)}, nil)
		return err
	})
	return l, err
}

// removeLeftovers removes the temporary files of a predecessor that was killed, such as a copy of cluster.conf.
func (d *Daemon) removeLeftovers() {
	for _, folder := range []string{"/etc/cluster", "/etc/corosync", "/run/haobox", "/var/lib/haobox"} {
		tempfile.Sweep(d.Env.FS.Path(folder))
	}
}

// writePIDFile writes the pid file, which is for people and scripts: nothing of ours reads it. It is not what keeps
// a second daemon from starting; a lock does that.
func (d *Daemon) writePIDFile() (remove func()) {
	file := "/run/" + d.cfg.Name + ".pid"
	remove = func() { _ = d.Env.FS.Remove(file) }
	remove() // The old number may be another process's by now, and its room is needed.
	if err := d.Env.FS.WriteFile(file, fmt.Appendln(nil, os.Getpid()), 0o644); err != nil {
		d.Log.Warnf("starting without a pid file: %v", err)
	}
	return remove
}

// keepRunning saves the configuration that is in use to /run, for commands and for the other daemons.
func (d *Daemon) keepRunning(c *config.Config) error {
	err := d.Env.FS.MkdirAll(path.Dir(config.RunningPath), 0o755)
	if err == nil {
		err = d.Env.FS.WriteFile(config.RunningPath, c.Doc.Bytes(), 0o600)
	}
	if err != nil {
		return fmt.Errorf("save the running configuration: %w", err)
	}
	return nil
}

// keepRunningLate writes the running configuration if there was no room at the start, and nobody has written it since.
// d.unkept says that this is still to be done. After an error it stays set, so that the next call tries again.
func (d *Daemon) keepRunningLate() {
	d.mu.Lock()
	c, unkept := d.conf, d.unkept
	d.mu.Unlock()
	if !unkept {
		return
	}
	kept, err := localnode.ReadConfig(d.Env, config.RunningPath, localnode.Running)
	fileIsOlder := err == nil && kept.Version < c.Version
	if fileIsOlder || errors.Is(err, fs.ErrNotExist) {
		err = d.keepRunning(c)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unkept = d.unkept && err != nil
}
