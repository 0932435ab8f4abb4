//go:build linux

// Package modclusterd is modclusterd(8): it knows the state of the whole cluster,
// also on a node that does not take part at the moment, because these daemons tell
// each other what each node sees. The daemon is in internal/console/modclusterd;
// here is the command line.
package modclusterd

import (
	"context"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/console/modclusterd/machine"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

// Applet is the table's row.
var Applet = applet.Applet{
	Name: "modclusterd", Section: 8, Class: applet.Daemon,
	Summary: "know the state of all nodes, for luci and ricci",
	Run:     run,
}

const help = `Usage:

modclusterd [options]

  -f        stay in the foreground, log to standard error
  -d        log each connection that fails
  -c VER    ignored: the generation of the cluster suite
  -v LEVEL  ignored: how much is logged
  -h        this text
  -V        version
`

func run(ctx context.Context, env platform.Env, args []string) error {
	settings, words, err := getopt.Parse(cmdline.Options("c:dfhv:V"), args[1:])
	if err != nil {
		return cmdline.GetoptFault(args[0], err)
	}
	if len(words) > 0 {
		return exit.Errorf(1, "%s: unknown option %s", args[0], words[0])
	}
	var o machine.Options
	for _, s := range settings {
		if done, err := cmdline.Said(env.Stdout, args[0], help, s); done {
			return err
		}
		o.Foreground = o.Foreground || s.Name == "f"
		o.Debug = o.Debug || s.Name == "d"
	}
	return machine.Run(ctx, env, args, o)
}
