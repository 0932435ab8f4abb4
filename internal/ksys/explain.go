package ksys

import (
	"context"
	"encoding/json"
	"strings"
)

// Explain prints, as one JSON document, everything the scripts decide on. It
// changes nothing.
func (s *Script) Explain(ctx context.Context) int {
	type object = map[string]any
	d, l, flag := s.Commands.Daemon(ctx, QueryLimit), s.Commands.Leader(ctx, QueryLimit, s.Self), s.Flag(ctx)
	seen := object{"verdict": flag.Verdict.String(), "state": flag.State, "why": flag.Why}
	if flag.Err != nil {
		seen["verdict"], seen["why"] = "unreadable", flag.Err.Error()
	}
	by, held, _ := s.Store.Holder(LockFile)
	e := json.NewEncoder(s.Env.Stdout)
	e.SetIndent("", "  ")
	err := e.Encode(object{
		"applet": s.Name, "node": s.Node(), "names": s.Self.Names, "boot": s.bootID(ctx), "policy": s.Config.Policy,
		"statedir": s.Config.StateDir, "path": s.Config.Path, "stop_mode": s.Config.StopMode,
		"daemon": object{"state": d.State.String(), "pid": d.PID, "why": d.Why},
		"leader": object{
			"local": l.Where == LeaderLocal, "known": l.Where != LeaderUnknown, "name": l.Name, "why": l.Why,
		},
		"flag": seen, "lock": object{"held": held, "by": strings.Join(strings.Fields(by), " ")},
		"unknown_results": s.counter().Unknown, "unanswered_checks": s.counter().Silence.Checks,
	})
	if err != nil {
		return 1
	}
	return ExitOK
}
