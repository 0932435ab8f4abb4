//go:build linux

// This file has systemd restart a daemon that hangs; see docs/adr/0153.

package daemon

import (
	"time"

	"github.com/haobox/haobox/internal/config"
)

// hangLimit is how long the loop of a daemon may stand still at least. It is twice the longest pause of a node that
// the cluster outlasts, plus that of the storage. conf may be nil.
func hangLimit(conf *config.Config) time.Duration {
	if conf == nil {
		return 0
	}
	return 2*conf.Totem.Token + conf.Storage.MaxPause
}

// feedWatchdog runs in the loop, after the start function. From then on each function that the loop completes feeds
// the watchdog, so a loop that is only slow is left alone.
func (d *Daemon) feedWatchdog() {
	if d.Watchdog == nil {
		return
	}
	d.Loop.progressed = d.Watchdog.Feed
	d.OnReload(func(c *config.Config) { d.Watchdog.Allow(hangLimit(c)) })
	d.Watchdog.Allow(hangLimit(d.Conf()))
	var wake func()
	wake = func() { d.Loop.After(d.Watchdog.Interval(), wake) }
	wake()
}
