// This file has startksys, which PowerHA runs when it brings the resource group of KSYS to a node. KSYS must be in
// charge on the group leader, the node that RSCT (IBM's cluster infrastructure) has elected. So the script fails on
// other nodes, and PowerHA tries the next one. If it fails on the leader too, the group ends in the state ERROR.
//
// SRC is AIX's service manager. RMC is the part of RSCT that may start the daemon by itself at any time.
//
// In the line of output, "vmr=" is the state of the daemon. The flag file tells the monitor how the start has gone.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"
)

// The start script's own limits. StartBudget bounds their sum, and is below the
// stabilization interval of 120 s. Our choice.
const (
	// startLockWait is how long to wait for another start or stop script.
	startLockWait = 5 * time.Second
	// The query for the leader is repeated every leaderRetry, for up to leaderTimeout.
	leaderRetry   = 2 * time.Second
	leaderTimeout = 15 * time.Second
	// leaderReserve is what is kept of the budget when a start by PowerHA waits longer than that.
	leaderReserve = 25 * time.Second
	// The daemon has activeWait to become active, and must then stay active for activeStable. For activeGrace after a
	// start, "inoperative" does not count as a failure.
	activeWait   = 33 * time.Second
	activeStable = 3 * time.Second
	activeGrace  = 3 * time.Second
	// standbyWait is how long a standby node waits for a daemon that is stopping.
	standbyWait = 20 * time.Second
	// maxStarts is how often the script starts the daemon.
	maxStarts = 2
	// recheckTimeout bounds the check of the leader after the restart.
	recheckTimeout = 8 * time.Second
)

// bringOnline is the command that starts a group that is offline or in ERROR.
const (
	bringOnline = "clmgr online resource_group " + ResourceGroup
	afterError  = "if the group is in ERROR, run " + bringOnline
)

// Start is startksys, the start script. On the group leader it restarts the daemon even if it is active, because only
// a restart loads what was configured on the other node. On other nodes it makes sure that the daemon is running, and
// then fails, so that PowerHA moves the group on. standin.go has the exception.
func (s *Script) Start(ctx context.Context) int { return s.run(ctx, s.start) }

func (s *Script) start(ctx context.Context) ending {
	s.linePrefix = func() string { return "node=" + s.Node() + " leader=" + s.leader.String() }
	s.interrupted = func() error { return s.startInterrupted(ctx) }
	s.budget = StartBudget
	if err := s.lock(ctx, startLockWait); errors.Is(err, errStateDir) && !s.notRoot {
		s.fault("starting without the lock")
	} else if err != nil {
		return endingOf(err)
	}
	s.resetCounter(noneLoaded) // The monitor forgets what it knew about the previous daemon.

	need, err := s.findNeed(ctx)
	if err != nil {
		return endingOf(err)
	}
	switch {
	case s.leader.Where == LeaderRemote && need != needStandIn:
		if need == needUnknown && s.acquiring(ctx) {
			s.crit("the group leader " + s.leader.Name + " does not confirm that it can take the resource group; " +
				afterError)
		} else {
			s.inform("the group leader is " + s.leader.Name + ", so the resource group moves on")
		}
		return s.standBy(ctx, ending{code: StartNotLeader, verdict: "NOT-LEADER", flag: FlagRejected})
	case s.leader.Where == LeaderRemote:
		s.inform("the group leader " + s.leader.Name + " cannot take the resource group now, so this node stands in")
		s.logError(s.Commands.StartDaemon(ctx, s.limit(RequestLimit))) // This node may be the next leader.
		s.standsInFor = s.leader.Name
	case s.leader.Where == LeaderUnknown && s.Config.AssumeLocal:
		s.crit("group leader " + s.leader.String() + ": continuing as the leader, as configured")
	case s.leader.Where == LeaderUnknown:
		s.crit("group leader " + s.leader.String() + "; repair RSCT; " + afterError)
		return s.standBy(ctx, ending{code: StartLeaderUnknown, verdict: "FAIL", flag: FlagFailed})
	}

	before, err := s.knownDaemon(ctx)
	if err != nil {
		return endingOf(err)
	}
	after := before
	if before.State == DaemonActive || before.State == DaemonStopping {
		const respawns = 0 // Stop no process that RMC starts meanwhile: that is the restart we want.
		after, err = s.stopDaemon(ctx, before, respawns)
		switch {
		case errors.Is(err, errNoStopsrc):
			return s.exitFailed(ExitMissing, err.Error())
		case errors.Is(err, errStuck) && after.State == DaemonStopping:
			return s.leaveToMonitor(ctx, "vmr=stopping after stopsrc -c")
		case errors.Is(err, errStuck):
			return s.exitFailed(StartNotActive, "vmr="+after.State.String()+" after stopsrc -c")
		case err != nil:
			return endingOf(err)
		}
	}
	return s.startDaemon(ctx, after, before.PID)
}

// leaveToMonitor ends a start in which the old process was stopped, but no new one stays active. While PowerHA
// acquires the group, a failure would put it in ERROR. So the start passes, and the monitor keeps trying.
func (s *Script) leaveToMonitor(ctx context.Context, why string) ending {
	if !s.acquiring(ctx) {
		return s.exitFailed(StartNotActive, why)
	}
	s.crit(DaemonName + " did not start (" + why + "); the monitor will try again; see errpt for the cause")
	return s.confirmLeader(ctx, "WARN", why)
}

// acquiring reports whether PowerHA runs this start: the group is being acquired, and the startup monitor has made
// the flag file. Only such a start has a monitor behind it, and only its failure can put the group in ERROR.
func (s *Script) acquiring(ctx context.Context) bool {
	if !s.byPowerHA && (s.flagless || s.Flag(ctx).Verdict == FlagFresh) {
		states, _ := s.groupStates(ctx)
		s.byPowerHA = anyInState(states, "ACQUIRING")
	}
	return s.byPowerHA
}

// waitsForRSCT reports whether to keep asking about the leader beyond the usual limit. After the loss of a node, the
// peer domain may be without quorum for a while, and nothing would start KSYS again after a failure now.
func (s *Script) waitsForRSCT(ctx context.Context) bool {
	return !s.Config.AssumeLocal && s.timeLeft() > leaderReserve && s.acquiring(ctx)
}

// startInterrupted ends a start that stopksys has canceled, or whose time is up. The monitor completes a restart that
// has run out of time.
func (s *Script) startInterrupted(ctx context.Context) error {
	const late = "timed out after 110 s"
	keepsGroup := s.leader.Where == LeaderLocal || s.standsInFor != ""
	switch {
	case s.cancelled():
		return &exitError{s.end(ending{code: StartCancelled, verdict: "CANCELLED", text: "by stopksys"})}
	case s.timeLeft() > 0:
		return nil
	case keepsGroup && s.acquiring(ctx):
		return &exitError{s.end(ending{code: ExitOK, verdict: "WARN", text: late, flag: FlagStarted})}
	}
	return &exitError{s.exitFailed(StartNotActive, late)}
}

// confirmLeader ends the start, successfully only if this node is still the leader, or has to stand in for it. The
// cluster may have split during the restart, and a node in the half without quorum must not report success.
func (s *Script) confirmLeader(ctx context.Context, verdict, text string) ending {
	restarted := s.leader.Name
	succeed := func() ending {
		s.resetCounter(ShortName(restarted)) // If the leader has changed, the monitor restarts the new one's daemon.
		return s.end(ending{code: ExitOK, verdict: verdict, text: text, flag: FlagStarted})
	}
	for began := s.now(); ; {
		s.leader = s.Commands.Leader(ctx, s.limit(QueryLimit), s.Self)
		switch {
		case s.leader.Where == LeaderRemote:
			if s.standsInFor != "" {
				return succeed()
			}
			if need, _ := s.askLeader(ctx); need == needStandIn {
				return succeed()
			}
			return s.end(ending{
				code: StartLeaderMoved, verdict: "FAIL", text: "leader moved during the start", flag: FlagRejected,
			})
		case s.leader.Where == LeaderLocal || s.Config.AssumeLocal:
			return succeed()
		case s.now().Sub(began) >= recheckTimeout && !s.waitsForRSCT(ctx):
			s.crit("group leader " + s.leader.String() + " after the restart; repair RSCT; " + afterError)
			return s.exitFailed(StartLeaderUnknown, "leader unknown after the restart")
		}
		restarted = noneLoaded // Without quorum, the daemon may have come up as a standby.
		if err := s.sleep(ctx, leaderRetry); err != nil {
			return endingOf(err)
		}
	}
}

// findNeed sets s.leader, and returns what that needs if it is another node.
func (s *Script) findNeed(ctx context.Context) (leaderNeed, error) {
	for {
		if err := s.findLeader(ctx); err != nil || s.leader.Where != LeaderRemote {
			return needUnknown, err
		}
		if need, _ := s.askLeader(ctx); need != needUnknown || !s.waitsForRSCT(ctx) {
			return need, nil
		}
		if err := s.sleep(ctx, leaderRetry); err != nil {
			return needUnknown, err
		}
	}
}

// findLeader sets s.leader. It asks until the leader is known, or its time is up. If the leader is another node, it
// asks again after Config.LeaderConfirm. PowerHA may start this script before RSCT has replaced a dead leader, and
// "not the leader" on the only remaining node would leave the group in ERROR.
func (s *Script) findLeader(ctx context.Context) error {
	var remote time.Time // when another node was seen first
	for began := s.now(); ; {
		s.leader = s.Commands.Leader(ctx, s.limit(QueryLimit), s.Self)
		now, wait := s.now(), leaderRetry
		switch {
		case s.leader.Missing:
			return &exitError{s.exitFailed(ExitMissing, "lssrc is missing")}
		case s.leader.Where == LeaderLocal:
			return nil
		case s.leader.Where == LeaderRemote:
			if remote.IsZero() {
				remote = now
			}
			wait = s.Config.LeaderConfirm - now.Sub(remote)
			if wait <= 0 {
				return nil
			}
		case now.Sub(began) >= leaderTimeout && !s.waitsForRSCT(ctx):
			return nil
		}
		if err := s.sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// standBy starts the daemon on a node that is not the leader, unless it is running, and ends the script with e.
func (s *Script) standBy(ctx context.Context, e ending) ending {
	for began := s.now(); ; {
		d := s.Commands.Daemon(ctx, s.limit(QueryLimit))
		e.text = "vmr=" + d.State.String()
		switch {
		case d.State == DaemonDown, d.State == DaemonStopping && s.now().Sub(began) >= standbyWait:
			if err := s.Commands.StartDaemon(ctx, s.limit(RequestLimit)); err != nil {
				s.fault(err.Error())
			} else {
				e.text = "vmr=started"
			}
			return s.end(e)
		case d.State != DaemonStopping:
			return s.end(e)
		}
		if err := s.sleep(ctx, pollEvery); err != nil {
			return endingOf(err)
		}
	}
}

// startDaemon starts the daemon, unless RMC has done so, and ends the script when it has been active for
// activeStable. If the daemon exits again, it is started once more.
func (s *Script) startDaemon(ctx context.Context, d Daemon, oldPID int) ending {
	began, pid := s.now(), 0
	asked := began       // when a start was asked for
	var active time.Time // since when pid is active; it is set whenever d is active
	if d.State == DaemonActive {
		s.inform("RMC started " + DaemonName + " again by itself")
		pid, active = d.PID, began
	}
	for starts := 0; ; {
		// Right after a start, SRC may still call the daemon inoperative.
		comingUp := starts > 0 && active.IsZero() && s.now().Sub(asked) < activeGrace
		down := d.State == DaemonDown && !comingUp
		switch {
		case d.State == DaemonAbsent:
			return s.exitFailed(StartAbsent, "vmr=absent")
		case d.State == DaemonActive && s.now().Sub(active) >= activeStable:
			return s.confirmLeader(ctx, "OK", fmt.Sprintf("pid=%d->%d", oldPID, pid))
		case down && starts == maxStarts:
			return s.leaveToMonitor(ctx, "vmr=inoperative after two starts")
		case down:
			if starts > 0 || !active.IsZero() {
				s.warn(DaemonName + " fell back to inoperative, starting it again")
			}
			starts++
			asked, active = s.now(), time.Time{}
			err := s.daemonNode().StartDaemon(ctx, s.limit(RequestLimit))
			if errors.Is(err, fs.ErrNotExist) {
				return s.exitFailed(ExitMissing, "startsrc is missing")
			} else if err != nil {
				s.fault(err.Error())
			}
		case s.now().Sub(began) >= activeWait:
			return s.leaveToMonitor(ctx, "vmr="+d.State.String()+" after 33 s")
		}
		if err := s.sleep(ctx, pollEvery); err != nil {
			return endingOf(err)
		}
		d = s.daemonNode().Daemon(ctx, s.limit(QueryLimit))
		isNewProcess := active.IsZero() || d.PID != pid
		if d.State == DaemonActive && isNewProcess {
			pid, active = d.PID, s.now()
		}
	}
}
