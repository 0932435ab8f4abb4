//go:build linux

// Package modclusterd is modclusterd(8): it knows the state of the whole cluster,
// also on a node that does not take part at the moment, because these daemons tell
// each other what each node sees. The daemon is in internal/console/modclusterd;
// here is the command line.
package modclusterd

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/modclusterd/modclusterdhost"
	"github.com/haobox/haobox/platform"
)

// Applet is the table's row.
var Applet = applet.Applet{
	Name: "modclusterd", Section: 8, Class: applet.Daemon,
	Summary: "collect the state of all nodes for luci and ricci",
	Run:     run,
}

const help = `Usage:

modclusterd [options]

{{options .Flags 2 10}}`

func run(ctx context.Context, env platform.Env, args []string) error {
	var o modclusterdhost.Options
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: help,
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name: "f", Usage: "stay in the foreground, log to standard error", Destination: &o.Foreground,
			},
			&cli.BoolFlag{Name: "d", Usage: "log each connection that fails", Destination: &o.Debug},
			&cli.StringFlag{Name: "c", Usage: "`VER` ignored: the generation of the cluster suite"},
			&cli.StringFlag{Name: "v", Usage: "`LEVEL` ignored: how much is logged"},
			cmdline.HelpFlag("-h", "show help"),
			cmdline.SuiteVersionFlag(args[0]),
		},
		Action: cmdline.RefuseOperands(func(*cli.Context) error { return modclusterdhost.Run(ctx, env, args, o) }),
	}, args)
}
