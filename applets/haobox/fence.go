package haobox

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
)

// fenceCommands are "haobox fence". Its subcommands that change fence devices are deviceCommands.
type fenceCommands struct{ connection }

// fence is "haobox fence": how nodes are switched off, and whether that works.
func (fc fenceCommands) fence() *cli.Command {
	// The numbers that action takes are the least and the most operands of a command.
	list := &cli.Command{
		Name: "list", Usage: "list each node's fence methods and devices, and when they were last checked",
		Flags: []cli.Flag{jsonFlag()}, Action: action(0, 0, fc.listFences),
	}
	check := &cli.Command{
		Name: "check", Usage: "check that the nodes can be fenced, without powering any off",
		ArgsUsage: "[NODE]",
		Flags: []cli.Flag{jsonFlag(), &cli.BoolFlag{
			Name: "retry-password", Usage: "try a password again even if the device has rejected it twice",
		}},
		Action: action(0, 1, fc.checkFences),
	}
	confirm := &cli.Command{
		Name: "confirm", Usage: "confirm that you have powered off a node that cannot be fenced",
		ArgsUsage: "NODE",
		Description: "The cluster takes your word for it, and starts the node's services elsewhere. " +
			"If the node is still running, they will run twice and corrupt their data.",
		Flags: []cli.Flag{jsonFlag(), yesFlag()}, Action: action(1, 1, fc.confirmFence),
	}
	devices := &deviceCommands{connection: fc.connection}
	return &cli.Command{
		Name: "fence", Usage: "add, change and test fence devices, or confirm that a node is off",
		Subcommands: slices.Concat([]*cli.Command{list}, devices.commands(), []*cli.Command{check, confirm}),
	}
}

func (fc fenceCommands) listFences(c *cli.Context) error {
	list, err := call(c, fc.connection, clusterops.GetFences, rpc.None{})
	if err != nil {
		return err
	}
	return fc.printFences(c, list)
}

func (fc fenceCommands) checkFences(c *cli.Context) error {
	if c.Args().Present() && c.Args().First() == "" { // It would otherwise mean all nodes.
		return usage(c, "the node name is empty")
	}
	in := clusterops.FenceCheck{Node: c.Args().First(), Insist: c.Bool("retry-password")}
	list, err := call(c, fc.connection, clusterops.CheckFencing, in)
	// A check that finds a fault returns both the table and an error. The table is missing if it could not be run.
	if len(list.Devices) == 0 {
		return err
	}
	return cmp.Or(fc.printFences(c, list), err)
}

func (fc fenceCommands) printFences(c *cli.Context, list clusterops.FenceList) error {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "NODE\tMETHOD\tDEVICE\tAGENT\tPORT\tCHECKED\tRESULT")
	for _, r := range list.Devices {
		checked, result := "never", r.State
		if !r.CheckedAt.IsZero() {
			checked = phrase.Duration(max(0, fc.env.Clock.Now().Sub(r.CheckedAt)).Truncate(time.Second)) +
				" ago by " + r.CheckedBy
		}
		if r.Detail != "" {
			result += ": " + r.Detail
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n", r.Node, cmp.Or(r.Method, "-"), cmp.Or(r.Device, "-"),
			cmp.Or(r.Agent, "-"), cmp.Or(r.Port, "-"), checked, result)
	}
	_ = w.Flush() // A Builder cannot fail.
	return fc.result(c, list, b.String())
}

func (fc fenceCommands) confirmFence(c *cli.Context) error {
	out, err := call(c, fc.connection, clusterops.ConfirmOff, clusterops.NodeName{Node: c.Args().First()})
	switch {
	case err != nil:
		return err
	case !out.Changed:
		return fc.result(c, out, out.Node+" is already known to be off.\n")
	}
	return fc.result(c, out, out.Node+" now counts as off. The other nodes will take over its services.\n")
}
