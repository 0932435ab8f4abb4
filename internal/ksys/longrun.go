package ksys

import (
	"context"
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
	// logEvery is how often an unchanged success is logged.
	logEvery = time.Hour
)

// monitor is one call of the long-running monitor.
type monitor struct {
	*Script
	// reportOnly leaves every restart to the caller.
	reportOnly bool
	// state is what the next call needs to know, and saved is what CounterFile holds.
	state, saved Counter
}

// Longrun is longrunmonksys, the long-running monitor. The paper's rule is: it
// deletes the temporary file, and fails when this node is not the group leader
// or the daemon is not active. hang.go adds a daemon that does not answer, and
// restart.go one that fails repeatedly.
func (s *Script) Longrun(ctx context.Context) int { return s.run(ctx, (&monitor{Script: s}).check) }

func (m *monitor) check(ctx context.Context) error {
	m.budget = LongrunBudget - longrunMargin
	m.saved = m.counter()
	m.state = m.saved
	if _, _, err := m.Store.Read(FlagFile); err == nil && m.saved.Verdict == "" {
		m.state.Good = stableChecks // The group has just come online, so PowerHA has counted no restart.
	}
	m.remove(FlagFile)
	if skip := m.skipIfRestarting(); skip != nil {
		return skip
	}

	for tries := 0; ; tries++ {
		d := m.Commands.Daemon(ctx, m.limit(QueryLimit))
		m.leader = m.Commands.Leader(ctx, m.limit(2*QueryLimit)/2, m.Self) // It runs two commands.
		m.linePrefix = func() string {
			return fmt.Sprintf("node=%s leader=%s vmr=%s", m.Node(), m.leader, d.State)
		}
		m.state.Unknown = 0
		if m.leader.Where == LeaderUnknown || d.State == DaemonUnknown {
			m.state.Unknown = m.saved.Unknown + 1
		}
		switch {
		case m.leader.Where == LeaderRemote:
			return m.finish(LongrunNotLeader, "FAIL", "")
		case d.State == DaemonDown, d.State == DaemonStopping, d.State == DaemonAbsent:
			return m.daemonFailed(ctx, d, LongrunNotActive)
		case m.leader.Where == LeaderLocal && d.State == DaemonActive:
			return m.probe(ctx, d)
		}
		// A command that is not installed does not appear within seconds.
		if d.Missing && m.leader.Missing || tries == longrunRetries || m.timeLeft() <= longrunReserve {
			return m.finishUnknown(d)
		}
		if err := m.sleep(ctx, longrunRetry); err != nil {
			return err
		}
	}
}

// skipIfRestarting ends the call if another script is starting or stopping the daemon.
func (m *monitor) skipIfRestarting() error {
	if by, busy := m.restarting(); busy {
		return &exitError{code: ExitOK, verdict: "SKIP", text: "restart-in-progress by=" + by + " node=" + m.Node()}
	}
	return nil
}

// finishUnknown ends a call that proved nothing: the first ones in a row are
// forgiven.
func (m *monitor) finishUnknown(d Daemon) error {
	if m.state.Unknown <= m.Config.UnknownTolerance {
		m.warn("state unknown, tolerated")
		return m.finish(ExitOK, "WARN", "")
	}
	m.crit("group leader " + m.leader.String() + ", " + DaemonName + " " + d.State.String())
	if d.Missing {
		return m.finish(ExitMissing, "FAIL", "")
	}
	return m.finish(LongrunUnknown, "FAIL", "")
}

// finish ends a call of the monitor. A success like the one before is logged once an hour.
func (m *monitor) finish(code int, verdict, detail string) error {
	now := m.now()
	since := now.Sub(time.Unix(m.state.Logged, 0))
	quiet := verdict == "OK" && m.state.Verdict == verdict && since >= 0 && since < logEvery
	if !quiet {
		m.state.Verdict, m.state.Logged = verdict, now.Unix()
	}
	switch verdict {
	case "OK":
		m.state.Good, m.state.Starts = min(m.state.Good+1, stableChecks), 0
	case "FAIL":
		m.state.Good = 0
	}
	m.save()
	text := strings.TrimSpace(m.linePrefix() + " " + detail)
	return &exitError{code: code, verdict: verdict, text: text, quiet: quiet}
}

// save writes the state if it has changed, and reports whether the file has it now.
func (m *monitor) save() bool {
	if m.state == m.saved {
		return true
	}
	if err := m.Store.Replace(CounterFile, m.state.Encode()); err != nil {
		m.logError(err)
		m.remove(CounterFile) // On a full disk, no counts are better than outdated ones.
		return false
	}
	m.saved = m.state
	return true
}
