package haobox

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
)

// why is "haobox why": the decisions about a service, or the story of a node.
func (sc statusCommands) why() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "say why a service is where it is, or what happened to a node",
		ArgsUsage: "SERVICE | NODE",
		Description: "For a service: the decisions about it, each with what it was based on. For a node: " +
			"when it was last heard, how\n" +
			"it was missed, who fenced it and how, what moved, and when it was back. " +
			"node:NAME always means the node.\n" +
			"Every node keeps this history on disk, and answers even while the cluster is stopped.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
			&cli.BoolFlag{Name: "no-output", Usage: "leave out what the application has written"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return usage(c, "the name of one service or node is needed")
			}
			explanation, err := call(c, sc.connection, operate.GetWhy, operate.WhyQuery{Subject: c.Args().First()})
			if explanation.Hint != "" {
				sc.progress(explanation.Hint)
			}
			if err != nil {
				return err
			}
			if c.Bool("no-output") {
				explanation.Withhold(api.Stranger)
			}
			answer := explanation.Answer()
			if c.Bool("json") {
				return cmdline.PrintJSON(sc.env.Stdout, answer)
			}
			return cmdline.Print(sc.env.Stdout, answer.Text(cmdline.Zone(sc.env)))
		},
	}
}

// plan is "haobox plan EVENT": what would happen, without doing it.
func (sc statusCommands) plan() *cli.Command {
	return &cli.Command{
		Name:      "plan",
		Usage:     "say what would happen after an event, without doing it",
		ArgsUsage: "EVENT",
		Description: "EVENT is one of: kill NODES, cut NODES, leave NODES, standby NODES, fail SERVICE,\n" +
			"enable SERVICE [NODE], disable SERVICE, stop SERVICE, restart SERVICE, relocate SERVICE [NODE],\n" +
			"migrate SERVICE NODE, arm. NODES are one or more names, or site=NAME. \"cut link\" cuts the link\n" +
			"between two sites. The answer comes from the running state, and from the code that would decide.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			in := api.PlanRequest{Event: strings.Join(c.Args().Slice(), " ")}
			out, err := call(c, sc.connection, operate.GetPlan, in)
			if err != nil {
				return err
			}
			return sc.result(c, out, out.Text())
		},
	}
}
