//go:build linux

// This file keeps a daemon's configuration. The "running configuration" is the copy in /run that all daemons of the
// node use. cluster.conf itself may have edits that are not active yet. A daemon takes a new configuration either from
// that copy (Refresh), or from cluster.conf (Reload), and then writes the copy for the others.

package daemon

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/engine"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/revision"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/reserve"
)

// lockPath returns the lock file of a command. Other users cannot open that file.
func lockPath(name string) string { return RunDir + "/" + name + ".lock" }

// Lock makes sure that only one process of a command runs on this node. If another one has the lock, the error wraps
// proc.ErrLocked, and holder is the ID of that process.
func Lock(env platform.Env, name string) (release func(), holder int, err error) {
	defer func() {
		if errors.Is(err, fs.ErrPermission) {
			err = fmt.Errorf("%w; run the command as root", err)
		}
	}()
	if err := env.FS.MkdirAll(RunDir, 0o755); err != nil {
		return nil, 0, fmt.Errorf("create the directory %s: %w", RunDir, err)
	}
	// If /run is full, this frees some reserved space for the lock file.
	err = reserve.Use(env.FS, func() (err error) {
		release, holder, err = proc.Lock(env.FS.Path(lockPath(name)))
		return err
	})
	if err != nil {
		err = fmt.Errorf("cannot open/create lock file %s: %w", lockPath(name), err)
	}
	return release, holder, err
}

// LockHolder returns the process that has called Lock for a command. It returns 0 if there is none, and also if the
// lock file cannot be read, as without root. So only Lock itself can keep a second process out.
func LockHolder(env platform.Env, name string) int {
	pid, _ := proc.LockHolder(env.FS.Path(lockPath(name)))
	return pid
}

// fileID tells versions of a file apart. Daemon.seen is that of the running configuration when it was last read.
type fileID struct {
	size int64
	at   time.Time
}

// Conf returns the running configuration, which the caller must not change. It can be nil only in a daemon that may
// start without one (Config.NoConfig).
func (d *Daemon) Conf() *config.Config {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.conf
}

// OnReload has f called in the daemon's event loop with each new configuration.
func (d *Daemon) OnReload(f func(*config.Config)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.onReload = append(d.onReload, f)
}

// firstConfig finds the configuration at the start of the daemon. A running configuration normally wins over
// cluster.conf.
func (d *Daemon) firstConfig() error {
	running, runErr := localnode.ReadConfig(d.Env, config.RunningPath, localnode.Running)
	file, fileErr := localnode.ReadConfig(d.Env, localnode.File(d.Env), localnode.Valid)
	switch {
	case runErr != nil && fileErr != nil:
		return d.startWithBadFile(fileErr)
	case runErr != nil: // This is the first daemon since the boot.
		return d.useConfig(file, forAllDaemons)
	case fileErr != nil:
		d.Log.Warnf("continuing with the running configuration, version %d: %v", running.Version, fileErr)
	// On corosync, "cman_tool version -r" activates a newer file on all nodes. The embedded engine has no such
	// command, so there the daemon takes the file by itself.
	case file.Version > running.Version && localnode.StackOf(d.Env).ReloadsAlone():
		return d.useConfig(file, forAllDaemons)
	case file.Version > running.Version:
		d.Log.Warnf(`continuing with the running configuration, version %d: run "cman_tool version -r" to `+
			"activate %s, version %d", running.Version, localnode.File(d.Env), file.Version)
	case file.Version < running.Version || !bytes.Equal(file.Doc.Bytes(), running.Doc.Bytes()):
		d.Log.Warnf("continuing with the running configuration: %s %s",
			localnode.File(d.Env), confchange.Raise(file.Version, running.Version))
	}
	return d.useConfig(running, forThisDaemon)
}

// startWithBadFile is firstConfig for a node without a running configuration, whose cluster.conf is missing or has
// faults. fileErr says which.
func (d *Daemon) startWithBadFile(fileErr error) error {
	if d.cfg.NoConfig && errors.Is(fileErr, fs.ErrNotExist) {
		return nil
	}
	// Startable, unlike Valid, accepts a file whose faults only keep some services from running.
	if file, fatal := localnode.ReadConfig(d.Env, localnode.File(d.Env), localnode.Startable); fatal == nil {
		d.Log.Errorf("starting without the services that are misconfigured: %v", fileErr)
		return d.useConfig(file, forAllDaemons)
	}
	if d.cfg.NoConfig { // ricci must start, because a broken file gets replaced through it.
		d.Log.Warnf("starting without a configuration: %v", fileErr)
		return nil
	}
	return fileErr
}

// These are the values for the parameter write of useConfig.
const (
	forAllDaemons = true
	forThisDaemon = false
)

// useConfig makes c this daemon's configuration. With write, it also stores c for the other daemons. Only that can
// fail.
func (d *Daemon) useConfig(c *config.Config, write bool) error {
	// unkept says that c is in use although its copy for the other daemons could not be written.
	unkept := false
	if write {
		if err := revision.Record(d.Env.FS, d.Env.Clock.Now(), d.Conf(), c); err != nil {
			d.Log.Warnf(`save version %d for "haobox config history": %v`, c.Version, err)
		}
		err := d.keepRunning(c)
		startsOnFullDisk := d.Conf() == nil && platform.Full(err)
		if err != nil && !startsOnFullDisk {
			return err
		}
		if err != nil { // To refuse the start would be worse, because a node whose daemons do not run is fenced.
			d.Log.Errorf("%v; starting anyway, but free some space in /run", err)
			unkept = true // keepRunningLate writes the file when there is space.
		}
	}
	d.mu.Lock()
	d.conf, d.unkept = c, unkept
	all := d.onReload
	d.mu.Unlock()
	// Without write, d.seen stays as it is: the file may have been replaced since c was read, and Refresh must then
	// read it again.
	if write {
		d.markRunningSeen()
	}
	d.Log.Configure(c)
	d.superviseChange() // This only wakes the goroutine that watches over a pending change.
	for _, f := range all {
		d.Loop.Post(func() { f(c) })
	}
	return nil
}

// markRunningSeen keeps Refresh from reading the present file of the running configuration.
func (d *Daemon) markRunningSeen() {
	var id fileID
	if info, err := d.Env.FS.Stat(config.RunningPath); err == nil {
		id = fileID{info.Size(), info.ModTime()}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.seen = id
}

// Reload reads the configuration file. A file that is bad, or that one node
// cannot take by itself, changes nothing: the log and the error say so. An unchanged file is
// not an error.
func (d *Daemon) Reload() error {
	err := d.reload()
	if err != nil {
		d.Log.Errorf("keeping the running configuration: %v", err)
	}
	return err
}

func (d *Daemon) reload() error {
	c, err := localnode.ReadConfig(d.Env, localnode.File(d.Env), localnode.Valid)
	if err != nil {
		return err
	}
	old := d.Conf()
	if old != nil && confchange.Same(old.Doc, c.Doc) {
		d.Log.Infof("the configuration is unchanged, version %d", c.Version)
		return nil
	}
	if err := d.checkReload(old, c); err != nil {
		return err
	}
	if err := d.useConfig(c, forAllDaemons); err != nil {
		return err
	}
	d.Log.Infof("new configuration, version %d", c.Version)
	return nil
}

// Refresh takes over a running configuration that another daemon or cman_tool
// wrote. It costs one stat(2) if there is none; call it before decisions that
// depend on the configuration.
func (d *Daemon) Refresh() {
	d.keepRunningLate() // It writes the running configuration if /run was full at the start.
	// hasSeenRunning is a cheaper form of the check below, but not every daemon can afford its risk. OneProcessor
	// marks those that must cost little while they are idle, so only they use it.
	if d.cfg.OneProcessor && d.hasSeenRunning() {
		return
	}
	info, err := d.Env.FS.Stat(config.RunningPath)
	d.mu.Lock()
	nothingNew := err != nil || d.seen == fileID{info.Size(), info.ModTime()}
	old := d.conf
	d.mu.Unlock()
	if nothingNew {
		return
	}
	c, err := localnode.ReadConfig(d.Env, config.RunningPath, localnode.Running)
	// Even a bad file is not read again until it changes. Refresh is called several times a second, so parsing the
	// file each time would be most of a daemon's work.
	d.mu.Lock()
	d.seen = fileID{info.Size(), info.ModTime()}
	d.mu.Unlock()
	switch {
	case err != nil:
		d.Log.Errorf("keeping the running configuration: %v", err)
	case old == nil || c.Version > old.Version:
		if d.useConfig(c, forThisDaemon) == nil {
			d.Log.Infof("new configuration, version %d", c.Version)
		}
	}
}

// OpenEngine connects to the cluster engine, such as corosync, and waits up to limit for it to run. It refuses an
// engine that belongs to another cluster than the configuration.
func (d *Daemon) OpenEngine(ctx context.Context, limit time.Duration) (cluster.Engine, error) {
	e, err := d.Admit(ctx, func(ctx context.Context) (cluster.Engine, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return d.AwaitEngine(ctx)
	})
	if err != nil {
		return nil, err
	}
	d.serveOrders(e)
	if localnode.StackOf(d.Env).HasNetwork() {
		d.serveStartingNodes(e)
	}
	return e, nil
}

// AwaitEngine opens the engine as soon as there is one. If it has to wait, the log says for what.
func (d *Daemon) AwaitEngine(ctx context.Context) (cluster.Engine, error) {
	logged := false
	return engine.Wait(ctx, d.Env.Clock, func(ctx context.Context) (cluster.Engine, error) {
		e, err := localnode.OpenEngine(ctx, d.Env, d.Conf(), corosync.Config{})
		if !logged && errors.Is(err, cluster.ErrNotRunning) {
			d.Infof("%s", localnode.StackOf(d.Env).WaitingText())
			logged = true
		}
		return e, err
	})
}

// hasSeenRunning reports whether the file of the running configuration is known to be the one that was read last.
// It is cheap enough to be called every second. But it would stop the whole process if it hung, so it is not for
// qdiskd, whose heartbeat must go on.
func (d *Daemon) hasSeenRunning() bool {
	size, changed, ok := host.Peek(d.Env.FS.Path(config.RunningPath))
	d.mu.Lock()
	defer d.mu.Unlock()
	return ok && d.seen.size == size && d.seen.at.Equal(changed)
}
