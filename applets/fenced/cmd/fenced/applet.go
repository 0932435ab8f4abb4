//go:build linux

// Package fenced is the command line of fenced(8). The daemon is in applets/fenced/fencedhost.
package fenced

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/fencedhost"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/qdiskd/device"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
)

// Applet is the command.
var Applet = applet.Applet{
	Name: "fenced", Section: 8, Class: applet.Daemon,
	Summary: "fence daemon: make sure that failed nodes are off",
	Run:     run,
}

// Limits of fenced(8).
const (
	// dumpMax is the length in bytes to which the lines of "fence_tool dump" are cut.
	dumpMax = 254
	// minOverride is the least -R in seconds.
	minOverride = 3
)

const help = `Usage:

fenced [options]

{{options .Flags 2 10}}
These options override cluster.conf.
`

// options are the command line.
type options struct {
	fencedhost.Options
	foreground, debug bool
}

func run(ctx context.Context, env platform.Env, args []string) error {
	var o options
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: help,
		Flags: append(o.flags(), cmdline.HelpFlag("-h", "show help"),
			cmdline.SuiteVersionFlag(args[0])),
		Action: cmdline.RefuseOperands(func(*cli.Context) error { return serve(ctx, env, args, o) }),
	}, args)
}

func serve(ctx context.Context, env platform.Env, args []string, o options) error {
	o.debug = o.debug || env.Getenv("FENCED_DEBUG") != ""
	o.foreground = o.foreground || o.AfterStop
	o.Version, o.Drivers = cmdline.SuiteVersion, hypervisor.Drivers()
	// systemd runs "fenced --after-stop" once the unit is at rest. That run has work to do only if the unit was
	// stopped in the middle of a restart: the old daemon has then exited without leaving the fence domain.
	if o.AfterStop && !fencedhost.StopUnfinished(ctx) {
		return nil
	}
	// The daemon gets no Safeguards, which try and verify a change of cluster.conf. ricci's worker does that.
	node := daemon.NewConfigApply(env)
	node.QuorumDisk = device.Checker{FS: env.FS}
	return daemon.Run(ctx, env,
		daemon.Config{
			Name: fencedhost.Name, Args: args, Foreground: o.foreground, Debug: o.debug, DumpMax: dumpMax,
			OneProcessor: true, ConfigApply: node,
		},
		func(ctx context.Context, d *daemon.Daemon) error {
			d.LockMemory()
			go wakeWorker(ctx, env, d.Conf().Name)
			return fencedhost.Start(ctx, d, o.Options)
		})
}

// wakeWorker has systemd start ricci's worker if a long operation was unfinished when this node went down. After a
// power failure of all nodes, nothing else would. Fencing does not depend on it.
func wakeWorker(ctx context.Context, env platform.Env, cluster string) {
	all, _ := api.ReadOperations(env.FS, cluster) // After an error, the worker could not read the record either.
	if !slices.ContainsFunc(all, api.Operation.Unfinished) {
		return
	}
	// The connection alone makes systemd start the worker (socket activation).
	if conn, err := api.NewClient(env.FS).Dial(ctx, api.NodeAPI); err == nil {
		conn.Close()
	}
}

func (o *options) flags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{
			Name: "D", Usage: "stay in the foreground, log everything to standard error", Destination: &o.foreground,
		},
		&cli.BoolFlag{Name: "L", Usage: "write debug lines to the log file", Destination: &o.debug},
		&cmdline.FuncFlag{
			Name: "g", Arg: "NUMBER", Usage: "compatibility with cluster2; only 0 works", Set: checkCompatibility,
		},
		&cmdline.FuncFlag{
			Name: "r", Arg: "PATH", Set: cmdline.NeverFails(o.addDir),
			Usage: "a directory that must be empty at startup; may be repeated,\nand \"-r -\" drops the default ones",
		},
		&cli.BoolFlag{
			Name: "c", Usage: "do not wait for missing nodes at startup", Destination: &o.CleanStart,
		},
		&cli.BoolFlag{
			Name: "s", Usage: "do not wait at startup for missing nodes without a method",
			Destination: &o.SkipUndefined,
		},
		&cli.BoolFlag{Name: "q", Usage: "do not send D-Bus signals", Destination: &o.NoDBus},
		delayFlag("j", "delay before fencing after a node joins (default: 6); -1 means forever", -1, &o.PostJoinDelay),
		delayFlag("f", "delay before fencing after a node fails (default: 0); -1 means forever", -1, &o.PostFailDelay),
		delayFlag("R", "how long to wait for a manual override after a failed attempt (default: 3)",
			minOverride, &o.OverrideTime),
		&cli.StringFlag{
			Name: "O", Usage: "`PATH` the FIFO for manual overrides (default: /var/run/cluster/fenced_override)",
			Destination: &o.OverridePath,
		},
		&cli.BoolFlag{
			Name: "join", Usage: `join the fence domain at once, as "fence_tool join" does`, Destination: &o.Join,
		},
		&cli.BoolFlag{
			Name: "after-stop", Usage: "for systemd: leave the fence domain if the daemon has not done so",
			Destination: &o.AfterStop,
		},
	}
}

// checkCompatibility is -g.
func checkCompatibility(value string) error {
	if value != "0" {
		return fmt.Errorf("-g %s: cluster2 compatibility is not supported; only 0 works", value)
	}
	return nil
}

// addDir is -r. As fenced(8) says, any -r replaces the default directories. "-r -" does that without naming another.
func (o *options) addDir(dir string) {
	o.NoDefaultDirs = true
	if dir != "-" {
		o.Dirs = append(o.Dirs, dir)
	}
}

// delayFlag is an option with a number of seconds. -1 means forever, if minimum allows it. *delay stays nil unless the
// option is given, so that cluster.conf applies.
func delayFlag(name, usage string, minimum int64, delay **time.Duration) cli.Flag {
	return &cmdline.FuncFlag{Name: name, Arg: "SECS", Usage: usage, Set: func(value string) error {
		n, err := strconv.ParseInt(value, 10, 32) // RHEL 6's fenced has a C int for it.
		switch {
		case err != nil || n < minimum:
			return fmt.Errorf("-%s is %q: it must be a number of seconds, at least %d", name, value, minimum)
		case n < 0:
			*delay = new(fencing.Forever)
		default:
			*delay = new(time.Duration(n) * time.Second)
		}
		return nil
	}}
}
