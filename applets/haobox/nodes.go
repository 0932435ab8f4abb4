package haobox

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/maintenance"
	"github.com/haobox/haobox/internal/admin/operate"
)

func moveLimitFlag(usage string) cli.Flag {
	return &cli.DurationFlag{Name: "wait", Value: maintenance.DefaultMoveLimit, Usage: usage}
}

// node is "haobox node": the machines of the cluster.
func (t tool) node() *cli.Command {
	flags := func() []cli.Flag {
		return []cli.Flag{jsonFlag(), yesFlag(), moveLimitFlag("how long to wait until the services have moved")}
	}
	return &cli.Command{
		Name: "node", Usage: "list the nodes, put one on standby, remove or replace it", HideHelpCommand: true,
		Subcommands: []*cli.Command{{
			Name: "list", Usage: "print each node with its state, its fencing and its services",
			Flags: []cli.Flag{jsonFlag()}, Action: t.listNodes,
		}, t.standby(), {
			Name: "remove", Usage: "take a node out of the cluster for good", ArgsUsage: "NODE",
			Description: "Run it on a node that stays. A running NODE hands its services over, leaves, and loses\n" +
				"its configuration, key and secrets. The votes follow, and the cluster gets a new key.",
			Flags: flags(), Action: t.removeNode,
		}, {
			Name: "replace", Usage: "let a new machine take the place of a node", ArgsUsage: "NODE",
			Description: "As \"remove\", but the name, id, fence entry and failover domains stay for the new\n" +
				"machine. The last line is the command to run there.",
			Flags: flags(), Action: t.replaceNode,
		}},
	}
}

func (t tool) listNodes(c *cli.Context) error {
	err := operands(c, 0, 0)
	if err != nil {
		return err
	}
	cluster, err := t.cluster(c)
	if err != nil {
		return failed(c, err)
	}
	rows, err := operate.ListNodes(c.Context, cluster)
	if err != nil {
		return failed(c, err)
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tID\tVOTES\tSTATE\tFENCING\tSERVICES")
	for _, n := range rows {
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
	w.Flush()
	return t.result(c, map[string]any{"nodes": rows}, b.String())
}
