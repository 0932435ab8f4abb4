//go:build linux

// This file keeps a daemon from waiting for the disk. LockMemory keeps the pages that the daemon has used, and so
// protects it from a shortage of memory. StayResident also loads the code that has not run yet, and so protects it
// from a root disk that stops answering.

package daemon

import (
	"fmt"
	"sync"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// lockMemory keeps each page that the daemon has used in memory. When memory is short, the kernel drops code and swaps
// for a long time before it kills an application, and a daemon that waits for its pages gets its node fenced. It does
// nothing unless systemd has started the daemon, as it does on a real node.
func lockMemory(env platform.Env) error {
	if !startedBySystemd(env) {
		return nil
	}
	if err := proc.LockMemory(); err != nil {
		return fmt.Errorf("%w; this daemon may hang while the node is short of memory", err)
	}
	return nil
}

// LockMemory calls lockMemory, and only warns if that fails. It is for the daemons that a failover needs, and takes no
// memory that they do not use anyway.
func (d *Daemon) LockMemory() {
	if err := lockMemory(d.Env); err != nil {
		d.Warnf("%v", err)
	}
}

// StayResident locks the program in memory as soon as cluster.conf says that the disks may stop answering for a
// while, as a quorum disk may by default. No code then has to come from a paused root disk. The other daemons and the
// commands are the same binary, and share those pages. Call it in the daemon's event loop.
func (d *Daemon) StayResident() {
	var once sync.Once
	lock := func() {
		err := proc.LockProgram()
		if err != nil {
			d.Warnf("%v; this daemon may hang while the root disk pauses", err)
		}
	}
	lockIfNeeded := func(c *config.Config) {
		if c.Storage.MaxPause > 0 || c.QuorumDiskPause() > 0 {
			once.Do(func() { go lock() }) // It reads the whole program from the disk, which must not block the loop.
		}
	}
	lockIfNeeded(d.Conf())
	d.OnReload(lockIfNeeded)
}
