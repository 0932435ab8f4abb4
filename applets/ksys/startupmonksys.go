// This file has startupmonksys. PowerHA calls this monitor before the start script, and skips that script if the
// monitor passes. The KSYS daemon runs on standby nodes too, but must be restarted when the resource group arrives. So
// the monitor ignores the daemon and uses a flag file: its first call creates the file and fails, which makes PowerHA
// run the start script. Later calls find the file and pass. The long-running monitor and the stop script remove it.

package ksys

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
)

// flagRounds bounds how often a flag file is created, lost to another call
// and read again. Our choice.
const flagRounds = 3

// Startup is startupmonksys, the startup monitor. It returns 0 if there is a fresh flag file. With PolicyStrict, the
// start script must also have marked that file as started.
func (s *Script) Startup(ctx context.Context) int { return s.run(ctx, s.startup) }

// startup has the verdict "REQUEST" for the intended failure that makes PowerHA run the start script.
func (s *Script) startup(ctx context.Context) ending {
	created := ending{code: StartupCreated, verdict: "REQUEST", text: "flag=created"}
	for range flagRounds {
		flag := s.Flag(ctx)
		satisfiesPolicy := s.Config.Policy != PolicyStrict || flag.State == FlagStarted
		switch {
		case flag.Err != nil:
			return s.startWithoutFlag(ctx, flag.Err)
		case flag.Verdict == FlagFresh && satisfiesPolicy:
			return ending{code: ExitOK, verdict: "OK", text: "flag=" + string(flag.State)}
		case flag.Verdict == FlagFresh:
			return ending{code: StartupNotStarted, verdict: "FAIL", text: "flag=" + string(flag.State)}
		case flag.Verdict == FlagStale:
			s.warn("flag file is stale: " + flag.Why)
		case flag.Verdict == FlagUnsafe:
			s.crit("flag file is unsafe, replacing it: " + flag.Why)
			fmt.Fprintf(s.Env.Stderr, "%s: flag file is unsafe, replacing it: %s\n", s.Name, flag.Why)
		}
		if flag.Verdict != FlagAbsent {
			s.remove(FlagFile) // If the file stays, createFlag fails, and the next round judges it again.
			created = ending{code: StartupReplaced, verdict: "REQUEST", text: "flag=replaced"}
		}
		err := s.createFlag(ctx, FlagRequested)
		switch {
		case err == nil:
			return created
		case !errors.Is(err, fs.ErrExist):
			return s.startWithoutFlag(ctx, err)
		}
		// Another call was faster: its file decides.
	}
	return s.startWithoutFlag(ctx, errors.New("the flag file can be neither used nor replaced"))
}

// startWithoutFlag is for a node that cannot keep a flag file, such as one with a full disk. The monitor could not
// tell its first call from the later ones, and would fail for ever. So it does the work of the start script itself.
func (s *Script) startWithoutFlag(ctx context.Context, cause error) ending {
	if s.notRoot {
		return endingOf(s.stateDirUnusable(cause))
	}
	s.crit("cannot keep a flag file in " + s.Config.StateDir + ": " + cause.Error())
	s.budget = StartBudget
	// A call by hand must not restart a daemon that is at work.
	states, _ := s.groupStates(ctx)
	if slices.ContainsFunc(states, func(g GroupState) bool { return g.State == "ONLINE" && s.Self.Is(g.Node, 0) }) {
		return ending{code: ExitOK, verdict: "OK", text: "statedir=unusable group=online"}
	}
	s.flagless = true
	return s.start(ctx)
}
