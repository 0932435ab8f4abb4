// This file is ksysstatus. It checks in one command whether the KSYS daemon and its PowerHA cluster are healthy.

package ksystools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

const statusName = "ksysstatus"

// StatusSummary describes ksysstatus in the list of applets.
const StatusSummary = "show whether KSYS and its PowerHA cluster are healthy"

// RunStatus runs the command on a machine.
func RunStatus(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error {
	app := &cli.App{
		Name: statusName, Usage: StatusSummary, UsageText: statusName + " [options]",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "json", Usage: "print one JSON document"},
			&cli.IntFlag{Name: "watch", Usage: "repeat every `SECONDS` until interrupted", DefaultText: "once"},
			&cli.BoolFlag{
				Name: "preconfig", Usage: "require an active daemon on every node, before you configure KSYS",
			},
			&cli.BoolFlag{Name: "local", Usage: "check only this node"},
			&cli.BoolFlag{Name: "selftest", Usage: "check what the scripts assume of this system, and change nothing"},
			&cli.IntFlag{Name: "timeout", Value: 20, Usage: "give up after `SECONDS`"},
		},
		Action:       func(c *cli.Context) error { return showStatus(c, env, m) },
		OnUsageError: usageError,
	}
	return cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
}

func showStatus(c *cli.Context, env platform.Env, m ksys.Machine) error {
	timeout, watch := c.Int("timeout"), c.Int("watch")
	validTimeout := timeout >= 1 && timeout <= 3600
	validWatch := watch >= 0 && watch <= 86400
	switch {
	case c.Bool("selftest") && slices.ContainsFunc([]string{"watch", "preconfig", "local", "timeout"}, c.IsSet):
		return usageError(c, errors.New("--selftest can be combined only with --json"), false)
	case c.NArg() > 0:
		return usageError(c, fmt.Errorf("unexpected argument %q", c.Args().First()), false)
	case !validTimeout || !validWatch:
		return exit.Errorf(ksys.ExitUsage, "%s: --timeout must be 1 to 3600 seconds, and --watch at most 86400",
			statusName)
	}
	if err := requireNode(env, statusName, ksys.ExitNoCluster); err != nil {
		return err
	}
	if c.Bool("selftest") {
		report := ksys.NewScript(env, m, statusName).SelfTest(c.Context)
		return cmp.Or(printReport(c, env, report), exit.With(report.ExitCode()))
	}
	g := &ksys.Gatherer{
		Script: ksys.NewScript(env, m, statusName), Local: c.Bool("local"),
		Limit: time.Duration(timeout) * time.Second,
	}
	for {
		report, installed := g.Report(c.Context, c.Bool("preconfig"))
		if !installed && !c.Bool("local") {
			_, faults := ksys.ReadConfig(env, m) // They may be why the commands were not found.
			for _, fault := range faults {
				fmt.Fprintf(env.Stderr, "%s: %v\n", statusName, fault)
			}
			return exit.Errorf(ksys.ExitNoCluster, "%s: PowerHA SystemMirror is not installed: "+
				"clmgr, clcmd and clRGinfo were not found; use --local to check only this node", statusName)
		}
		if err := printReport(c, env, report); err != nil {
			return err
		}
		if watch == 0 || env.Clock.Sleep(c.Context, time.Duration(watch)*time.Second) != nil {
			return exit.With(report.ExitCode())
		}
	}
}

// printable is the result of the checks, or of the self-test.
type printable interface {
	Table() string
	JSON() []byte
}

func printReport(c *cli.Context, env platform.Env, report printable) error {
	if c.Bool("json") {
		return cmdline.Print(env.Stdout, string(report.JSON()))
	}
	return cmdline.Print(env.Stdout, report.Table())
}
