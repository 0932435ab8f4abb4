// This file has stopksys, which PowerHA runs when it takes the resource group of KSYS off a node. It stops the KSYS
// daemon through SRC, AIX's service manager, with increasing force. RMC, a part of IBM's cluster infrastructure RSCT,
// may start the daemon again at any time. That is acceptable: the old process is gone, and the new one is on standby.
//
// KSYS is the controller of IBM's VM Recovery Manager, and PowerHA the cluster manager that runs it. In the line of
// output, "vmr" is the daemon. s.fault only logs an error, and the script goes on.

package ksys

import (
	"context"
	"errors"
	"io/fs"
	"time"
)

const (
	// stopLockWait is how long the stop script waits for a start script to give
	// up; a start script looks for the request at least every 12 s. Our choice.
	stopLockWait = 30 * time.Second
	// maxRespawns is how many times a daemon that RMC starts again during the stop is stopped once more. Our choice:
	// RMC may keep restarting it forever.
	maxRespawns = 1
)

// Stop is stopksys, the stop script. It spares the daemon of a node that is known not to be the leader: that one
// drives no recoveries, and is needed when the leader goes. Without an answer from RSCT it stops the daemon, because
// a node that lost the group must be able to stop driving recoveries whatever else is broken.
func (s *Script) Stop(ctx context.Context) int { return s.run(ctx, s.stop) }

func (s *Script) stop(ctx context.Context) ending {
	s.budget = StopBudget
	s.interrupted = func() error {
		if s.timeLeft() <= 0 {
			return &exitError{s.exitFailed(StopUnknown, "timed out after 90 s")}
		}
		return nil
	}
	// A running start script holds the lock. It checks for this request after each wait, and then gives up.
	withdraw := s.cancelStart()
	err := s.lock(ctx, stopLockWait)
	withdraw()
	if errors.Is(err, errStateDir) {
		s.fault("stopping without the lock") // The daemon must stop even without a state directory.
	} else if err != nil {
		return endingOf(err)
	}

	// Make the monitors forget the last start request, and what they knew about the daemon that is about to end.
	s.remove(FlagFile)
	s.resetCounter(noneLoaded)
	if s.Config.StopMode == StopModeNone { // The administrator wants the daemon to be left running.
		return s.exitOK("stop_mode=none")
	}
	if leader := s.Commands.Leader(ctx, lookupLimit, s.Self); leader.Where == LeaderRemote {
		return s.exitOK("leader=" + leader.Name + " vmr=left on standby")
	}
	d, err := s.knownDaemon(ctx)
	if err != nil {
		return endingOf(err)
	}
	if d.State == DaemonAbsent { // SRC has no such subsystem, whereas with DaemonDown it is only not running.
		return s.exitOK("vmr=absent")
	}
	if d.State != DaemonDown {
		d, err = s.stopDaemon(ctx, d, maxRespawns)
		switch {
		case errors.Is(err, errNoStopsrc):
			return s.exitFailed(StopStuck, err.Error())
		case errors.Is(err, errStuck) && d.State == DaemonUnknown:
			return s.exitFailed(StopUnknown, "vmr=unknown")
		case errors.Is(err, errStuck):
			return s.exitFailed(StopStuck, "vmr="+d.State.String()+" after stopsrc -c")
		case err != nil:
			return endingOf(err)
		case d.State == DaemonActive:
			s.warn("RMC keeps starting " + DaemonName + ": it was restarted and is on standby")
			return s.exitOK("vmr=restarted by RMC")
		}
	}

	// The old process is gone, so the stop has succeeded even if the restart fails.
	if s.Config.StopMode == StopModeRestart {
		err := s.Commands.StartDaemon(ctx, s.limit(RequestLimit))
		if err == nil {
			return s.exitOK("vmr=restarted")
		}
		s.fault(err.Error())
	}
	return s.exitOK("vmr=inoperative")
}

// A stop escalates from the normal request to a forced one after forceAfter, and to a cancel after cancelAfter. SRC
// ends a cancel with SIGKILL, but first waits for the subsystem's grace period, which we assume is up to 30 s.
// cancelWait covers that. Our choice: together these times stay below the scripts' budgets.
const (
	forceAfter   = 20 * time.Second
	cancelAfter  = 30 * time.Second
	cancelWait   = 35 * time.Second
	pollEvery    = time.Second
	stopPoll     = pollEvery / 2 // KSYS is out of service until the end of the process is seen.
	stateRetry   = 2 * time.Second
	stateRetries = 3
)

var (
	errNoStopsrc = errors.New("stopsrc is missing")
	errStuck     = errors.New("the daemon does not stop")
)

// stopDaemon stops the daemon d, and returns the state after that. The result is active if RMC has started a new
// process. Up to respawns new processes are stopped as well. The error is errStuck if a process does not end.
//
// It polls the state, and escalates from a normal request to "stopsrc -f" and "stopsrc -c". The times count from the
// first request, also for a new process.
func (s *Script) stopDaemon(ctx context.Context, d Daemon, respawns int) (Daemon, error) {
	began, pid := s.now(), d.PID
	var cancelled time.Time
	// request sets silent if stopsrc has timed out. Such a daemon will not take a forced request either, so the next
	// step is the cancel. Other errors of stopsrc are only logged, because the polled state decides.
	silent := false
	request := func(force string) error {
		err := s.daemonNode().StopDaemon(ctx, s.limit(RequestLimit), force)
		silent = errors.Is(err, context.DeadlineExceeded)
		if errors.Is(err, fs.ErrNotExist) {
			return errNoStopsrc
		} else if err != nil {
			s.fault(err.Error())
		}
		return nil
	}
	var err error
	if d.State == DaemonActive {
		err = request("")
	}
	for forced := false; err == nil; {
		if err := s.sleep(ctx, stopPoll); err != nil {
			return d, err
		}
		d = s.daemonNode().Daemon(ctx, s.limit(QueryLimit))
		waited := s.now().Sub(began)
		respawned := d.State == DaemonActive && d.PID != 0 && d.PID != pid
		if pid == 0 { // lssrc has not shown the old process so far.
			pid = d.PID
		}
		switch {
		case d.State == DaemonDown, d.State == DaemonAbsent, respawned && respawns == 0:
			return d, nil
		case respawned:
			s.warn("RMC started " + DaemonName + " again during the stop")
			respawns--
			pid = d.PID
			err = request("")
		case !cancelled.IsZero(): // Nothing is stronger than a cancel, so all that is left is to wait.
			if s.now().Sub(cancelled) >= cancelWait {
				return d, errStuck
			}
		case silent, waited >= cancelAfter:
			s.warn(DaemonName + " does not stop, trying stopsrc -c")
			err = request("-c")
			cancelled = s.now()
		case !forced && waited >= forceAfter:
			s.warn(DaemonName + " does not stop, trying stopsrc -f")
			forced = true
			err = request("-f")
		}
	}
	return d, err
}

// knownDaemon asks for the daemon's state until it is known, a few times.
func (s *Script) knownDaemon(ctx context.Context) (Daemon, error) {
	for tries := 0; ; tries++ {
		d := s.daemonNode().Daemon(ctx, s.limit(QueryLimit))
		switch {
		case d.State != DaemonUnknown:
			return d, nil
		case tries == stateRetries && d.Missing:
			return d, &exitError{s.exitFailed(ExitMissing, "lssrc is missing")}
		case tries == stateRetries:
			// The start script gets here too. Its StartNotActive has the same value as StopUnknown.
			return d, &exitError{s.exitFailed(StopUnknown, "vmr=unknown")}
		}
		s.warn("state of " + DaemonName + " unknown: " + d.Why)
		if err := s.sleep(ctx, stateRetry); err != nil {
			return d, err
		}
	}
}
