package haobox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/rpc"
)

// nodeCommands builds "haobox node". Most of its subcommands are implemented by lifecycleCommands, maintenanceCommands
// and retireCommands.
type nodeCommands struct{ connection }

func moveLimitFlag(usage string) cli.Flag {
	return &cli.DurationFlag{Name: "wait", Value: maintenance.DefaultMoveLimit, Usage: usage}
}

// node is "haobox node": the machines of the cluster.
func (nc nodeCommands) node() *cli.Command {
	conn := nc.connection
	flags := func() []cli.Flag {
		return []cli.Flag{jsonFlag(), yesFlag(), moveLimitFlag("how long to wait for the services to move")}
	}
	list := &cli.Command{
		Name: "list", Usage: "list the nodes with their state, fencing and services",
		Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, nc.listNodes),
	}
	// withDeclinedRun adds a --dry-run that makes all checks, and then declines the confirmation.
	remove := nc.withDeclinedRun(&cli.Command{
		Name: "remove", Usage: "remove a node from the cluster permanently", ArgsUsage: "NODE",
		Description: "Run this on one of the remaining nodes. If NODE is running, it hands over its " +
			"services, leaves the cluster, and deletes its configuration, key and secrets. " +
			"The votes are adjusted, and the cluster key is rotated.",
		Flags: flags(), Action: action(1, 1, retireCommands{conn}.removeNode),
	})
	replace := nc.withDeclinedRun(&cli.Command{
		Name: "replace", Usage: "replace a node with a new machine", ArgsUsage: "NODE",
		Description: `Works like "haobox node remove", but keeps the name, ID, ` +
			"fence settings and failover domains for the new machine. Prints the command to run there.",
		Flags: flags(), Action: action(1, 1, retireCommands{conn}.replaceNode),
	})
	return conn.remote(&cli.Command{
		Name: "node", Usage: "invite, start, stop, fence and remove nodes, or put one on standby",
		HideHelpCommand: true,
		Subcommands: slices.Concat(
			[]*cli.Command{list},
			lifecycleCommands{conn}.ofNode(),
			[]*cli.Command{maintenanceCommands{conn}.standby(), nc.nodeSet(), remove, replace},
		),
	})
}

// nodeSet is "haobox node set".
func (nc nodeCommands) nodeSet() *cli.Command {
	var to clusterops.NodeChange
	return &cli.Command{
		Name: "set", Usage: "change the name or address of a node", ArgsUsage: "NODE",
		Description: "Stop the cluster on NODE first, then run this on a member. NODE picks up the change when it " +
			"starts. Without options, the members resolve its names again; do that after changing /etc/hosts.",
		Flags: []cli.Flag{
			&cli.StringFlag{Name: "name", Usage: "the node's new host `NAME`", Destination: &to.Name},
			&cli.StringFlag{Name: "address", Usage: "the node's new IP `ADDRESS`", Destination: &to.Address},
			&cmdline.FuncFlag{Name: "altname", Arg: "ADDRESS",
				Usage: "the node's new ADDRESS on an existing additional link; repeat for each link",
				Set:   cmdline.NeverFails(func(name string) { to.AltNames = append(to.AltNames, name) })},
			dryRunFlag(), jsonFlag(),
		},
		Action: action(1, 1, func(c *cli.Context) error {
			to.Node, to.ChangeOptions = c.Args().First(), changeOptions(c)
			change, err := call(c, nc.connection, clusterops.ChangeNode, to)
			if err != nil {
				return err
			}
			return nc.result(c, change, changeText(change)+outcomeText(change, to.Check))
		}),
	}
}

func (nc nodeCommands) listNodes(c *cli.Context) error {
	list, err := call(c, nc.connection, clusterops.GetNodes, rpc.None{})
	if err != nil {
		return err
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tID\tVOTES\tSTATE\tFENCING\tSERVICES")
	for _, n := range list.Nodes {
		state, fencing, services := n.State, "not proven", cmp.Or(strings.Join(n.Services, ", "), "-")
		switch n.Fencing { // This is the node's state in the fence domain.
		case "victim":
			state += ", to be fenced"
		case "off":
			state += ", fenced"
		}
		if n.Standby {
			state += ", standby"
		}
		if n.FencingProven { // A test has shown that the node can be fenced.
			fencing = "proven"
		}
		if n.Services == nil { // rgmanager has not said which services the node owns.
			services = "unknown"
		}
		fmt.Fprintf(w, "%s\t%d\t%d\t%s\t%s\t%s\n", n.Name, n.ID, n.Votes, state, fencing, services)
	}
	_ = w.Flush()
	return nc.result(c, list, b.String())
}
