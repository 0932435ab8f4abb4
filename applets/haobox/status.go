package haobox

import (
	"context"
	"errors"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform/proc"
)

const (
	// statusPause is the time between two pages of --watch. Our choice.
	statusPause = time.Second
	// waitLimit is the default of --timeout. Our choice.
	waitLimit = 5 * time.Minute
)

// statusCommands are "haobox status", "haobox why" and "haobox plan". They change nothing.
type statusCommands struct{ connection }

// status is "haobox status": the whole cluster on one page.
func (sc statusCommands) status() *cli.Command {
	return &cli.Command{
		Name:  "status",
		Usage: "show the cluster's problems, nodes and services",
		Description: "The exit status is 0 if all is well, and 1 if something needs attention or is unknown. " +
			"STATE is good, quorate, NODE=online, NODE=offline, or a service with a state, such as SERVICE=started. " +
			"Set NO_COLOR to turn off colours.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "json", Usage: "print JSON"},
			&cli.BoolFlag{Name: "no-output", Usage: "omit the applications' own errors, as --json does"},
			&cli.BoolFlag{Name: "watch", Usage: "refresh every second until you press Ctrl-C"},
			&cli.StringFlag{Name: "wait-for", Usage: "print nothing, and exit when the cluster has reached `STATE`"},
			&cli.DurationFlag{Name: "timeout", Usage: "the time limit for --wait-for", Value: waitLimit},
		},
		Action: sc.showStatus,
	}
}

func (sc statusCommands) showStatus(c *cli.Context) error {
	choosesOutput := c.Bool("watch") || c.Bool("json")
	switch {
	case c.Args().Present():
		return exit.Errorf(cmdline.ExitUsage, "haobox status: '%s' is an unexpected argument; for one service, "+
			`use "haobox service show" or "haobox why"`, c.Args().First())
	case c.IsSet("wait-for") && choosesOutput:
		return exit.Errorf(cmdline.ExitUsage,
			"haobox status: --wait-for prints nothing, so it cannot be combined with --watch or --json")
	case c.IsSet("wait-for"):
		return sc.waitFor(c)
	case c.IsSet("timeout"):
		return exit.Errorf(cmdline.ExitUsage, "haobox status: --timeout needs --wait-for")
	case c.Bool("watch") && c.Bool("json"):
		return exit.Errorf(cmdline.ExitUsage,
			"haobox status: --watch cannot be combined with --json")
	}
	return sc.printStatus(c)
}

// printStatus prints the page once, or keeps it up to date with --watch.
func (sc statusCommands) printStatus(c *cli.Context) error {
	columns, _ := proc.ScreenSize(sc.env.Stdout) // It is 0 if the output is not a terminal.
	view := statuspage.View{Colour: columns > 0 && sc.env.Getenv("NO_COLOR") == ""}
	page := func() (*statuspage.Page, error) {
		p, err := call(c, sc.connection, clusterops.GetHealth, clusterops.HealthQuery{})
		if c.Bool("no-output") || c.Bool("json") { // Monitoring systems store the JSON, and show it to their users.
			p.Withhold(api.Stranger) // This removes the applications' own error messages.
		}
		view.Now = sc.env.Clock.Now()
		return &p, err
	}
	if c.Bool("watch") {
		return sc.watchPages(c.Context, page, &view)
	}
	p, err := page()
	if err != nil {
		return err
	}
	if c.Bool("json") {
		err = cmdline.PrintJSON(sc.env.Stdout, p)
	} else {
		err = cmdline.Print(sc.env.Stdout, p.Text(view))
	}
	if err == nil && !p.OK() {
		err = exit.With(cmdline.ExitFailed)
	}
	return err
}

// watchPages redraws the page until ctx ends or fetch fails. fetch also updates the time in view.
func (sc statusCommands) watchPages(
	ctx context.Context, fetch func() (*statuspage.Page, error), view *statuspage.View,
) error {
	var fetchErr error
	// Redraw calls render again when the terminal is resized. A nil render ends it.
	next := func() (render func() string) {
		p, err := fetch()
		fetchErr = err
		if err != nil {
			return nil
		}
		return func() string { return p.Text(*view) }
	}
	if err := cmdline.Redraw(ctx, sc.env, statusPause, next); err != nil {
		return cmdline.Fail("haobox status: %v", err)
	}
	return fetchErr
}

// waitFor is --wait-for.
func (sc statusCommands) waitFor(c *cli.Context) error {
	want := c.String("wait-for")
	look := func(context.Context) (*statuspage.Page, error) {
		// Quick leaves out the slow checks that ask all nodes. Only the state "good" depends on those.
		p, err := call(c, sc.connection, clusterops.GetHealth, clusterops.HealthQuery{Quick: want != "good"})
		return &p, err
	}
	err := status.WaitFor(c.Context, sc.env.Clock, look, want, c.Duration("timeout"))
	if errors.Is(err, status.ErrUnknownState) {
		return exit.Errorf(cmdline.ExitUsage, "haobox status: %v; --help lists them", err)
	}
	return failed(c, err)
}
