// This file has longrunmonksys, which PowerHA calls about once a minute on the node that has the resource group of
// KSYS. It checks that this node is RSCT's group leader, and that the KSYS daemon is active. PowerHA answers a failure
// with a restart or, if it has no restarts left, by moving the group. Only the leader accepts the group, so a move
// without a new leader leaves it in the state ERROR, where nothing restarts KSYS. The monitor avoids that.
//
// Each call is a new process, which keeps its state in CounterFile.
//
// KSYS is the daemon of IBM VM Recovery Manager, and PowerHA the cluster manager that keeps it available. RSCT is
// IBM's cluster infrastructure, which elects one node as its group leader. The "budget" is the time that one call may
// take; m.limit cuts the limit of a command down to what is left of it.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

// The long-running monitor's own limits. Our choice: the whole call stays below its
// budget of 45 s, so that PowerHA's signal for a hung monitor at 60 s is never
// how it ends.
const (
	longrunRetry   = 3 * time.Second
	longrunRetries = 3
	// longrunReserve is what two more questions can take.
	longrunReserve = 2*QueryLimit + longrunRetry
	// longrunMargin is the part of the budget that is kept for killing a command and for logging.
	longrunMargin = 5 * time.Second
	// lookupLimit bounds a query whose answer the monitor can do without.
	lookupLimit = 5 * time.Second
	// logEvery is how often an unchanged success is logged, and a lasting fault goes to AIX's error log.
	logEvery = time.Hour
)

// monitor is one call of the long-running monitor.
type monitor struct {
	*Script
	// reportOnly leaves every restart to the caller.
	reportOnly bool
	// state is what the next call needs to know, and saved is what CounterFile holds.
	state, saved Counter
	// triedAt is when the last round of queries began. The wait for an election before it does not make a node slow.
	triedAt time.Time
}

// Longrun is longrunmonksys, the long-running monitor. It deletes the flag file, through which the start script tells
// the startup monitor about a start. It fails when this node is not the group leader or the daemon is not active.
// hang.go handles a daemon that does not answer, and restart.go one that fails repeatedly.
func (s *Script) Longrun(ctx context.Context) int { return s.run(ctx, (&monitor{Script: s}).check) }

// check asks for the daemon's state and the group leader, and repeats that a few times while either is unknown.
func (m *monitor) check(ctx context.Context) ending {
	m.budget = LongrunBudget - longrunMargin
	if by, busy := m.restarting(); busy {
		// The flag file stays, because a start script still has to mark it.
		return ending{code: ExitOK, verdict: "SKIP", text: "restart-in-progress by=" + by + " node=" + m.Node()}
	}
	m.saved = m.counter()
	m.state = m.saved
	// A flag file without an earlier verdict means that the group has just come online. PowerHA has then used none of
	// its restarts, just as after a long run of good checks.
	if _, _, err := m.Store.Read(FlagFile); err == nil && m.saved.Verdict == "" {
		// That many good checks let the monitor count on a restart by PowerHA.
		m.state.Good = stableChecks
	}
	m.remove(FlagFile)

	for tries := 0; ; tries++ {
		m.triedAt = m.now()
		d := m.Commands.Daemon(ctx, m.limit(QueryLimit))
		// Leader runs two commands, so each gets half of the time.
		m.leader = m.Commands.Leader(ctx, m.limit(2*QueryLimit)/2, m.Self)
		m.linePrefix = func() string {
			return fmt.Sprintf("node=%s leader=%s vmr=%s", m.Node(), m.leader, d.State)
		}
		// Unknown counts calls in a row, so the tries of this call add at most one to the saved count.
		m.state.Unknown = 0
		if m.leader.Where == LeaderUnknown || d.State == DaemonUnknown {
			m.state.Unknown = m.saved.Unknown + 1
		}
		switch {
		case m.leader.Where == LeaderRemote:
			return m.checkOtherLeader(ctx)
		case d.State == DaemonDown, d.State == DaemonStopping, d.State == DaemonAbsent:
			return m.daemonFailed(ctx, d, LongrunNotActive)
		case m.leader.Where == LeaderLocal && d.State == DaemonActive:
			return m.checkActive(ctx, d)
		}
		notInstalled := d.Missing && m.leader.Missing // That does not change within seconds.
		mayRetry := tries != longrunRetries && m.timeLeft() > longrunReserve
		if notInstalled || !mayRetry {
			return m.finishUnknown(ctx, d)
		}
		if err := m.sleep(ctx, longrunRetry); err != nil {
			return endingOf(err)
		}
	}
}

// finishUnknown ends a call that could not find out the leader or the daemon's state. The first
// Config.UnknownTolerance such calls in a row pass. Later ones fail, unless that would only put the group in ERROR: no
// other node would accept it, and PowerHA would not restart it here.
func (m *monitor) finishUnknown(ctx context.Context, d Daemon) ending {
	if m.state.Unknown <= m.Config.UnknownTolerance {
		m.warn("the state is unknown; tolerating that for now")
		return m.finish(ExitOK, "WARN", "")
	}
	m.crit("group leader " + m.leader.String() + ", " + DaemonName + " " + d.State.String())
	if d.Missing {
		return m.finish(ExitMissing, "FAIL", "")
	}
	if m.reportOnly || !m.noOtherLeader(ctx) {
		return m.finish(LongrunUnknown, "FAIL", "")
	}
	// The stop script fails if the daemon's state is unknown, so PowerHA could not restart it then. Otherwise
	// the call fails only if PowerHA has a restart left, which claimPowerHARestart also records as used.
	if d.State == DaemonUnknown || !m.claimPowerHARestart(ctx) {
		return m.finish(ExitOK, "WARN", "other-leader=none")
	}
	return m.finish(LongrunUnknown, "FAIL", "")
}

// finish ends a call of the monitor with an exit status, and saves the state. verdict is "OK", "WARN" or "FAIL", and
// begins the line in the log. A success like the one before is logged once an hour.
func (m *monitor) finish(code int, verdict, detail string) ending {
	now := m.now()
	repeatedSuccess := verdict == "OK" && m.state.Verdict == verdict
	quiet := repeatedSuccess && m.lately(m.state.Logged)
	if !quiet {
		m.state.Verdict, m.state.Logged = verdict, now.Unix()
	}
	switch {
	case len(m.alerts) == 0 && verdict == "OK":
		m.state.Alerted = 0
	case m.lately(m.state.Alerted):
		m.alerts = nil
	case len(m.alerts) > 0:
		m.state.Alerted = now.Unix()
	}
	switch verdict {
	case "OK":
		// Starts counts how often the monitor itself has started the daemon since the last good check. A check that
		// follows the last one too soon, such as a call by hand, does not add to the good ones.
		m.state.Starts = 0
		if m.state.Good < stableChecks && !tooSoon(now, m.state.GoodAt) {
			m.state.Good++
			m.state.GoodAt = now.Unix()
		}
	case "FAIL":
		m.state.Good = 0
		m.saved = m.counter() // A failure is recorded even if another call has written since.
	}
	// save logs a failed write, and errOutdated means that another script has saved a newer state. Neither says
	// anything about the daemon, so the exit status stays.
	_ = m.save()
	text := strings.TrimSpace(m.linePrefix() + " " + detail)
	return ending{code: code, verdict: verdict, text: text, quiet: quiet}
}

// lately reports whether less than logEvery has passed since a time in Unix seconds.
func (m *monitor) lately(then int64) bool {
	since := m.now().Sub(time.Unix(then, 0))
	return since >= 0 && since < logEvery
}

// healthy ends a call that has found nothing wrong with the daemon. Once an hour, it also checks all nodes' files.
func (m *monitor) healthy(ctx context.Context) ending {
	if !m.reportOnly && m.state.Verdict == "OK" && !m.lately(m.state.Logged) {
		m.reportUnready(ctx)
	}
	return m.finish(ExitOK, "OK", "")
}

// errOutdated says that another script has changed CounterFile during this call.
var errOutdated = errors.New("the state has changed")

// save writes the state if it has changed, unless that would undo what another script has recorded.
func (m *monitor) save() error {
	switch {
	case m.state == m.saved:
		return nil
	case m.counter() != m.saved:
		return errOutdated
	}
	if err := m.saveCounter(m.state); err != nil {
		m.saved = m.counter()
		return err
	}
	m.saved = m.state
	return nil
}
