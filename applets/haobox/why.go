package haobox

import (
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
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
			subject := c.Args().First()
			if c.NArg() != 1 || strings.TrimPrefix(subject, "node:") == "" {
				return exit.Errorf(cmdline.ExitUsage, "haobox why: the name of one service or node is needed")
			}
			cluster, err := sc.cluster(c)
			if err != nil {
				return err
			}
			explanation, err := cluster.Why(c.Context, subject)
			if explanation.Hint != "" {
				sc.progress(explanation.Hint)
			}
			if err != nil {
				return cmdline.Fail("haobox why: %v", err)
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
		Description: "EVENT is one of: kill NODE, leave NODE, fail SERVICE, enable SERVICE [NODE], disable SERVICE, " +
			"stop SERVICE,\n" +
			"restart SERVICE, relocate SERVICE [NODE], migrate SERVICE NODE, arm. " +
			"Rgmanager of this node answers, from the running\n" +
			"state and by the code that would decide.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			if c.NArg() == 0 {
				return exit.Errorf(cmdline.ExitUsage, "haobox plan: an event is needed, like 'kill CNODE1'")
			}
			cluster, err := sc.cluster(c)
			if err != nil {
				return err
			}
			out, err := cluster.Predict(c.Context, strings.Join(c.Args().Slice(), " "))
			if err != nil {
				return callFailed(c, "ask rgmanager", err)
			}
			if c.Bool("json") {
				return cmdline.PrintJSON(sc.env.Stdout, out)
			}
			return cmdline.Print(sc.env.Stdout, out.Text())
		},
	}
}
