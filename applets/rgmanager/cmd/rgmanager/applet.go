//go:build linux

// Package rgmanager is the command line of the daemon that runs the services of cluster.conf.
// The daemon is in applets/rgmanager/rgmanagerhost.
package rgmanager

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/rgmanager/rgmanagerhost"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Applet describes this command for the list of all commands in the haobox binary.
var Applet = applet.Applet{
	Name: rgmanagerhost.Name, Section: 8, Class: applet.Daemon,
	Summary: "run the services of the cluster",
	Run:     Run,
}

// These exit statuses are those of the original, Red Hat's rgmanager, whose command line this one accepts.
const (
	exitUsage    = 1
	exitArgument = 255 // -C has a wrong value
)

// help is the template for -h. It lists the options.
const help = "usage: rgmanager [options]\n{{options .Flags 4 15}}"

// Run runs the command line args.
func Run(ctx context.Context, env platform.Env, args []string) error {
	var o rgmanagerhost.Options
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: help,
		Flags:                 flags(&o),
		OnUsageError: func(c *cli.Context, err error, _ bool) error {
			return exit.Errorf(exitUsage, "%s: %v; -h lists the options", c.App.Name, err)
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exit.Errorf(exitUsage, "%s: unexpected argument %q: this is the daemon; "+
					"manage services with 'haobox service'", c.App.Name, c.Args().First())
			}
			o.Debug = o.Debug || env.Getenv("RGMANAGER_DEBUG") != ""
			o.ConfigApply = assemble.ConfigApply(env)
			return rgmanagerhost.Run(ctx, env, args, o)
		},
	}, args)
}

func flags(o *rgmanagerhost.Options) []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{
			Name: "f", Usage: "stay in the foreground, and log to standard error, too", Destination: &o.Foreground,
		},
		&cli.BoolFlag{Name: "d", Usage: "debug mode: log everything, and disable the watchdog", Destination: &o.Debug},
		&cli.BoolFlag{Name: "w", Usage: "disable the watchdog", Destination: &o.NoWatchdog},
		&cli.BoolFlag{Name: "N", Usage: "skip the initial stop of all services at startup", Destination: &o.SkipInit},
		&cli.BoolFlag{Name: "q", Usage: "ignored: rgmanager sends no D-Bus signals"},
		&cmdline.FuncFlag{
			Name: "C", Arg: "0|1", Optional: true, Set: checkLocking,
			Usage: "ignored: -C0 and -C1 use the same locking",
		},
		&cli.BoolFlag{
			Name: "strict-exit", Destination: &o.StrictExit,
			Usage: "behave like the original: stopping or restarting the daemon stops its\nservices, " +
				"and killing it reboots this machine",
		},
		&cli.StringFlag{
			Name: "metrics", Destination: &o.MetricsAddress,
			Usage: "`ADDR` answer GET /metrics on this TCP address, too; \":9611\" is\nfor this machine alone",
		},
		cmdline.HelpFlag("-h, --help", "show help"),
	}
}

// checkLocking checks the value of -C. The option has no effect, but a wrong value is still refused.
func checkLocking(value string) error {
	if value != "0" && value != "1" {
		return exit.Errorf(exitArgument, "Unknown argument for -C: argument must be 1 or 0")
	}
	return nil
}
