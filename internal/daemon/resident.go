//go:build linux

package daemon

import (
	"fmt"
	"sync"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// lockMemory keeps each page that a daemon of a real node has used in memory. The kernel drops code
// and swaps for a long time before it kills an application, and a daemon that waits for its pages gets its node
// fenced.
func lockMemory(env platform.Env) error {
	if !startedBySystemd(env) {
		return nil
	}
	if err := proc.LockMemory(); err != nil {
		return fmt.Errorf("%w; this daemon may hang while the node is short of memory", err)
	}
	return nil
}

// LockMemory is for the daemons that a failover needs. It takes no memory that they do not use anyway.
func (d *Daemon) LockMemory() {
	if err := lockMemory(d.Env); err != nil {
		d.Warnf("%v", err)
	}
}

// StayResident locks the program in memory as soon as cluster.conf lets the storage pause, so that no code has to come
// from a paused root disk. The other daemons and the commands share those pages. Call it in the loop.
func (d *Daemon) StayResident() {
	var once sync.Once
	lock := func() {
		err := proc.LockProgram()
		if err != nil {
			d.Warnf("%v; this daemon may hang while the root disk pauses", err)
		}
	}
	look := func(c *config.Config) {
		if c.Storage.MaxPause > 0 {
			once.Do(func() { go lock() }) // It reads the disk.
		}
	}
	look(d.Conf())
	d.OnReload(look)
}
