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
)

// flagRounds bounds how often a flag file is created, lost to another call
// and read again. Our choice.
const flagRounds = 3

// Startup is startupmonksys, the startup monitor. It returns 0 if there is a fresh flag file. With PolicyStrict, the
// start script must also have marked that file as started.
func (s *Script) Startup(ctx context.Context) int { return s.run(ctx, s.startup) }

// startup always returns an *exitError, even for a success. That has the exit status and the line to print. The
// verdict "REQUEST" is the intended failure that makes PowerHA run the start script.
func (s *Script) startup(ctx context.Context) error {
	created := &exitError{code: StartupCreated, verdict: "REQUEST", text: "flag=created"}
	for range flagRounds {
		flag := s.Flag(ctx)
		satisfiesPolicy := s.Config.Policy != PolicyStrict || flag.State == FlagStarted
		switch {
		case flag.Err != nil:
			return s.stateDirUnusable(flag.Err)
		case flag.Verdict == FlagFresh && satisfiesPolicy:
			return &exitError{code: ExitOK, verdict: "OK", text: "flag=" + string(flag.State)}
		case flag.Verdict == FlagFresh:
			return &exitError{code: StartupNotStarted, verdict: "FAIL", text: "flag=" + string(flag.State)}
		case flag.Verdict == FlagStale:
			s.warn("flag file is stale: " + flag.Why)
		case flag.Verdict == FlagUnsafe:
			s.crit("flag file is unsafe, replacing it: " + flag.Why)
			fmt.Fprintf(s.Env.Stderr, "%s: flag file is unsafe, replacing it: %s\n", s.Name, flag.Why)
		}
		if flag.Verdict != FlagAbsent {
			s.remove(FlagFile) // If the file stays, createFlag fails, and the next round judges it again.
			created = &exitError{code: StartupReplaced, verdict: "REQUEST", text: "flag=replaced"}
		}
		err := s.createFlag(ctx, FlagRequested)
		switch {
		case err == nil:
			return created
		case !errors.Is(err, fs.ErrExist):
			return s.stateDirUnusable(err)
		}
		// Another call was faster: its file decides.
	}
	s.fault("the flag file keeps appearing and disappearing")
	return &exitError{code: ExitStateDir, verdict: "FAIL", text: "flag=unstable"}
}
