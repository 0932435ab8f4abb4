//go:build linux

// Package fenced is the command line of fenced(8). The daemon is in internal/fencing/fenced/machine.
package fenced

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/clustertrust"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced/machine"
	"github.com/haobox/haobox/internal/hypervisor"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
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
	dumpMax = 254
	// minOverride is the least -R in seconds.
	minOverride = 3
)

const help = `Usage:

fenced [options]

  -D        stay in the foreground, log everything to standard error
  -L        write debug lines to the log file
  -g NUMBER compatibility with cluster2; only 0 works
  -r PATH   a folder that must be empty at the start; may be repeated,
            and "-r -" drops the default ones
  -c        nobody waits at the start for nodes that are missing
  -s        nobody waits at the start for missing nodes without a method
  -q        no D-Bus signals
  -j SECS   delay before fencing after a node joined (6); -1 forever
  -f SECS   delay before fencing after a node failed (0); -1 forever
  -R SECS   wait for a manual override after a failed attempt (3)
  -O PATH   the pipe for it (/var/run/cluster/fenced_override)
  --join    join the fence domain at once, as "fence_tool join" does
  --after-stop  for systemd: leave the fence domain if no daemon has
  -h        this text
  -V        version

What is given here is not read from cluster.conf.
`

// options are the command line.
type options struct {
	machine.Options
	foreground, debug bool
}

func run(ctx context.Context, env platform.Env, args []string) error {
	o := options{debug: env.Getenv("FENCED_DEBUG") != ""}
	if done, err := o.parse(env.Stdout, args[0], args[1:]); done || err != nil {
		return err
	}
	o.Version, o.Drivers = cmdline.SuiteVersion, hypervisor.Drivers()
	o.ChannelUsers = []machine.ChannelUser{clustertrust.Member{}}
	if o.AfterStop && !machine.StopUnfinished(ctx) {
		return nil
	}
	return daemon.Run(ctx, env,
		daemon.Config{
			Name: machine.Name, Args: args, Foreground: o.foreground, Debug: o.debug, DumpMax: dumpMax,
			OneProcessor: true, Rollout: assemble.Rollout(env),
		},
		func(ctx context.Context, d *daemon.Daemon) error { return machine.Start(ctx, d, o.Options) })
}

// parse reads the command line; done means that all is said.
func (o *options) parse(out io.Writer, called string, args []string) (done bool, err error) {
	list := append(cmdline.Options("Lg:cj:f:DR:O:hVsr:q"), getopt.Option{Name: "join"},
		getopt.Option{Name: "after-stop"})
	settings, words, err := getopt.Parse(list, args)
	if err != nil {
		return true, cmdline.GetoptFault(called, err)
	}
	if len(words) > 0 {
		return true, exit.Errorf(1, "%s: unknown option %s", called, words[0])
	}
	for _, s := range settings {
		if done, err := cmdline.Said(out, called, help, s); done {
			return true, err
		}
		switch s.Name {
		case "D":
			o.foreground = true
		case "L":
			o.debug = true
		case "c":
			o.CleanStart = true
		case "s":
			o.SkipUndefined = true
		case "q":
			o.NoDBus = true
		case "join":
			o.Join = true
		case "after-stop":
			o.AfterStop, o.foreground = true, true
		case "O":
			o.OverridePath = s.Value
		case "g":
			if s.Value != "0" {
				return true, exit.Errorf(1, "%s: -g %s: there is no cluster2 to be compatible with; only 0 works",
					called, s.Value)
			}
		case "r":
			o.NoDefaultDirs = true
			if s.Value != "-" {
				o.Dirs = append(o.Dirs, s.Value)
			}
		case "j", "f", "R":
			to := map[string]**time.Duration{"j": &o.PostJoinDelay, "f": &o.PostFailDelay,
				"R": &o.OverrideTime}[s.Name]
			if *to, err = seconds(s.Name, s.Value); err != nil {
				return true, exit.Errorf(1, "%s: %w", called, err)
			}
		}
	}
	return false, nil
}

// seconds reads a delay: -1 is forever.
func seconds(option, value string) (*time.Duration, error) {
	n, err := strconv.ParseInt(value, 10, 32) // an int of the original
	least := int64(-1)
	if option == "R" {
		least = minOverride
	}
	if err != nil || n < least {
		return nil, fmt.Errorf("-%s is %q: it must be a number of seconds, at least %d", option, value, least)
	}
	d := time.Duration(n) * time.Second
	if n < 0 {
		d = fencing.Forever
	}
	return &d, nil
}
