package haobox

import (
	"cmp"
	"fmt"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
)

// attributeCommands are the subcommands of "haobox node attribute".
type attributeCommands struct{ connection }

// attribute is "haobox node attribute". The placement conditions of services test these attributes, and OCF agents
// keep their state in them. The two numbers of each action are the least and the most operands.
func (ac attributeCommands) attribute() *cli.Command {
	// ownerFlags returns the flags that say whose attribute is meant, and --json.
	ownerFlags := func() []cli.Flag {
		return []cli.Flag{
			&cli.StringFlag{Name: "node", Usage: "use the attribute of this `NODE` (default: this node)"},
			&cli.BoolFlag{Name: "cluster-wide", Usage: "use the cluster-wide attribute"},
			jsonFlag(),
		}
	}
	return &cli.Command{
		Name: "attribute", Usage: "list, get, set and delete node attributes",
		Subcommands: []*cli.Command{{
			Name: "list", Usage: "list the attributes of all nodes",
			Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, ac.listAttributes),
		}, {
			Name: "get", Usage: "print the effective value of an attribute", ArgsUsage: "NAME",
			Description: "In order of precedence, that is the node's value set with --until-reboot, " +
				"its permanent value, its value in cluster.conf, or the cluster-wide value. " +
				"The exit status is 1 if none is set.",
			Flags: ownerFlags(), Action: action(1, 1, ac.getAttribute),
		}, {
			Name: "set", Usage: "set an attribute", ArgsUsage: "NAME VALUE",
			Description: "Services that require or prefer the attribute may move or stop.",
			Flags: append(ownerFlags(),
				&cli.BoolFlag{Name: "until-reboot", Usage: "discard the value when the node reboots or is fenced"}),
			Action: action(2, 2, ac.setAttribute),
		}, {
			Name: "delete", Usage: "remove an attribute that was set at run time", ArgsUsage: "NAME",
			Flags: ownerFlags(), Action: action(1, 1, ac.deleteAttribute),
		}},
	}
}

func (ac attributeCommands) listAttributes(c *cli.Context) error {
	list, err := call(c, ac.connection, clusterops.ListAttributes, rpc.None{})
	if err != nil {
		return err
	}
	all, waiting := list.Attributes, ac.waitingAttributes(list.Dampenings)
	if len(all) == 0 { // With --json, this prints [] and not null.
		return ac.result(c, []api.Attribute{}, "No attribute is set.\n"+waiting)
	}
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NODE\tNAME\tLIFETIME\tVALUE")
	for _, a := range all {
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", cmp.Or(a.Node, "(cluster)"), a.Name, a.Lifetime, a.Value)
	}
	_ = table.Flush() // It writes to memory.
	return ac.result(c, all, text.String()+waiting)
}

// waitingAttributes returns a line for each change that is not in effect yet. An attribute may be dampened: its
// changes are then delayed, so that a value that flaps does not move services.
func (ac attributeCommands) waitingAttributes(all []api.Dampening) string {
	var text strings.Builder
	for _, d := range all {
		for _, x := range d.Waiting {
			what := fmt.Sprintf("becomes %q", x.Value)
			if x.Delete {
				what = "is removed"
			}
			fmt.Fprintf(&text, "%s of %s %s in %d s, unless it changes again on a node.\n", d.Name, x.Node, what,
				max(d.DueAt-ac.env.Clock.Now().Unix(), 0))
		}
	}
	return text.String()
}

func attributeName(c *cli.Context) clusterops.AttributeName {
	return clusterops.AttributeName{
		Name: c.Args().First(), Node: c.String("node"), ClusterWide: c.Bool("cluster-wide"),
	}
}

func (ac attributeCommands) getAttribute(c *cli.Context) error {
	a, err := call(c, ac.connection, clusterops.GetAttribute, attributeName(c))
	if err != nil {
		return err
	}
	return ac.result(c, a, a.Value+"\n")
}

func (ac attributeCommands) setAttribute(c *cli.Context) error {
	out, err := call(c, ac.connection, clusterops.SetAttribute, clusterops.AttributeValue{
		AttributeName: attributeName(c), Value: c.Args().Get(1), UntilReboot: c.Bool("until-reboot"),
	})
	if err != nil {
		return err
	}
	return ac.result(c, out.Set, out.Text+"\n")
}

func (ac attributeCommands) deleteAttribute(c *cli.Context) error {
	out, err := call(c, ac.connection, clusterops.DeleteAttribute, attributeName(c))
	if err != nil {
		return err
	}
	deleted := append([]api.Attribute{}, out.Deleted...) // With --json, an empty list prints as [] and not null.
	return ac.result(c, deleted, out.Text+"\n")
}
