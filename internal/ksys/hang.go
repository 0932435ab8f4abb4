// This file tells a daemon that hangs from one that is busy. It counts calls of the monitor instead of adding up
// time, so a clock that jumps gains or loses at most one check.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	// probeLimit is how long the daemon may take to answer. Our choice: longer than any other query may take.
	probeLimit = 15 * time.Second
	// slowQueries is the time for the other queries from which the whole node counts as slow. Our choice.
	slowQueries = 5 * time.Second
	// checkSpacing is the least time between two unanswered checks that both count, so that calls by hand do not
	// hasten a restart. Our choice: just below the usual monitor interval.
	checkSpacing = 55 * time.Second
	// busyFactor multiplies Config.HangChecks for a busy daemon, which may be waiting for an HMC. Our choice.
	busyFactor = 4
)

// Silence describes the consecutive checks that one process has not answered.
type Silence struct {
	PID int
	// Checks is their number. Idle is how many of the latest ones saw the same Activity.
	Checks, Idle int
	// Counted is the time of the last one, in Unix seconds.
	Counted int64
	// Activity is the last result of Commands.Activity.
	Activity uint32
	// Busy says that the daemon worked, or that the node was slow, during any of them.
	Busy bool
	// Cancelled says that the monitor has decided to end the process.
	Cancelled bool
}

// add records one more check without an answer. Unknown activity counts as work.
func (q *Silence) add(now time.Time, activity uint32, slow bool) {
	if since := now.Sub(time.Unix(q.Counted, 0)); since >= 0 && since < checkSpacing {
		return
	}
	q.Counted = now.Unix()
	if activity == 0 || q.Checks > 0 && activity != q.Activity {
		q.Idle, q.Busy = 0, true
	}
	q.Checks++
	q.Idle++
	q.Activity, q.Busy = activity, q.Busy || slow
}

// hung reports whether the silence has lasted too long.
func (q *Silence) hung(c Config) bool {
	if q.Busy {
		return q.Idle >= busyFactor*c.HangChecks || q.Checks >= max(c.BusyChecks, c.HangChecks)
	}
	return q.Idle >= c.HangChecks
}

// probe asks the active daemon of the leader itself, and ends the call.
func (m *monitor) probe(ctx context.Context, d Daemon) error {
	silence := &m.state.Silence
	if silence.PID != d.PID || !m.Config.DeepProbe {
		*silence = Silence{}
	}
	switch {
	case !m.Config.DeepProbe:
		return m.finish(ExitOK, "OK", "")
	case silence.Cancelled:
		return m.daemonFailed(ctx, d, LongrunProbe)
	}

	slow, limit := m.now().Sub(m.startedAt) >= slowQueries, m.limit(probeLimit)
	switch err := m.Commands.DaemonAnswers(ctx, limit, ""); {
	case err == nil:
		*silence = Silence{}
		return m.finish(ExitOK, "OK", "")
	case ctx.Err() != nil:
		return ctx.Err()
	case !errors.Is(err, errSilent), limit < QueryLimit:
		m.warn("cannot tell whether " + DaemonName + " hangs: " + err.Error())
		return m.finish(ExitOK, "WARN", "answer=unknown")
	}

	silence.PID = d.PID
	silence.add(m.now(), m.Commands.Activity(ctx, m.limit(lookupLimit), d.PID), slow)
	switch {
	case !m.save():
		m.crit(DaemonName + " does not answer, and the monitor cannot record for how long; make " +
			m.Config.StateDir + " writable, or a hang goes unrepaired")
	case silence.hung(m.Config):
		m.fault(fmt.Sprintf("%s hangs: process %d has not answered %d checks", DaemonName, d.PID, silence.Checks))
		return m.daemonFailed(ctx, d, LongrunProbe)
	}
	return m.finish(ExitOK, "WARN", fmt.Sprintf("unanswered=%d busy=%t", silence.Checks, silence.Busy))
}

// Activity returns a checksum that changes when a process or one of its children uses a second of processor time,
// and when a child starts or ends. It returns 0 if ps does not tell.
func (c Commands) Activity(ctx context.Context, limit time.Duration, pid int) uint32 {
	o, err := c.Run(ctx, limit, "ps", "-A", "-o", "pid,ppid,time")
	if err != nil {
		return 0
	}
	var rows []string
	for line := range strings.Lines(o.Stdout) {
		if f := strings.Fields(line); len(f) == 3 && slices.Contains(f[:2], strconv.Itoa(pid)) {
			rows = append(rows, f[0]+" "+f[2])
		}
	}
	slices.Sort(rows)
	return crc32.ChecksumIEEE([]byte(strings.Join(rows, "\n")))
}
