// This file is ksysstatus. It checks in one command whether the KSYS daemon and its PowerHA cluster are healthy.

package ksystools

import (
	"context"
	"fmt"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/ksys"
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
	case c.NArg() > 0:
		return usageError(c, fmt.Errorf("unexpected argument %q", c.Args().First()), false)
	case !validTimeout || !validWatch:
		return exit.Errorf(ksys.ExitUsage, "%s: --timeout must be 1 to 3600 seconds, and --watch at most 86400",
			statusName)
	}
	if err := requireNode(env, statusName, ksys.ExitNoCluster); err != nil {
		return err
	}
	g := &ksys.Gatherer{
		Script: ksys.NewScript(env, m, statusName), Local: c.Bool("local"),
		Limit: time.Duration(timeout) * time.Second,
	}
	for {
		report, installed := g.Report(c.Context, c.Bool("preconfig"))
		if !installed && !c.Bool("local") {
			return exit.Errorf(ksys.ExitNoCluster, "%s: PowerHA SystemMirror is not installed: "+
				"clmgr, clcmd and clRGinfo were not found; use --local to check only this node", statusName)
		}
		text := []byte(report.Table())
		if c.Bool("json") {
			text = report.JSON()
		}
		if _, err := env.Stdout.Write(text); err != nil {
			return err
		}
		if watch == 0 || env.Clock.Sleep(c.Context, time.Duration(watch)*time.Second) != nil {
			return exit.With(report.ExitCode())
		}
	}
}
