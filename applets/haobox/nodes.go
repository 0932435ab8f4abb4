package haobox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/rpc"
)

// nodeCommands are "haobox node", which also offers commands of the groups for lifecycle, maintenance and
// retirement.
type nodeCommands struct{ connection }

func moveLimitFlag(usage string) cli.Flag {
	return &cli.DurationFlag{Name: "wait", Value: maintenance.DefaultMoveLimit, Usage: usage}
}

// node is "haobox node": the machines of the cluster.
func (nc nodeCommands) node() *cli.Command {
	conn := nc.connection
	flags := func() []cli.Flag {
		return []cli.Flag{jsonFlag(), yesFlag(), moveLimitFlag("how long to wait until the services have moved")}
	}
	return conn.remote(&cli.Command{
		Name: "node", Usage: "list, start, stop, fence, rename, remove or replace nodes, or put one on standby",
		HideHelpCommand: true,
		Subcommands: slices.Concat([]*cli.Command{{
			Name: "list", Usage: "print each node with its state, its fencing and its services",
			Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, nc.listNodes),
		}}, lifecycleCommands{conn}.ofNode(), []*cli.Command{
			maintenanceCommands{conn}.standby(), nc.nodeSet(),
			nc.withDeclinedRun(&cli.Command{
				Name: "remove", Usage: "take a node out of the cluster for good", ArgsUsage: "NODE",
				Description: "Run it on a node that stays. A running NODE hands its services over, leaves, and loses\n" +
					"its configuration, key and secrets. The votes follow, and the cluster gets a new key.",
				Flags: flags(), Action: action(1, 1, retireCommands{conn}.removeNode),
			}),
			nc.withDeclinedRun(&cli.Command{
				Name: "replace", Usage: "let a new machine take the place of a node", ArgsUsage: "NODE",
				Description: "As \"remove\", but the name, id, fence entry and failover domains stay for the new\n" +
					"machine. The last line is the command to run there.",
				Flags: flags(), Action: action(1, 1, retireCommands{conn}.replaceNode),
			}),
		}),
	})
}

// nodeSet is "haobox node set".
func (nc nodeCommands) nodeSet() *cli.Command {
	var to operate.NodeChange
	return &cli.Command{
		Name: "set", Usage: "give a node another address or name", ArgsUsage: "NODE",
		Description: "Stop the cluster on NODE first, and run this on a member. NODE takes it when it starts.\n" +
			"Without options, the members look its names up again, as is needed after a change of /etc/hosts.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "its new host `NAME`", Destination: &to.Name},
			&cli.StringFlag{Name: "address", Usage: "its new IP `ADDRESS`", Destination: &to.Address},
			&cmdline.FuncFlag{Name: "altname", Arg: "ADDRESS", Usage: "its address on a further ring; once for each",
				Set: cmdline.NeverFails(func(name string) { to.AltNames = append(to.AltNames, name) })},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(1, 1, func(c *cli.Context) error {
			to.Node, to.ChangeOptions = c.Args().First(), changeOptions(c)
			change, err := call(c, nc.connection, operate.ChangeNode, to)
			if err != nil {
				return err
			}
			return nc.result(c, change, changeText(change)+outcomeText(change, to.Check))
		}),
	}
}

func (nc nodeCommands) listNodes(c *cli.Context) error {
	list, err := call(c, nc.connection, operate.GetNodes, rpc.None{})
	if err != nil {
		return err
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tID\tVOTES\tSTATE\tFENCING\tSERVICES")
	for _, n := range list.Nodes {
		state, fencing, services := n.State, "not proven", cmp.Or(strings.Join(n.Services, ", "), "-")
		switch n.Fencing {
		case "victim":
			state += ", to be fenced"
		case "off":
			state += ", fenced"
		}
		if n.Standby {
			state += ", standby"
		}
		if n.FencingProven {
			fencing = "proven"
		}
		if n.Services == nil {
			services = "unknown"
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", n.Name, n.ID, n.Votes, state, fencing, services)
	}
	_ = w.Flush()
	return nc.result(c, list, b.String())
}
