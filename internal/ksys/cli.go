package ksys

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Main runs one of the four scripts: Startup, Start, Longrun or Stop. PowerHA
// calls them without arguments. They know --help, --version and --explain and
// ignore anything else, because a monitor that refuses to answer would fail the
// application.
func Main(
	ctx context.Context, env platform.Env, m Machine, args []string, name, summary string,
	script func(*Script, context.Context) int,
) int {
	explain := false
	var ignored []string
	for _, a := range args[1:] {
		switch a {
		case "--help", "-h":
			fmt.Fprintf(env.Stdout, "%s - %s\n\nusage: %s [--explain | --version | --help]\n\n"+
				"  --explain  print what it would decide on, as JSON, and change nothing\n"+
				"  --version  print the version\n  --help     print this text\n", name, summary, name)
			return ExitOK
		case "--version":
			fmt.Fprintf(env.Stdout, "%s (haobox) %s\n", name, version.String())
			return ExitOK
		case "--explain":
			explain = true
		default:
			ignored = append(ignored, a)
		}
	}
	s := NewScript(env, m, name)
	if len(ignored) > 0 {
		s.warn(fmt.Sprintf("arguments ignored: %q", ignored))
	}
	if explain {
		return s.explain(ctx)
	}
	return script(s, ctx)
}

// explain prints, as one JSON document, everything the scripts decide on. It
// changes nothing.
func (s *Script) explain(ctx context.Context) int {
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
		"unknown_results": s.counter().Unknown,
	})
	if err != nil {
		return 1
	}
	return ExitOK
}
