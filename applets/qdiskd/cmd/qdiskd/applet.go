//go:build linux

// Package qdiskd is the command line of qdiskd, the daemon of the quorum disk. The daemon is in
// applets/qdiskd/qdiskdhost.
package qdiskd

import (
	"context"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/applets/qdiskd/qdiskdhost"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: name, Section: 8, Class: applet.Daemon,
	Summary: summary,
	Run:     run,
}

const (
	name    = "qdiskd"
	summary = "quorum disk daemon"
)

func run(ctx context.Context, env platform.Env, args []string) error {
	// configApply is this node's part in a change of cluster.conf. It must be able to examine a quorum disk. Its
	// Safeguards, which try out and verify a change, stay nil: the daemon leaves that to ricci's worker process.
	configApply := daemon.NewConfigApply(env)
	configApply.QuorumDisk = device.Checker{FS: env.FS}
	app := &cli.App{
		Name: name, Usage: summary, UsageText: name + " [options]",
		Flags: []cli.Flag{
			&cli.BoolFlag{
				Name: "foreground", Aliases: []string{"f"},
				Usage: "stay in the foreground and log to standard error as well",
			},
			&cli.BoolFlag{Name: "debug", Aliases: []string{"d"}, Usage: "log debug messages; SIGUSR1 toggles them"},
			&cli.BoolFlag{Name: "quiet", Aliases: []string{"Q"}, Usage: "accepted for old scripts"},
			&cli.StringFlag{
				Name: "watchdog", Aliases: []string{"w"},
				Usage: "use the watchdog `DEVICE` instead of the one in cluster.conf",
			},
			&cli.BoolFlag{Name: "no-reboot", Usage: "for testing: exit instead of rebooting the node"},
		},
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return exit.Errorf(qdiskdhost.ExitFailed,
					"%s: unexpected argument '%s'; this is the daemon; 'haobox quorum disk show' prints a disk",
					name, c.Args().First())
			}
			o := qdiskdhost.Options{
				Foreground: c.Bool("foreground"), Debug: c.Bool("debug"), NoReboot: c.Bool("no-reboot"),
				Watchdog: c.String("watchdog"), ConfigApply: configApply,
			}
			return qdiskdhost.Serve(ctx, env, args, o)
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error {
			return exit.Errorf(qdiskdhost.ExitFailed, "%s: %w", name, err)
		},
	}
	return cmdline.Run(ctx, env, app, args)
}
