package haobox

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
)

// why is "haobox why": the decisions about a service, or the story of a node.
func (sc statusCommands) why() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "explain why a service is where it is, or what happened to a node",
		ArgsUsage: "SERVICE | NODE",
		Description: "For a service, shows the cluster's decisions and their reasons. For a node, shows when it was " +
			"last seen, how its failure was detected, who fenced it and how, which services moved, and when it " +
			"returned. Use node:NAME if a service has the same name. Every node keeps this history on disk, " +
			"so this works even while the cluster is stopped.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
			&cli.BoolFlag{Name: "no-output", Usage: "omit the application's output"},
		},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 {
				return usage(c, "specify one service or node")
			}
			in := clusterops.WhyQuery{Subject: c.Args().First()}
			explanation, err := call(c, sc.connection, clusterops.GetWhy, in)
			// The hint says that both a service and a node have this name. It is shown even after an error.
			if explanation.Hint != "" {
				sc.progress(explanation.Hint)
			}
			if err != nil {
				return err
			}
			if c.Bool("no-output") {
				explanation.Withhold(api.Stranger) // Stranger is the reader who may see no output.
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
		Usage:     "predict what would happen if a node, site or service failed",
		ArgsUsage: "EVENT",
		Description: "Example: haobox plan kill n2\n\nEVENT is one of:\n  kill|cut|leave|standby NODES\n  cut " +
			"link\n  fail|restart|disable|stop SERVICE\n  start|move|enable|relocate|migrate SERVICE [NODE]\n  " +
			"maintenance off\n\nNODES is one or more names, or site=NAME. \"cut link\" is the loss of the link " +
			"between two sites. The prediction uses the cluster's current state, " +
			"and the code that makes the real decisions. Nothing is changed.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			in := api.PlanRequest{Event: strings.Join(c.Args().Slice(), " ")}
			out, err := call(c, sc.connection, clusterops.GetPlan, in)
			if err != nil {
				return err
			}
			return sc.result(c, out, out.Text())
		},
	}
}
