package haobox

import (
	"net/url"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/rgmctl"
)

// why is "haobox why SERVICE": the decisions that brought it where it is.
func (t tool) why() *cli.Command {
	return &cli.Command{
		Name:      "why",
		Usage:     "say why a service is where it is",
		ArgsUsage: "SERVICE",
		Description: "Asks rgmanager of this node for the decisions about a service, each with what it was based on. All nodes\n" +
			"have the same history.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			if c.NArg() != 1 || c.Args().First() == "" {
				return applet.Exitf(cmdline.ExitUsage, "haobox why: the name of one service is needed")
			}
			var out rgmctl.Why
			path := "/v1/why?service=" + url.QueryEscape(c.Args().First())
			if err := t.callRgmanager(c, "ask rgmanager", "GET", path, nil, &out); err != nil {
				return err
			}
			if c.Bool("json") {
				return cmdline.PrintJSON(t.env.Stdout, out)
			}
			return cmdline.Print(t.env.Stdout, out.Text(cmdline.Zone(t.env)))
		},
	}
}

// plan is "haobox plan EVENT": what would happen, without doing it.
func (t tool) plan() *cli.Command {
	return &cli.Command{
		Name:      "plan",
		Usage:     "say what would happen after an event, without doing it",
		ArgsUsage: "EVENT",
		Description: "EVENT is one of: kill NODE, leave NODE, fail SERVICE, enable SERVICE [NODE], disable SERVICE, stop SERVICE,\n" +
			"restart SERVICE, relocate SERVICE [NODE], migrate SERVICE NODE. Rgmanager of this node answers, from the running\n" +
			"state and by the code that would decide.",
		Flags: []cli.Flag{&cli.BoolFlag{Name: "json", Usage: "print JSON"}},
		Action: func(c *cli.Context) error {
			if c.NArg() == 0 {
				return applet.Exitf(cmdline.ExitUsage, "haobox plan: an event is needed, like 'kill CNODE1'")
			}
			var out rgmctl.Plan
			in := rgmctl.PlanRequest{Event: strings.Join(c.Args().Slice(), " ")}
			if err := t.callRgmanager(c, "ask rgmanager", "POST", "/v1/plan", in, &out); err != nil {
				return err
			}
			if c.Bool("json") {
				return cmdline.PrintJSON(t.env.Stdout, out)
			}
			return cmdline.Print(t.env.Stdout, out.Text())
		},
	}
}
