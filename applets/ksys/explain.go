package ksys

import (
	"context"
	"encoding/json"
	"strings"
)

// Explain prints, as one JSON document, all the facts on which the KSYS scripts base their decisions. It changes
// nothing, and returns the exit status. The parts of the document are:
//
//   - daemon: the state of the KSYS daemon on this node.
//   - leader: the group leader of the peer domain, which is the only node where KSYS is in charge.
//   - flag: the file by which the startup monitor knows that the start script has been run.
//   - lock: whether a script holds LockFile, and which one.
//   - unknown_results, unanswered_checks: how many of the monitor's checks in a row have proved nothing, and how many
//     the daemon has not answered.
func (s *Script) Explain(ctx context.Context) int {
	type object = map[string]any
	daemon := s.Commands.Daemon(ctx, QueryLimit)
	leader := s.Commands.Leader(ctx, QueryLimit, s.Self)
	flag := s.Flag(ctx)
	flagInfo := object{"verdict": flag.Verdict.String(), "state": flag.State, "why": flag.Why}
	if flag.Err != nil {
		flagInfo["verdict"], flagInfo["why"] = "unreadable", flag.Err.Error()
	}
	by, held, _ := s.Store.Holder(LockFile) // The error is not shown, because the other facts are still useful.
	e := json.NewEncoder(s.Env.Stdout)
	e.SetIndent("", "  ")
	err := e.Encode(object{
		"applet": s.Name, "node": s.Node(), "names": s.Self.Names, "boot": s.bootID(ctx), "policy": s.Config.Policy,
		"statedir": s.Config.StateDir, "path": s.Config.Path, "stop_mode": s.Config.StopMode,
		"daemon": object{"state": daemon.State.String(), "pid": daemon.PID, "why": daemon.Why},
		"leader": object{
			"local": leader.Where == LeaderLocal, "known": leader.Where != LeaderUnknown,
			"name": leader.Name, "why": leader.Why,
		},
		"flag": flagInfo, "lock": object{"held": held, "by": strings.Join(strings.Fields(by), " ")},
		"unknown_results": s.counter().Unknown, "unanswered_checks": s.counter().Silence.Checks,
	})
	if err != nil {
		return 1 // Standard output could not be written.
	}
	return ExitOK
}
