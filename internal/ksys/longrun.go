package ksys

import (
	"context"
	"fmt"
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
	probes         = 2
	// logEvery is how often an unchanged success is logged.
	logEvery = time.Hour
)

// Longrun is longrunmonksys, the long-running monitor. The paper's rule is: it
// deletes the temporary file, and fails when this node is not the group leader
// or the daemon is not active.
func (s *Script) Longrun(ctx context.Context) int { return s.run(ctx, s.longrun) }

func (s *Script) longrun(ctx context.Context) error {
	s.budget = LongrunBudget
	s.remove(FlagFile)
	if by, busy := s.restarting(); busy {
		return &exitError{code: ExitOK, verdict: "SKIP", text: "restart-in-progress by=" + by + " node=" + s.Node()}
	}

	for tries := 0; ; tries++ {
		d := s.Commands.Daemon(ctx, s.limit(QueryLimit))
		s.leader = s.Commands.Leader(ctx, s.limit(QueryLimit), s.Self)
		s.linePrefix = func() string {
			return fmt.Sprintf("node=%s leader=%s vmr=%s", s.Node(), s.leader, d.State)
		}
		switch {
		case s.leader.Where == LeaderRemote:
			return s.finishMonitor(LongrunNotLeader, "FAIL", 0)
		case d.State == DaemonDown, d.State == DaemonStopping, d.State == DaemonAbsent:
			return s.finishMonitor(LongrunNotActive, "FAIL", 0)
		case s.leader.Where == LeaderLocal && d.State == DaemonActive:
			if err := s.probe(ctx); err != nil {
				s.fault("deep probe: " + err.Error())
				return s.finishMonitor(LongrunProbe, "FAIL", 0)
			}
			return s.finishMonitor(ExitOK, "OK", 0)
		}
		// A command that is not installed does not appear within seconds.
		if d.Missing && s.leader.Missing || tries == longrunRetries || s.timeLeft() <= longrunReserve {
			return s.finishUnknown(d)
		}
		if err := s.sleep(ctx, longrunRetry); err != nil {
			return err
		}
	}
}

// probe asks the daemon itself, if that is configured.
func (s *Script) probe(ctx context.Context) (err error) {
	for range probes {
		if !s.Config.DeepProbe || s.timeLeft() <= 0 {
			return err
		}
		err = s.Commands.DaemonAnswers(ctx, s.limit(QueryLimit))
		if err == nil {
			return nil
		}
	}
	return err
}

// finishUnknown ends a call that proved nothing: the first ones in a row are
// forgiven.
func (s *Script) finishUnknown(d Daemon) error {
	count := s.counter().Unknown + 1
	if count <= s.Config.UnknownTolerance {
		s.warn("state unknown, tolerated")
		return s.finishMonitor(ExitOK, "WARN", count)
	}
	s.crit("group leader " + s.leader.String() + ", " + DaemonName + " " + d.State.String())
	if d.Missing {
		return s.finishMonitor(ExitMissing, "FAIL", count)
	}
	return s.finishMonitor(LongrunUnknown, "FAIL", count)
}

// finishMonitor ends a call of the monitor; unknown is how many in a row proved
// nothing. A success like the one before is logged once an hour.
func (s *Script) finishMonitor(code int, verdict string, unknown int) error {
	before, now := s.counter(), s.now()
	since := now.Sub(before.Logged)
	quiet := code == ExitOK && before.Verdict == verdict && since >= 0 && since < logEvery
	after := Counter{Unknown: unknown, Verdict: verdict, Logged: now}
	if quiet {
		after.Logged = before.Logged
	}
	// A call that is like the one before need not wait for the disk.
	if after != before {
		s.logError(s.Store.Replace(CounterFile, after.Encode()))
	}
	return &exitError{code: code, verdict: verdict, text: s.linePrefix(), quiet: quiet}
}
