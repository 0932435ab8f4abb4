package qdiskd

import (
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/quorumdisk"
)

// Status returns what the daemon says of itself. conf is the newest configuration.
func (d *Daemon) Status(conf *config.Config) api.DiskStatus {
	p, setup, core := d.Report(), d.Setup(), d.Core()
	return api.DiskStatus{
		Node: setup.Node, Master: p.Master, State: p.State.String(), Vote: core.Voting(), Votes: setup.Votes,
		Score: p.Score, MaxScore: p.Max, Needed: p.Needed, Heuristics: d.Scores().Dump(),
		Visible: p.Visible.IDs(), Quorate: p.Quorate.IDs(), Device: setup.Device, Label: setup.Label,
		BadCycles: p.Errors, LastRead: p.LastRead.Seconds(), LastWrite: p.LastWrite.Seconds(),
		Watchdog: setup.Watchdog.Seconds(), Successor: core.Successor(),
		Unreachable: core.Unreachable(), Erased: p.Erased, Unfenceable: core.Unfenceable(),
		NextInLine: core.NextInLine(), Pending: setup.Pending(conf),
		Unwatched: core.MembersWith(quorumdisk.ReachUnknown).IDs(),
		LinkOnly:  core.MembersWith(quorumdisk.ReachLink, quorumdisk.ReachSomeLinks, quorumdisk.ReachNoRouter).IDs(),
		Routed:    core.MembersWith(quorumdisk.ReachRouter, quorumdisk.ReachNoRouter).IDs(),
	}
}
