package qdiskd

import (
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
)

// Status returns what the quorum disk daemon reports about itself and the other members. conf is the newest
// configuration, which may have changes that the daemon has not applied (Pending).
func (d *Daemon) Status(conf *config.Config) api.DiskStatus {
	report, setup, core := d.Report(), d.Setup(), d.Core()
	return api.DiskStatus{
		Node:     setup.Node,
		Device:   setup.Device,
		Label:    setup.Label,
		Votes:    setup.Votes,
		Watchdog: setup.Watchdog.Seconds(),
		Pending:  setup.Pending(conf),

		Master:     report.Master,
		State:      report.State.String(),
		Visible:    report.Visible.IDs(),
		Quorate:    report.Quorate.IDs(),
		Score:      report.Score,
		MaxScore:   report.Max,
		Needed:     report.Needed,
		Heuristics: d.Scores().Dump(),
		BadCycles:  report.Errors,
		LastRead:   report.LastRead.Seconds(),
		LastWrite:  report.LastWrite.Seconds(),
		Erased:     report.Erased,

		Vote:        core.Voting(),
		Successor:   core.Successor(),
		NextInLine:  core.NextInLine(),
		Abandoned:   core.Abandoned().IDs(),
		Unreachable: core.Unreachable(),
		Unfenceable: core.Unfenceable(),
		NotExempt:   core.NotExempt().IDs(),

		// Each member writes to the disk whether clients can reach it. The Unwatched ones do not say. For LinkOnly, no
		// router answers now, and for Routed, one has answered before. ReachNoRouter is therefore in both lists.
		Unwatched: core.MembersWith(quorumdisk.ReachUnknown).IDs(),
		LinkOnly:  core.MembersWith(quorumdisk.ReachLink, quorumdisk.ReachSomeLinks, quorumdisk.ReachNoRouter).IDs(),
		Routed:    core.MembersWith(quorumdisk.ReachRouter, quorumdisk.ReachNoRouter).IDs(),
	}
}
