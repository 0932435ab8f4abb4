//go:build linux

// This file has systemd restart a daemon that hangs.

package daemon

import (
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/host"
)

// progressLife is how long after a call of ShowProgress a daemon is not asked whether it hangs. Our choice: rgmanager
// calls it at least every 1.5 s.
const progressLife = 2 * time.Second

// hangLimit is how long the loop of a daemon must be allowed to stand still before systemd restarts it. The cluster
// tolerates a node that freezes for the token timeout, and storage that does for MaxPause. The limit is twice the
// first, plus the second. conf may be nil.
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
	// An idle loop completes nothing, so a timer keeps it feeding the watchdog.
	var wake func()
	wake = func() { d.Loop.After(d.Watchdog.Interval(), wake) }
	wake()
}

// ShowProgress tells fenced that the loop is running, by the modification time of the control socket. That wakes
// neither daemon, as a question would. Call it in the loop.
func (d *Daemon) ShowProgress() { host.Touch(d.Env.FS.Path(api.Daemon(d.cfg.Name).Socket())) }

// showsProgress reports whether the daemon behind a socket has just called ShowProgress. If not, it may be of an older
// release, or the clock may have been set, so only a question can tell whether it hangs.
func showsProgress(socket fileStamp, now time.Time) bool {
	age := now.Sub(time.Unix(0, socket.modified))
	return age >= 0 && age < progressLife
}
