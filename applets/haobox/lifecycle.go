// This file has the commands that start, stop and fence nodes, and that start and stop the whole cluster.

package haobox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/admin/service"
)

// lifecycleCommands makes those commands.
type lifecycleCommands struct{ connection }

func (lifecycleCommands) flags(more ...cli.Flag) []cli.Flag {
	return append(more, jsonFlag(), yesFlag(), &cli.DurationFlag{
		Name: "wait", Value: service.DefaultWait, Usage: "how long to wait for nodes and services",
	})
}

// start is "haobox start".
func (l lifecycleCommands) start() *cli.Command {
	var off []string
	return &cli.Command{
		Name: "start", Usage: "start the cluster on all nodes, and wait until the services are running",
		Description: "The nodes also start it at each boot. Services that somebody has disabled stay stopped.\n" +
			"With --alone, the nodes that are there go on without the missing ones, even without a majority.\n" +
			"Each missing node is fenced first, unless it is off. If that fails, you must confirm that it is off.",
		Flags: l.flags(
			&cli.BoolFlag{Name: "alone", Usage: "start only this node, and go on without the missing nodes"},
			&cmdline.FuncFlag{Name: "confirm-off", Arg: "NODE",
				Usage: "with --alone: you have seen that this node is off; --yes does not say that",
				Set:   cmdline.NeverFails(func(name string) { off = append(off, name) })},
		),
		Action: func(c *cli.Context) error {
			switch {
			case c.Bool("alone"):
				return l.run(c, 0, 0, operate.LifecycleOrder{Action: operate.StartAlone, Off: off})
			case off != nil:
				return usage(c, "--confirm-off is for --alone")
			}
			return l.run(c, 0, 0, operate.LifecycleOrder{Action: operate.StartAll})
		},
	}
}

// stop is "haobox stop".
func (l lifecycleCommands) stop() *cli.Command {
	return &cli.Command{
		Name: "stop", Usage: "stop all services, and the cluster on all nodes",
		Description: "Each service stops where it is, and nobody is fenced. The cluster stays stopped after a\n" +
			"boot, until \"haobox start\". For that, each node keeps listening on TCP port 11111 (ricci).",
		Flags: l.flags(), Action: l.action(operate.StopAll, 0, 0),
	}
}

// ofNode returns the subcommands of "haobox node".
func (l lifecycleCommands) ofNode() []*cli.Command {
	force := func(usage string) cli.Flag { return &cli.BoolFlag{Name: "force", Usage: usage} }
	return []*cli.Command{{
		Name: "start", Usage: "start the cluster on a node, now and at each boot", ArgsUsage: "[NODE]",
		Description: "Without NODE it is this one. Another node must be listening on TCP port 11111 (ricci),\n" +
			"as it is after \"haobox node stop\".",
		Flags: l.flags(), Action: l.action(operate.StartNode, 0, 1),
	}, {
		Name: "stop", Usage: "move the services of a node away, and stop the cluster on it", ArgsUsage: "[NODE]",
		Description: "Without NODE it is this one. It stays out after a boot, until \"haobox node start\".\n" +
			"For that, it keeps listening on TCP port 11111 (ricci).",
		Flags:  l.flags(force("even if the other nodes lose quorum, and stop all services")),
		Action: l.action(operate.StopNode, 0, 1),
	}, {
		Name: "fence", Usage: "fence a node now (STONITH), and recover its services elsewhere", ArgsUsage: "NODE",
		Description: "Run it on another node. Most fence devices switch NODE on again.",
		Flags:       l.flags(force("even during a drill, a rolling update or the removal of a node")),
		Action:      l.action(operate.FenceNode, 1, 1),
	}}
}

func (l lifecycleCommands) action(a operate.Action, least, most int) cli.ActionFunc {
	return func(c *cli.Context) error { return l.run(c, least, most, operate.LifecycleOrder{Action: a}) }
}

// run carries out an order for a command that has between least and most operands.
func (l lifecycleCommands) run(c *cli.Context, least, most int, o operate.LifecycleOrder) error {
	o.Node, o.Force = c.Args().First(), c.Bool("force")
	if c.IsSet("wait") {
		o.Wait = c.Duration("wait")
	}
	switch {
	case most == 0 && o.Node != "":
		return usage(c, "this is for the whole cluster; did you mean 'haobox node %[1]s' or 'haobox service %[1]s'?",
			c.Command.Name+" "+o.Node)
	case c.NArg() > 0 && o.Node == "": // A script with an empty variable must not act on its own machine.
		return usage(c, "the name of the node is empty")
	}
	err := operands(c, least, most)
	if err != nil {
		return err
	}
	r, err := l.carryOut(c, o)
	if err != nil {
		for _, note := range r.Notes {
			l.progress(note)
		}
		return failed(c, err)
	}
	return l.result(c, r, strings.Join(append([]string{r.Text}, r.Notes...), "\n")+"\n")
}

// confirmPlan shows what an order will do, and asks.
func (l lifecycleCommands) confirmPlan(c *cli.Context, plan []string) error {
	l.progress(strings.Join(plan, "\n"))
	return l.confirm(c, "Go on?")
}

// confirmOff asks for a person's word that a node is off. --yes is not that word.
func (l lifecycleCommands) confirmOff(c *cli.Context, node string) error {
	errNoWord := errors.New("nobody has confirmed it")
	if c.Bool("yes") {
		return errNoWord
	}
	l.progress(fmt.Sprintf("If %s is still running, its services will run twice and destroy their data.\n"+
		"A node that does not answer may still be running.", node))
	answer, err := l.prompter.Line(c.Context, l.env, "If you have seen that "+node+" is off, type its name: ")
	if err != nil || strings.TrimSpace(answer) != node {
		return errNoWord
	}
	return nil
}
