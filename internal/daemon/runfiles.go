//go:build linux

// This file has what a daemon keeps in /run. It must start although another program has filled that.

package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/reserve"
	"github.com/haobox/haobox/platform/transport"
)

// Listen opens a unix socket in /run that only this user can connect to.
func Listen(ctx context.Context, env platform.Env, socket string) (l *transport.Listener, err error) {
	err = reserve.Use(env.FS, func() (err error) {
		l, err = transport.Listen(ctx, transport.Endpoint{Scheme: transport.Unix, Host: env.FS.Path(socket)}, nil)
		return err
	})
	return l, err
}

// writePIDFile writes the pid file, which is for people and scripts: nothing of ours reads it. The lock keeps a
// second process away.
func (d *Daemon) writePIDFile() (remove func()) {
	file := "/run/" + d.cfg.Name + ".pid"
	remove = func() { _ = d.Env.FS.Remove(file) }
	remove() // The old number may be another process's by now, and its room is needed.
	if err := d.Env.FS.WriteFile(file, fmt.Appendln(nil, os.Getpid()), 0o644); err != nil {
		d.Log.Warnf("starting without a pid file: %v", err)
	}
	return remove
}

// keepRunning writes the running configuration, for commands and for the other daemons.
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
func (d *Daemon) keepRunningLate() {
	d.mu.Lock()
	c, unkept := d.conf, d.unkept
	d.mu.Unlock()
	if !unkept {
		return
	}
	kept, err := localnode.ReadConfig(d.Env, config.RunningPath, localnode.Running)
	older := err == nil && kept.Version < c.Version
	if older || errors.Is(err, fs.ErrNotExist) {
		err = d.keepRunning(c)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unkept = d.unkept && err != nil
}
