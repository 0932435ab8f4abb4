//go:build linux

// This file is fence_ack_manual(8): a person confirms that a node
// which cannot be fenced is off.

package fencetools

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// AckManual is the command.
var AckManual = applet.Applet{
	Name: "fence_ack_manual", Section: 8, Class: applet.Tool,
	Summary: "confirm that a node is off when fencing fails",
	Run:     runAck,
}

const ackExitError = 1

const ackUsage = `Usage:

fence_ack_manual NODE
fence_ack_manual -n NODE

Confirm that NODE is off. Do this only after powering it off by hand: fenced
takes your word for it, and its services are started elsewhere.

{{options .Flags 2 5}}`

func runAck(ctx context.Context, env platform.Env, args []string) error {
	misuse := func(c *cli.Context) error {
		if err := cmdline.ShowHelp(c); err != nil {
			return err
		}
		return exit.With(ackExitError)
	}
	help := cmdline.HelpFlag("-h", "show help")
	// As in the original command, -h prints the usage and fails. Only --help on its own succeeds.
	if !slices.Equal(args[1:], []string{"--help"}) {
		help.Instead = misuse
	}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: ackUsage,
		Flags: []cli.Flag{&cli.BoolFlag{Name: "n",
			Usage: "accepted for compatibility with old scripts"}, help},
		OnUsageError: func(c *cli.Context, err error, _ bool) error {
			fmt.Fprintf(env.Stderr, "fence_ack_manual: %v\n", err)
			return misuse(c)
		},
		Action: func(c *cli.Context) error {
			node := c.Args().First()
			isName := node != "" && !strings.HasPrefix(node, "-")
			if c.NArg() != 1 || !isName {
				return misuse(c)
			}
			return confirmAndAcknowledge(ctx, env, node)
		},
	}, args)
}

// confirmAndAcknowledge asks the administrator, and then tells fenced that the node is off.
func confirmAndAcknowledge(ctx context.Context, env platform.Env, node string) error {
	if err := localnode.CheckRoot(env); err != nil {
		return exit.Errorf(ackExitError, "fence_ack_manual: %w", err)
	}
	// fenced reads acknowledgements from a named pipe. If there is no running configuration, the default is tried.
	pipe := config.DefaultOverridePath
	if conf, err := localnode.RunningConfig(env); err == nil {
		pipe = cmp.Or(conf.FenceDaemon.OverridePath, pipe)
		if !slices.ContainsFunc(conf.Nodes, func(n config.Node) bool { return strings.EqualFold(n.Name, node) }) {
			fmt.Fprintf(env.Stderr, "fence_ack_manual: warning: no clusternode of %s has the name %s: "+
				"fenced will ignore it\n", conf.Name, node)
		}
	}
	sign := status.SignsOf(ctx, env, node).Strongest(node)
	seemsAlive := sign.Liveness != 0
	if seemsAlive {
		fmt.Fprintf(env.Stderr, "fence_ack_manual: warning: %s, so services may be running there\n", sign.Text)
	}
	fmt.Fprintf(env.Stdout, "About to override fencing for %s.\n"+
		"If %s is not off, file systems that both use will be destroyed.\n\n", node, node)
	if proc.IsTerminal(env.Stdin) {
		io.WriteString(env.Stderr, "Continue [NO/absolutely]? ")
	}
	// A read error needs no handling: anything but the exact word aborts.
	answer, _ := bufio.NewReader(env.Stdin).ReadString('\n')
	if platform.FirstLine([]byte(answer)) != "absolutely" {
		fmt.Fprintln(env.Stdout, "Aborted.")
		return exit.With(ackExitError)
	}
	// A node that is still the master of the quorum disk is certainly running, whatever the administrator has typed.
	err := status.RefuseDiskMaster(ctx, env, node)
	if err == nil {
		err = ondemand.Acknowledge(ctx, env, pipe, node)
	}
	if err != nil {
		return exit.Errorf(ackExitError, "fence_ack_manual: %w", err)
	}
	ctx = api.WithRequester(ctx, api.UserOf("fence_ack_manual", localnode.Person(env)))
	api.NewClient(env.FS).NoteRequest(ctx, api.RequestNote{Action: api.ActionConfirmOff, Node: node})
	fmt.Fprintln(env.Stdout, "Done")
	return nil
}
