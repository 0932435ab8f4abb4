// This file has the commands that start, stop and fence nodes, and that start and stop the whole cluster.

package haobox

import (
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/lifecycle"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// lifecycleCommands makes those commands. Each calls an operation of package lifecycle through the connection. The
// method remote marks a command as one that also works on another machine, with --server.
type lifecycleCommands struct{ connection }

// flags returns more, followed by the flags that all these commands have.
func (lifecycleCommands) flags(more ...cli.Flag) []cli.Flag {
	return append(more, jsonFlag(), yesFlag(), &cli.DurationFlag{
		Name: "wait", Value: service.DefaultWait, Usage: "how long to wait for nodes and services",
	})
}

// start is "haobox cluster start".
func (l lifecycleCommands) start() *cli.Command {
	var off []string
	return l.remote(&cli.Command{
		Name: "start", Usage: "start the cluster on all nodes, and wait until the services are running",
		Description: "Also enables the cluster at boot. Disabled services stay stopped.\n\nWith --alone, " +
			"the available nodes continue without the missing ones, even without a majority. Each missing node is " +
			"fenced first, unless it is already off. If fencing fails, you must confirm that the node is off.",
		Flags: l.flags(
			&cli.BoolFlag{Name: "alone", Usage: "start only this node, and continue without the missing nodes"},
			&cmdline.FuncFlag{Name: "confirm-off", Arg: "NODE",
				Usage: "with --alone: confirm that this node is powered off; --yes does not confirm that",
				Set:   cmdline.NeverFails(func(name string) { off = append(off, name) })},
		),
		Action: onAllNodes(func(c *cli.Context, in lifecycle.ClusterRequest) error {
			switch {
			case c.Bool("alone"):
				return carryOut(c, l, lifecycle.StartAlone,
					lifecycle.AloneRequest{Off: off, AskOff: !c.Bool("yes"), ClusterRequest: in})
			case off != nil:
				return usage(c, "--confirm-off needs --alone")
			}
			return carryOut(c, l, lifecycle.Start, in)
		}),
	})
}

// stop is "haobox cluster stop".
func (l lifecycleCommands) stop() *cli.Command {
	return l.remote(withDryRun(action(0, 0, l.forecastClusterStop), &cli.Command{
		Name: "stop", Usage: "stop all services, then stop the cluster on all nodes",
		Description: "Services stop where they are, and no node is fenced. The cluster stays stopped, even after a " +
			`reboot, until you run "haobox cluster start". Each node keeps listening for that on TCP port ` +
			"11111 (ricci).",
		Flags: l.flags(), Action: onAllNodes(func(c *cli.Context, in lifecycle.ClusterRequest) error {
			return carryOut(c, l, lifecycle.Stop, in)
		}),
	}))
}

// ofNode returns the subcommands of "haobox node".
func (l lifecycleCommands) ofNode() []*cli.Command {
	return []*cli.Command{l.nodeStart(), l.nodeStop(), l.nodeFence()}
}

// nodeStart is "haobox node start".
func (l lifecycleCommands) nodeStart() *cli.Command {
	return &cli.Command{
		Name: "start", Usage: "start the cluster on a node, and enable it at boot", ArgsUsage: "[NODE]",
		Description: "NODE defaults to this node. Any other node must be listening on TCP port 11111 (ricci), " +
			`as it is after "haobox node stop".`,
		Flags: l.flags(&cli.StringFlag{
			Name:  "config-from",
			Usage: "start this node, and all others that stay out, with the cluster.conf of `NODE`",
		}),
		Action: onOneNode(0, func(c *cli.Context, in lifecycle.NodeRequest) error {
			return carryOut(c, l, lifecycle.StartNode,
				lifecycle.NodeStart{Node: in.Node, ConfigFrom: c.String("config-from"), Waiting: in.Waiting})
		}),
	}
}

// nodeStop is "haobox node stop".
func (l lifecycleCommands) nodeStop() *cli.Command {
	return withDryRun(action(0, 1, l.forecastNodeStop), &cli.Command{
		Name: "stop", Usage: "move a node's services away, and stop the cluster on it", ArgsUsage: "[NODE]",
		Description: "NODE defaults to this node. It stays out of the cluster, even after a reboot, " +
			`until you run "haobox node start". It keeps listening for that on TCP port 11111 (ricci).`,
		Flags: l.flags(&cli.BoolFlag{
			Name: "force", Usage: "stop the node even if the others would lose quorum, or a service fails on them",
		}),
		Action: onOneNode(0, func(c *cli.Context, in lifecycle.NodeRequest) error {
			return carryOut(c, l, lifecycle.StopNode, in)
		}),
	})
}

// nodeFence is "haobox node fence". Its --dry-run runs the real operation, and declines when that asks for
// confirmation.
func (l lifecycleCommands) nodeFence() *cli.Command {
	return l.withDeclinedRun(&cli.Command{
		Name: "fence", Usage: "fence a node now (STONITH), and recover its services elsewhere", ArgsUsage: "NODE",
		Description: "Run this on a different node. Most fence devices power NODE on again afterwards.",
		Flags: l.flags(&cli.BoolFlag{
			Name: "force", Usage: "fence the node even during a drill, a rolling update or the removal of a node",
		}),
		Action: onOneNode(1, func(c *cli.Context, in lifecycle.NodeRequest) error {
			return carryOut(c, l, lifecycle.FenceNode, in)
		}),
	})
}

// onAllNodes returns the action of a command for the whole cluster.
func onAllNodes(run func(*cli.Context, lifecycle.ClusterRequest) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.Args().Present() {
			return usage(c,
				"this command acts on the whole cluster; did you mean 'haobox node %[1]s' or 'haobox service %[1]s'?",
				c.Command.Name+" "+c.Args().First())
		}
		return run(c, lifecycle.ClusterRequest{Waiting: waiting(c)})
	}
}

// onOneNode returns the action of a command whose operand is a node. least is 0 if that may be left out.
func onOneNode(least int, run func(*cli.Context, lifecycle.NodeRequest) error) cli.ActionFunc {
	return action(least, 1, func(c *cli.Context) error {
		if c.NArg() > 0 && c.Args().First() == "" { // A script with an empty variable must not act on its own machine.
			return usage(c, "the node name is empty")
		}
		return run(c, lifecycle.NodeRequest{Node: c.Args().First(), Force: c.Bool("force"), Waiting: waiting(c)})
	})
}

// carryOut calls an operation, and prints its result.
func carryOut[In any](c *cli.Context, l lifecycleCommands, op rpc.Operation[In, lifecycle.Result], in In) error {
	r, err := callLong(c, l.connection, op, in)
	if err != nil {
		for _, note := range r.Notes {
			l.progress(note)
		}
		return err
	}
	return l.result(c, r, strings.Join(append([]string{r.Text}, r.Notes...), "\n")+"\n")
}

// applyStopped is "haobox config apply --stopped", which changes cluster.conf on all nodes of a stopped cluster.
func (l lifecycleCommands) applyStopped(c *cli.Context, doc *xmldoc.Document) error {
	if l.server.cluster != nil {
		return usage(c, "--stopped does not work through luci; run it on a node")
	}
	in := lifecycle.StoppedChange{Text: doc.Bytes(), Check: c.Bool("dry-run")}
	change, err := call(c, l.connection, lifecycle.ApplyStopped, in)
	if err != nil {
		return err
	}
	verdict := fmt.Sprintf(`changed: all nodes have version %d; "haobox cluster start" activates it`, change.Version)
	switch {
	case !change.Changed:
		return l.result(c, change, outcomeText(change, false))
	case in.Check:
		verdict = "would change: all nodes are stopped; nothing was done"
	}
	return l.result(c, change, strings.Join(append(change.Diff, verdict), "\n")+"\n")
}
