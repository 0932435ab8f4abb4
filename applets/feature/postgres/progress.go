// This file tells a recovery or a checkpoint that is slow from one that hangs. It looks at the server's processes in
// /proc at regular intervals, and compares each look with the one before.

package postgres

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/volume"
)

// These limits are our choice.
const (
	// progressEvery is the time between two looks. A normal promotion or shutdown has ended before the first.
	progressEvery = time.Second
	// progressLimit is for how long progress extends a wait. A process that spins looks busy forever.
	progressLimit = 24 * time.Hour
	// A process that goes to sleep pollingRate times or more between two looks is taken to be polling, not working.
	// The checkpointer polls a hundred times a second for a WAL sender that does not end.
	pollingRate = 30
	// pageSize is PostgreSQL's default block size, in bytes. Less output than that may be just lines of the log.
	pageSize = 8192
)

// effort is what /proc says about the startup process or the checkpointer. These two do all the work of a recovery and
// of a shutdown, during which the server may answer no question.
type effort struct {
	checkpointer bool
	// state is a letter of proc_pid_stat(5): "S" is an ordinary sleep, and "D" an uninterruptible one, mostly for a
	// disk. sleepsIn is the kernel function in which it sleeps. That is "0" or "" if it is running or unknown.
	state, sleepsIn string
	// segment is the WAL file that is being replayed, and files names the open ones.
	segment, files string
	// sleeps counts how often it has gone to sleep. written is all of its output, and read its input from disks, in
	// bytes.
	sleeps, written, read int64
	// work has its use of the processor.
	work platform.Work
	// diskWrites changes when a disk of the server completes a write.
	diskWrites string
}

// advancedSince reports whether the process has got any work done since the last look.
func (e effort) advancedSince(before effort) bool {
	sleeps := e.sleeps - before.sleeps
	switch {
	case e.segment != before.segment, e.files != before.files, e.read != before.read,
		e.written-before.written >= pageSize, e.work.BusySince(before.work, progressEvery):
		return true
	case e.state == "D": // A single fsync or syncfs can take minutes.
		return sleeps > 0 || e.diskWrites != before.diskWrites
	}
	// The checkpointer syncs files that it has open already. On some file systems, that is an ordinary sleep.
	idle := len(e.sleepsIn) <= 1 || strings.Contains(e.sleepsIn, "poll")
	sleepsInSync := e.checkpointer && e.state == "S" && !idle
	wakesWithoutPolling := sleeps > 0 && sleeps < pollingRate
	return sleepsInSync && wakesWithoutPolling
}

// efforts returns the startup process and the checkpointer by their IDs.
func (ps processes) efforts() map[int]effort {
	all, diskWrites, stats := map[int]effort{}, "", ps.call.ReadText("/proc/diskstats")
	for _, dir := range append(dataDir(ps).tablespaceLinks(), ".", walFolder) {
		diskWrites += " " + volume.Writes(stats, volume.Device(ps.call.Env.FS.Path(ps.data+"/"+dir)))
	}
	for _, pid := range ps.list().InData() {
		read := func(file string) string { return ps.call.ReadText(agents.ProcFile(pid, file)) }
		title := read("cmdline")
		e := effort{checkpointer: strings.Contains(title, ": checkpointer"), diskWrites: diskWrites}
		if !e.checkpointer && !strings.Contains(title, ": startup") {
			continue
		}
		counters := strings.Fields(read("io") + read("status"))
		count := func(name string) (n int64) {
			if i := slices.Index(counters, name); i >= 0 && i+1 < len(counters) {
				n, _ = strconv.ParseInt(counters[i+1], 10, 64)
			}
			return n
		}
		e.state, e.sleepsIn, e.work = ps.activityOf(pid).state, read("wchan"), ps.call.Work([]int{pid})
		e.segment, e.files = segmentInTitle().FindString(title), ps.openFiles(pid)
		e.sleeps, e.written, e.read = count("voluntary_ctxt_switches:"), count("wchar:"), count("read_bytes:")
		all[pid] = e
	}
	return all
}

// openFiles names the files that a process has open. The sync before a crash recovery opens one after the other.
func (ps processes) openFiles(pid int) (names string) {
	entries, _ := ps.call.Env.FS.ReadDir(agents.ProcFile(pid, "fd")) // It may have ended.
	for _, e := range entries {
		name, _ := ps.call.Env.FS.Readlink(agents.ProcFile(pid, "fd/"+e.Name()))
		names += name + "\n"
	}
	return names
}

// progressWatch follows the recovery and the checkpoints of a server in the background.
type progressWatch struct {
	// looks counts the looks since the last progress. Unlike the clock, it leaves out a pause of this process.
	looks atomic.Int64
	stop  func()
}

// quiet returns for how long the server has made no progress.
func (w *progressWatch) quiet() time.Duration { return time.Duration(w.looks.Load()) * progressEvery }

// watchProgress starts a progressWatch, which the caller must stop. Each progress also restarts the time limit that
// rgmanager has for the action.
func (ps processes) watchProgress(ctx context.Context) *progressWatch {
	ctx, cancel := context.WithCancel(ctx)
	w := &progressWatch{stop: cancel}
	own := processes{ps.detached()} // The goroutine may outlive the action, so it needs its own copy of the call.
	go func() {
		// A look can hang on a dead disk, and the count must go on, so each look has its own goroutine. look.start
		// does nothing while the last one is running, so before needs no lock.
		var look task[struct{}]
		var before map[int]effort
		for total := time.Duration(0); own.call.Sleep(ctx, progressEvery) == nil; total += progressEvery {
			w.looks.Add(1)
			if total > progressLimit { // From now on, the server counts as quiet whatever it does.
				continue
			}
			look.start(func(*struct{}) {
				now := own.efforts()
				for pid, e := range now {
					if old, known := before[pid]; known && e.advancedSince(old) {
						w.looks.Store(0)
						own.call.NoteProgress()
					}
				}
				before = now
			})
		}
	}()
	return w
}

// whileAdvancing returns a context that ends when the server has made no progress for the limit.
func (ps processes) whileAdvancing(ctx context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	progress, clock := ps.watchProgress(ctx), ps.call.Env.Clock
	go func() {
		defer cancel()
		for progress.quiet() < limit && ctx.Err() == nil {
			_ = clock.Sleep(ctx, round) // It fails only when ctx has ended, which ends the loop.
		}
	}()
	return ctx, cancel
}
