//go:build linux

// Package modclusterd is the command line of modclusterd(8). The daemon itself is in applets/ricci/modclusterd. The
// daemons tell each other what their nodes see, so each knows the state of the whole cluster, even on a node that is
// not a member at the moment.
package modclusterd

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ricci/modclusterd/modclusterdhost"
	"github.com/haobox/haobox/platform"
)

// Applet is the entry of modclusterd in the table of the programs that the haobox binary contains.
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
