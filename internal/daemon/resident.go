//go:build linux

package daemon

import (
	"sync"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform/proc"
)

// StayResident locks the program in memory as soon as cluster.conf lets the storage pause, so that no code has to come
// from a paused root disk (docs/adr/0130). The other daemons and the commands share those pages. Call it in the loop.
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
