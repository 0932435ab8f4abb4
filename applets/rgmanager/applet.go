//go:build linux

// Package rgmanager is the command line of the daemon that runs the services of cluster.conf.
// The daemon is in internal/services/rgmanager/machine.
package rgmanager

import (
	"context"
	"fmt"
	"io"
	"path"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/internal/services/rgmanager/machine"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

// Applet is the table's row.
var Applet = applet.Applet{
	Name: machine.Name, Section: 8, Class: applet.Daemon,
	Summary: "run the services of the cluster",
	Run:     Run,
}

// Exit statuses of the original.
const (
	exitUsage    = 1
	exitArgument = 255
)

const usage = `usage: rgmanager [options]
    -f             stay in the foreground, and log to standard error, too
    -d             debug: log everything, no watchdog
    -w             no watchdog
    -N             do not stop all services once at the start
    -q             accepted: there are no D-Bus signals
    -C 0|1         attached argument; accepted: there is one way of locking
    --strict-exit  as the original: a stop or restart of the daemon stops its
                   services, and when it is killed this machine is rebooted
    --metrics ADDR answer GET /v1/metrics on this TCP address, too; ":9611" is
                   for this machine alone
    -h, --help     this text
`

func flags() []getopt.Option {
	out := []getopt.Option{
		{Name: "C", Short: "C", Arity: getopt.Optional}, {Name: "strict-exit"},
		{Name: "metrics", Arity: getopt.Required}, {Name: "help", Short: "h"},
	}
	for _, c := range "fdwNq" {
		out = append(out, getopt.Option{Name: string(c), Short: string(c)})
	}
	return out
}

// Run runs the command line args.
func Run(ctx context.Context, env platform.Env, args []string) error {
	o, done, err := parse(env, args)
	if done || err != nil {
		return err
	}
	o.Rollout = assemble.Rollout(env)
	return machine.Run(ctx, env, args, o)
}

func parse(env platform.Env, args []string) (o machine.Options, done bool, err error) {
	settings, _, err := getopt.Parse(flags(), args[1:])
	if err != nil {
		fmt.Fprintf(env.Stderr, "%s: %v; -h prints the options\n", path.Base(args[0]), err)
		return o, true, exit.With(exitUsage)
	}
	o.Debug = env.Getenv("RGMANAGER_DEBUG") != ""
	for _, s := range settings {
		switch s.Name {
		case "help":
			io.WriteString(env.Stdout, usage)
			return o, true, nil
		case "f":
			o.Foreground = true
		case "d":
			o.Debug = true
		case "w":
			o.NoWatchdog = true
		case "N":
			o.SkipInit = true
		case "strict-exit":
			o.StrictExit = true
		case "metrics":
			o.MetricsAddress = s.Value
		case "C":
			if s.Value != "0" && s.Value != "1" {
				return o, true, exit.Errorf(exitArgument, "Unknown argument for -C: argument must be 1 or 0")
			}
		}
	}
	return o, false, nil
}
