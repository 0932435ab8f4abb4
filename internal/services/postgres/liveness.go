// This file tells a server or a disk that hangs from one that is only slow (docs/adr/0102).

package postgres

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/agents"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/volume"
)

// These limits are our choice. They count whole rounds, so a pause of our own process adds nothing to them.
const (
	// round is between two looks for signs of progress.
	round = 500 * time.Millisecond
	// hangLimit is how long the postmaster may ignore connections, and how long a disk may complete no write.
	hangLimit = 6 * time.Second
	// writeLimit is how long our write may wait while the disk completes others. One disk of an array may be dead.
	writeLimit = 2 * time.Minute
	// loginLimit is how long a login may wait while no process of the server works. It may be waiting for a lock.
	loginLimit = 20 * time.Second
	// tick is the unit of times in /proc/PID/stat (proc_pid_stat(5), USER_HZ).
	tick = 10 * time.Millisecond
)

// watch is what a process knows about the liveness of a resource. Unlike memory, it outlasts the sessions.
type watch struct {
	probe      task[probe]
	visit      task[visit]
	lock       task[lockFile]
	mark       task[error]
	control    task[string]
	inspection task[inspected]
	// socket is where the server has last listened, or nil.
	socket atomic.Pointer[string]

	// mu guards the rest, and the counters of a probe.
	mu sync.Mutex
	serverSigns
}

// serverSigns is the part of a watch that ends with the server.
type serverSigns struct {
	// silent is how long the postmaster has ignored connections, and idle how long a login has waited in a server
	// that did nothing. waited is how long it has waited in all.
	silent, idle, waited time.Duration
	// seen is the last result of a visit, and health that of the inspections.
	seen   visit
	health resource.Health
	// flush and replay say since when the WAL has been waiting at a position.
	flush, replay progress
	// failed says that the last check found the server hung, stalled or shutting down.
	failed bool
	// halted says that no check has found the copy resting since the last halt.
	halted bool
}

func (w *watch) with(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// lockFile has the lines of postmaster.pid.
type lockFile struct {
	lines []string
	err   error
}

// readLock returns the lines of postmaster.pid, or none if there is no such file. It ends with ctx.
func (p instance) readLock(ctx context.Context) ([]string, error) {
	a := p.watch.lock.start(func(l *lockFile) {
		l.err = p.asOwner(func() error {
			text, err := agents.ReadLimited(p.Call, p.data+"/postmaster.pid", maxConf)
			l.lines = strings.Split(string(text), "\n")
			return err
		})
	})
	switch {
	case !a.wait(ctx):
		return nil, fmt.Errorf("read %s/postmaster.pid: %w", p.data, ctx.Err())
	case platform.Unknown(a.state.err):
		return nil, a.state.err
	}
	return a.state.lines, nil
}

// probe is a write to each file system of the server. It needs no transaction, and adds nothing to the WAL. So it
// waits for no standby, and an idle database stays idle.
type probe struct {
	// at is where it writes now.
	at atomic.Pointer[place]
	// broken is why a file system refuses all writes, or nil.
	broken error
	// quiet is how long it has waited since the last sign of progress, and waited how long in all.
	quiet, waited time.Duration
}

// place is a folder and its device.
type place struct{ dir, device string }

func (p instance) startProbe() *attempt[probe] {
	return p.watch.probe.start(func(x *probe) {
		_ = p.asOwner(func() error {
			done := map[string]bool{}
			touch := func(dir string) {
				x.at.Store(&place{dir: dir})
				device := volume.Device(p.Env.FS.Path(dir))
				x.at.Store(&place{dir, device})
				if done[device] {
					return
				}
				err := volume.Touch(p.Env.FS.Path(dir))
				done[device] = err == nil
				if volume.Broken(err) && x.broken == nil { // any other error is an answer of the disk
					x.broken = fmt.Errorf("%s cannot be written: %w", dir, errors.Unwrap(err))
				}
			}
			touch(p.data)
			touch(p.data + "/pg_wal")
			tablespaces, _ := p.Env.FS.ReadDir(p.data + "/pg_tblspc")
			for _, e := range tablespaces {
				touch(p.data + "/pg_tblspc/" + e.Name())
			}
			return nil
		})
	})
}

func (p instance) placeOf(x *probe) place {
	if at := x.at.Load(); at != nil {
		return *at
	}
	return place{dir: p.data}
}

// stalled returns why a probe that is under way counts as hanging, or "".
func (p instance) stalled() (why string) {
	if a := p.watch.probe.running(); a != nil {
		p.watch.with(func() {
			if a.state.quiet >= hangLimit || a.state.waited >= writeLimit {
				why = "the disk of " + p.placeOf(&a.state).dir + " completes no writes"
			}
		})
	}
	return why
}

// activity is what /proc says about a process.
type activity struct {
	// state is a letter of proc_pid_stat(5), or "" if it is not known.
	state string
	// used is its processor time.
	used time.Duration
	// steps changes when it goes to sleep, or collects a child that has ended. One that hangs does neither.
	steps string
}

func (p instance) activityOf(pid int) activity {
	const cminflt, utime, stime = 8, 11, 12
	f := platform.StatFields(p.ReadText(agents.ProcFile(pid, "stat")))
	if len(f) <= stime {
		return activity{}
	}
	user, _ := strconv.ParseInt(f[utime], 10, 64)
	system, _ := strconv.ParseInt(f[stime], 10, 64)
	steps := p.ProcStatus(pid, "voluntary_ctxt_switches") + " " + f[cminflt]
	return activity{f[0], time.Duration(user+system) * tick, steps}
}

func (a activity) stopped() bool { return a.state == "T" || a.state == "t" }

// signs are what a round compares.
type signs struct {
	postmaster activity
	// knocked says that the postmaster has a new connection to answer.
	knocked   bool
	diskstats string
	flushed   lsn
}

// beginRound notes the signs, and gives the postmaster a reason to wake up.
func (p instance) beginRound(ctx context.Context, main int) signs {
	s := signs{postmaster: p.activityOf(main), diskstats: p.ReadText("/proc/diskstats")}
	p.watch.with(func() { s.flushed = p.watch.seen.flushed })
	if socket := p.watch.socket.Load(); socket != nil && main != 0 {
		err := p.asOwner(func() error {
			conn, err := (&net.Dialer{}).DialContext(ctx, "unix", *socket)
			if err != nil {
				return err
			}
			return conn.Close() // the server does not log a connection that says nothing
		})
		s.knocked = err == nil || queueIsFull(err)
	}
	return s
}

// queueIsFull reports whether a connection has failed because too many others wait for the postmaster (connect(2)).
func queueIsFull(err error) bool { return errors.Is(err, syscall.EAGAIN) && !platform.Unknown(err) }

// judgeDisk ends a round for a probe. It reports whether the disk has made progress.
func (p instance) judgeDisk(a *attempt[probe], before signs) (advances bool) {
	if a.ended() {
		return true
	}
	x := &a.state
	device := p.placeOf(x).device
	was, is := volume.Writes(before.diskstats, device), volume.Writes(p.ReadText("/proc/diskstats"), device)
	p.watch.with(func() {
		advances = was != is || is == "" && p.watch.seen.flushed > before.flushed
		x.quiet, x.waited = x.quiet+round, x.waited+round
		if advances {
			x.quiet = 0
		}
	})
	return advances
}

// judgePostmaster ends a round in which the postmaster has not answered. It reports whether that has no good reason,
// and whether this has gone on for too long.
func (p instance) judgePostmaster(main int, before signs, diskAnswers bool) (silent, hung bool) {
	now, lost := p.activityOf(main), time.Duration(0)
	switch {
	case now.stopped():
		lost = round
	case now.state == "" || !before.knocked || !diskAnswers || now.steps != before.postmaster.steps:
		return false, false
	case now.state == "R": // only the time counts in which it had a processor
		lost = min(round, now.used-before.postmaster.used)
	default:
		lost = round
	}
	p.watch.with(func() {
		p.watch.silent += lost
		hung = p.watch.silent >= hangLimit
	})
	return lost > round/2, hung
}

// works reports whether any process of the server needs a processor or a disk right now.
func (p instance) works() bool {
	for _, pid := range p.processes().InData() {
		if state := p.activityOf(pid).state; state == "R" || state == "D" {
			return true
		}
	}
	return false
}

// whileAlive returns a context that ends when the disk or the postmaster hangs.
func (p instance) whileAlive(ctx context.Context, main int) (context.Context, func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer cancel()
		for hung := p.Sleep(ctx, round) != nil; !hung; {
			before, probe := p.beginRound(ctx, main), p.startProbe()
			if p.Sleep(ctx, round) != nil {
				return
			}
			p.judgeDisk(probe, before)
			_, hung = p.judgePostmaster(main, before, probe.ended())
			hung = hung || p.stalled() != ""
		}
	}()
	return ctx, func() { cancel(); <-ended }
}
