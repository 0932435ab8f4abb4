//go:build linux

// Package rgmanagerhost runs rgmanager on a real host. Package rgmanager is the daemon itself; this
// package is its World: the agents, the cluster engine, the results of fenced, the control socket,
// the log and the metrics.
//
// Everything that touches the core runs in the daemon's loop. When the loop has ended, the watcher
// is closed, agents that still run are ended, the group is left, and the engine is closed.
package rgmanagerhost

import (
	"context"

	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Name is the daemon's name, even if it was started under its old one, clurgmgrd.
const Name = "rgmanager"

// exitDisabled is the exit status when cluster.conf disables rgmanager, as with the rgmanager of RHEL 6.
const exitDisabled = 2

// Options are the settings of the command line.
type Options struct {
	// Foreground keeps the daemon in the foreground, where it also logs to standard error.
	Foreground bool
	// Debug logs everything, and implies NoWatchdog.
	Debug bool
	// NoWatchdog runs the daemon without the parent process that StrictExit would give it.
	NoWatchdog bool
	// SkipInit leaves out the stop of all services at the start.
	SkipInit bool
	// StrictExit stops the services whenever the daemon stops, and reboots the node if it is killed.
	StrictExit bool
	// MetricsAddress is a TCP address that serves the metrics too, or "".
	MetricsAddress string
	// ConfigApply is the node's part in a change of the configuration.
	ConfigApply *configapply.Node
}

// Run runs the daemon until it ends. args is the command line, with which the daemon is started
// again in the background or under its watchdog.
func Run(ctx context.Context, env platform.Env, args []string, o Options) error {
	// An error is not fatal here, because daemon.Run reads the configuration again and reports it.
	conf, err := localnode.RunningConfig(env)
	if err == nil && conf.RM.Disabled {
		return exit.Errorf(exitDisabled, "rgmanager disabled in configuration; not starting")
	}
	// The watchdog is a parent process that reboots the node if the daemon is killed. It sets guardedVariable for its
	// child, so that the child starts no further watchdog.
	wantsWatchdog := o.StrictExit && !o.NoWatchdog && !o.Debug
	if wantsWatchdog && env.Getenv(guardedVariable) == "" {
		return runWatchdog(ctx, env, args, o)
	}
	cfg := daemon.Config{
		Name: Name, Args: args, Foreground: o.Foreground, Debug: o.Debug, LineMax: 4096, OneProcessor: true,
		ConfigApply: o.ConfigApply,
	}
	return daemon.Run(ctx, env, cfg, func(ctx context.Context, d *daemon.Daemon) error {
		d.LockMemory()
		return newDaemonHost(d, o).start(ctx)
	})
}
