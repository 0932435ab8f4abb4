// This file has "haobox roll", a rolling update: it takes one node at a time out of service, runs a command there,
// and may reboot it. The update goes on without this command, which only starts it and follows its progress.

package rollcmd

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/feature"
	"github.com/haobox/haobox/applets/feature/roll"
	"github.com/haobox/haobox/applets/haobox"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
)

// Feature updates or reboots one node at a time.
var Feature = feature.Feature{
	Commands:   []haobox.Command{{After: "security", New: command}},
	Operations: roll.Operations,
}

// rollCommand is "haobox roll".
type rollCommand struct {
	haobox.Session
	c *cli.Context
}

func command(s haobox.Session) *cli.Command {
	return &cli.Command{
		Name: "roll", ArgsUsage: "[-- COMMAND...]",
		Usage: "update or reboot one node at a time, while the services keep running",
		Description: "Example: haobox roll --reboot -- apt-get -y upgrade\n\nFor each node, a rolling update checks " +
			"that the cluster can spare it, moves its services away, runs COMMAND, reboots the node if you ask for " +
			"that, and waits until the cluster is healthy. It stops at the first sign of trouble. It continues if " +
			"you close the terminal, or when this node reboots. Ctrl-C stops it after the current node.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "reboot", Usage: "reboot each node after the command"},
			&cli.StringFlag{Name: "nodes", Usage: "update only the nodes in `LIST`, in that order"},
			&cli.StringFlag{
				Name: "interrupt", Usage: "allow the services in `LIST` to stop or restart when others move",
			},
			&cli.DurationFlag{
				Name: "timeout", Usage: "the time limit for the command, and for each wait",
				Value: roll.DefaultTimeout,
			},
			&cli.DurationFlag{
				Name: "settle", Usage: "how long services must stay healthy after a move", Value: roll.DefaultSettle,
				DefaultText: "derived from their health checks, or 20s",
			},
			&cli.StringFlag{Name: "url",
				Usage: "also measure outages with requests to this `URL`: http://, https://, tcp:// or ping://"},
			haobox.DryRunFlag(),
			&cli.BoolFlag{Name: "wait", Usage: "follow the latest rolling update until it ends, and show its result"},
			&cli.BoolFlag{Name: "resume", Usage: "resume a rolling update that has stopped"},
			&cli.BoolFlag{Name: "abort", Usage: "abort a rolling update, and take its current node off standby"},
			// --run is for the systemd unit in which a rolling update runs COMMAND on a node.
			&cli.BoolFlag{Name: "run", Hidden: true},
			haobox.YesFlag(), haobox.JSONFlag(),
		},
		Action: func(c *cli.Context) error {
			return haobox.Failed(c, rollCommand{s, c}.run())
		},
	}
}

func (x rollCommand) run() error {
	c := x.c
	err := x.checkUsage()
	switch {
	case err != nil:
		return err
	case c.Bool("run"):
		return roll.RunCommand(c.Context, x.Env)
	case c.Bool("wait"):
		r, err := roll.Last(c.Context, x.Env)
		if err != nil {
			return err
		}
		r.Log = nil // Await then prints the log from its first line.
		return x.finish(roll.Await(c.Context, x.Env, r, x.Progress))
	case c.Bool("abort"):
		r, err := haobox.Call(c, x.Session, roll.Abort, rpc.None{})
		if err != nil {
			return err
		}
		return x.Result(c, r, rollText(r)+"\nThe rolling update was aborted.\n")
	case c.Bool("dry-run"):
		plan, err := haobox.Call(c, x.Session, roll.Preview, x.request())
		if err != nil {
			return err
		}
		return x.Result(c, plan, plan.String()+"\n")
	}
	// The working directory may be on a disk that has to move, and this process would keep it busy. If the call fails,
	// the update can still work, and it stops by itself at a service that does not move.
	_ = os.Chdir("/")
	// Attend runs start so that Ctrl-C asks the update to stop, while any other signal only ends this command.
	return x.finish(haobox.Attend(c, x.Session, x.start))
}

// checkUsage refuses options that contradict each other. It insists on "--", because otherwise the -y of
// "apt-get -y upgrade" would be our --yes.
func (x rollCommand) checkUsage() error {
	c := x.c
	dashes := slices.Index(x.Args, "--")
	allAfterDashes := dashes >= 0 && len(x.Args)-dashes-1 == c.NArg()
	if c.NArg() > 0 && !allAfterDashes {
		return haobox.Usage(c, "put -- in front of the command: haobox roll --reboot -- apt-get -y upgrade")
	}
	allowed := map[string][]string{
		"wait": {"json"}, "abort": {"json", "yes", "y"},
		"resume": {"json", "yes", "y", "timeout", "settle", "interrupt", "dry-run"},
	}
	for _, mode := range []string{"wait", "abort", "resume"} {
		if !c.Bool(mode) {
			continue
		}
		for _, name := range c.LocalFlagNames() {
			if name != mode && !slices.Contains(allowed[mode], name) {
				return haobox.Usage(c, "--%s cannot be combined with --%s", name, mode)
			}
		}
		if c.NArg() > 0 {
			return haobox.Usage(c,
				"--%s takes no command; to change the command, abort the rolling update and start a new one", mode)
		}
	}
	return nil
}

func (x rollCommand) request() roll.StartRequest {
	c := x.c
	q := roll.Request{
		Command: c.Args().Slice(), Reboot: c.Bool("reboot"), Adaptive: !c.IsSet("settle"),
		TimeoutSeconds: int(c.Duration("timeout") / time.Second), SettleSeconds: int(c.Duration("settle").Seconds()),
	}
	if c.IsSet("nodes") {
		q.Only = strings.Split(c.String("nodes"), ",")
	}
	if c.IsSet("interrupt") {
		q.Interrupt = strings.Split(c.String("interrupt"), ",")
	}
	if c.IsSet("url") {
		q.URLs = []string{c.String("url")}
	}
	return roll.StartRequest{Request: q, Resume: c.Bool("resume"), KeepTimeout: !c.IsSet("timeout")}
}

// start starts the rolling update and follows it. The update may restart the process that serves this call (ricci's
// worker), for example when it upgrades haobox. The call then ends without a final result, and start follows the
// stored record of the operation instead.
func (x rollCommand) start(ctx context.Context, to rpc.Endpoint, dialog rpc.Dialog) (roll.Result, error) {
	r, err := roll.Start.Run(ctx, to, x.request(), dialog)
	// The record belongs to this command only if it has the ID of this call. If none does, r and err are the result.
	// That includes a record that cannot be found or read: stored then has no such ID.
	stored, _, _ := roll.Kind.Last(x.Env)
	noFinalResult := r.ID == "" || r.State == api.OperationRunning
	if stored.Call == dialog.Call && noFinalResult {
		return roll.Await(ctx, x.Env, stored, x.Progress)
	}
	return r, err
}

// finish prints the result of a roll that was followed, and returns its outcome.
func (x rollCommand) finish(r roll.Result, outcome error) error {
	if r.ID == "" { // No rolling update has started.
		return outcome
	}
	text := ""
	if r.State != api.OperationRunning {
		text = rollText(r)
	}
	if r.State == api.OperationDone {
		text += "\nThe rolling update is complete.\n"
	}
	if err := x.Result(x.c, r, text); err != nil {
		return err
	}
	return outcome
}

// rollText says how far the nodes have come, and what the clients saw.
func rollText(r roll.Result) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if r.State != api.OperationDone {
		fmt.Fprintln(w, "\nNODE\tSTEP")
		for _, n := range r.Nodes {
			fmt.Fprintf(w, "%s\t%s\n", n.Name, n.Step)
		}
	}
	if len(r.Services) > 0 {
		fmt.Fprintln(w, "\nSERVICE\tMOVES\tNOW ON\tOUTAGE\tLOST REQUESTS\tCLIENT")
	}
	for _, service := range r.Services {
		moves, seen := fmt.Sprint(service.Moves), "-\t-\tnone"
		if service.Name == "" { // This row is for --url, and not for a service.
			moves = "-"
		}
		if service.Client != nil {
			client := service.Client
			seen = fmt.Sprintf("%s\t%d of %d\t%s", client.Outage(), client.Lost, client.Requests, client.URL)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n",
			cmp.Or(status.Short(service.Name), "-"), moves, cmp.Or(service.Owner, "-"), seen)
	}
	_ = w.Flush() // A Builder cannot fail.
	return b.String()
}
