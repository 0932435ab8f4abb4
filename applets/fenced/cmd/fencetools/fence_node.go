//go:build linux

// This file is fence_node(8): fence a node now, with the methods and
// devices of cluster.conf, or let it in again, or ask for its status. The work
// is done by ondemand.RunNode.

package fencetools

import (
	"context"
	"fmt"
	"strconv"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/fenced/hypervisor"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
)

// Node is the command fence_node.
var Node = applet.Applet{
	Name: "fence_node", Section: 8, Class: applet.Tool,
	Summary: "fence a node with the methods of cluster.conf",
	Run:     runNode,
}

// Exit statuses of fence_node(8).
const (
	nodeExitFailed = 1
	// nodeExitUndefined means that there was nothing to run: no such node, or it has no method or unfence device.
	nodeExitUndefined = 2
)

const nodeHelp = `Usage:

fence_node [options] [node]

Fence a node, with the methods of cluster.conf in order. Everything but this
text is printed on standard error.

{{options .Flags 2 10}}`

// nodeCmd holds the arguments of one call of fence_node.
type nodeCmd struct {
	env          platform.Env
	name         string // argv[0]
	node         string // as typed
	mode         method.Mode
	method       int // the number given with -m, or 0 for all methods
	verbose      int
	notifyFenced bool
}

func runNode(ctx context.Context, env platform.Env, args []string) error {
	t := &nodeCmd{env: env, name: args[0], notifyFenced: true}
	return cmdline.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: nodeHelp,
		Flags:                 t.flags(),
		Action: func(c *cli.Context) error {
			err := t.parseNode(c.Args().Slice())
			if err != nil {
				return err
			}
			return t.run(ctx, env)
		},
	}, args)
}

func (t *nodeCmd) run(ctx context.Context, env platform.Env) error {
	if err := localnode.CheckRoot(env); err != nil {
		return exit.Errorf(nodeExitFailed, "%s: %w", t.name, err)
	}
	ctx = api.WithRequester(ctx, api.UserOf("fence_node", localnode.Person(env)))
	r, err := ondemand.RunNode(ctx, env, ondemand.NodeRequest{
		Node: t.node, Mode: t.mode, Method: t.method, SkipFenced: !t.notifyFenced, Drivers: hypervisor.Drivers(),
	})
	if err != nil {
		return exit.Errorf(nodeExitFailed, "%s: %w", t.name, err)
	}
	t.printEntries(r)
	if r.TellErr != nil {
		fmt.Fprintf(env.Stderr, "%s: tell fenced: %v\n", t.name, r.TellErr)
	}
	fmt.Fprintln(env.Stderr, r.Summary())
	switch {
	case r.Undefined:
		return exit.With(nodeExitUndefined)
	case !r.Result.OK:
		return exit.With(nodeExitFailed)
	}
	return nil
}

// flags returns the options. Of -U and -S, the last one wins.
func (t *nodeCmd) flags() []cli.Flag {
	return []cli.Flag{
		&cmdline.FuncFlag{
			Name: "U", Usage: "unfence the node (default: this node)",
			Set: cmdline.NeverFails(func(string) { t.mode = method.ModeUnfence }),
		},
		&cmdline.FuncFlag{
			Name: "S", Usage: "query the node's status from every device of every method",
			Set: cmdline.NeverFails(func(string) { t.mode = method.ModeStatus }),
		},
		&cmdline.FuncFlag{
			Name: "m", Arg: "NUMBER", Usage: "with -S: query only this method, counting from 1", Set: t.setMethod,
		},
		&cli.BoolFlag{Name: "v", Usage: "show the result of each device; -vv adds its arguments", Count: &t.verbose},
		&cmdline.FuncFlag{
			Name: "e", Arg: "0|1", Usage: "whether to tell fenced that the node was fenced (default: 1)",
			Set: cmdline.NeverFails(func(value string) { t.notifyFenced = value != "0" }),
		},
		cmdline.HelpFlag("-h", "show help"),
		cmdline.SuiteVersionFlag(t.name),
	}
}

func (t *nodeCmd) setMethod(value string) (err error) {
	t.method, err = strconv.Atoi(value)
	if err != nil || t.method < 1 {
		return fmt.Errorf("-m is %q: it must be a method number, counting from 1", value)
	}
	return nil
}

// parseNode reads the node's name and checks it against the options.
func (t *nodeCmd) parseNode(words []string) error {
	switch {
	case len(words) > 1:
		return exit.Errorf(nodeExitFailed, "%s: unknown option %s", t.name, words[1])
	case t.method > 0 && t.mode != method.ModeStatus:
		return exit.Errorf(nodeExitFailed, "%s: -m needs -S", t.name)
	case len(words) == 1:
		t.node = words[0]
	case t.mode != method.ModeUnfence:
		return exit.Errorf(nodeExitFailed, "%s: no node name specified", t.name)
	}
	return nil
}

// printEntries prints what each device did, with -v or if a status query has failed.
func (t *nodeCmd) printEntries(r ondemand.NodeResult) {
	statusFailed := t.mode == method.ModeStatus && !r.Result.OK && !r.Undefined
	if t.verbose == 0 && !statusFailed {
		return
	}
	for _, e := range r.Result.Entries {
		fmt.Fprintf(t.env.Stderr, "%s %s\n", t.mode, e.Line(r.Node))
		if t.verbose < 2 {
			continue
		}
		for _, args := range r.Run.ArgsOf(e) {
			fmt.Fprintf(t.env.Stderr, "agent args: %s\n", args)
		}
		if e.Detail != "" {
			fmt.Fprintf(t.env.Stderr, "agent says: %s\n", e.Detail)
		}
	}
	if r.Overflow > 0 { // So many entries did not fit into the result.
		fmt.Fprintf(t.env.Stderr, "fence_node log overflow %d\n", r.Overflow)
	}
}
