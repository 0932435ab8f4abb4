// This file finds the processes of a server, and reads what /proc says about them.

package postgres

import (
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/servers"
	"github.com/haobox/haobox/platform"
)

// processes observes the processes of the server. It keeps no state and needs no session, so it also works when the
// server hangs.
type processes struct{ *action }

// list returns the finder for the processes of the server.
func (ps processes) list() servers.PostgresProcesses {
	return servers.NewPostgresProcesses(ps.call, ps.m.Kill, ps.pidFile(), ps.data)
}

// postmaster returns the main process of the server that we have started, or 0.
func (ps processes) postmaster() int { return ps.list().Postmaster() }

// activity is what /proc says about a process.
type activity struct {
	// state is a letter of proc_pid_stat(5), or "" if it is not known.
	state string
	// used is its processor time.
	used time.Duration
	// steps changes whenever the process goes to sleep or reaps a child. A hung process does neither.
	steps string
}

func (a activity) stopped() bool { return a.state == "T" || a.state == "t" }

// titled returns the processes of the server whose titles name a kind, such as "archiver". The sessions of a role
// with that name are among them.
func (ps processes) titled(kind string) []int {
	return slices.DeleteFunc(ps.list().InData(), func(pid int) bool {
		return !strings.Contains(ps.call.ReadText(agents.ProcFile(pid, "cmdline")), ": "+kind)
	})
}

// wakeArchiver ends the minute for which the archiver sleeps between two rounds.
func (ps processes) wakeArchiver() {
	for _, pid := range ps.titled("archiver") {
		_ = ps.m.Kill(pid, int(syscall.SIGUSR1)) // If this fails, it wakes by itself.
	}
}

// archiveCommand returns the process of the archive_command that is running, or 0. It is the archiver's only child.
func (ps processes) archiveCommand() int {
	for _, archiver := range ps.titled("archiver") {
		for _, pid := range ps.list().Members() {
			if ps.call.ProcStatus(pid, "PPid") == strconv.Itoa(archiver) {
				return pid
			}
		}
	}
	return 0
}

// isReceiving reports whether the server is streaming WAL. It reads the process titles, so it also works for a server
// that does not accept connections yet.
func (ps processes) isReceiving() bool {
	return slices.ContainsFunc(ps.list().InData(), func(pid int) bool {
		return strings.Contains(ps.call.ReadText(agents.ProcFile(pid, "cmdline")), " streaming ")
	})
}

// isDying reports whether a process has SIGKILL pending, or has begun to exit (proc_pid_status(5), and PF_EXITING in
// the flags of proc_pid_stat(5)).
func (ps processes) isDying(pid int) bool {
	const flags, exiting = 6, 0x4 // flags is an index into StatFields, which begins with the third field, the state.
	if f := platform.StatFields(ps.call.ReadText(agents.ProcFile(pid, "stat"))); len(f) > flags {
		if bits, _ := strconv.ParseUint(f[flags], 10, 64); bits&exiting != 0 {
			return true
		}
	}
	pending, _ := strconv.ParseUint(ps.call.ProcStatus(pid, "ShdPnd"), 16, 64) // Signal n has the bit n-1.
	return pending&(1<<(agents.SIGKILL-1)) != 0
}

// activityOf returns the activity of a process, or the zero value if it is gone.
func (ps processes) activityOf(pid int) activity {
	// These are indexes into StatFields. cminflt sums up the page faults of reaped children, so each child changes it.
	const state, cminflt, utime, stime = 0, 8, 11, 12
	f := platform.StatFields(ps.call.ReadText(agents.ProcFile(pid, "stat")))
	if len(f) <= stime {
		return activity{}
	}
	user, _ := strconv.ParseInt(f[utime], 10, 64)
	system, _ := strconv.ParseInt(f[stime], 10, 64)
	steps := ps.call.ProcStatus(pid, "voluntary_ctxt_switches") + " " + f[cminflt]
	return activity{state: f[state], used: time.Duration(user+system) * tick, steps: steps}
}

// isBusy reports whether any process of the server needs a processor or a disk right now.
func (ps processes) isBusy() bool {
	for _, pid := range ps.list().InData() {
		if state := ps.activityOf(pid).state; state == "R" || state == "D" {
			return true
		}
	}
	return false
}

// startupTitle returns what ps shows for the process that replays. It names the file that is being replayed.
func (ps processes) startupTitle() string {
	for _, pid := range ps.list().InData() {
		if title := ps.call.ReadText(agents.ProcFile(pid, "cmdline")); strings.Contains(title, ": startup ") {
			return title
		}
	}
	return ""
}
