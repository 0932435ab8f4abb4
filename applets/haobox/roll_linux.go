package haobox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/roll"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
)

// rollCommand is "haobox roll".
type rollCommand struct {
	connection
	// args is the command line as it was typed.
	args []string
	// c is set when the command runs.
	c *cli.Context
}

func (x rollCommand) command() *cli.Command {
	return &cli.Command{
		Name: "roll", ArgsUsage: "[-- COMMAND...]",
		Usage: "run a command on one node after the other, and reboot each, while the services keep running",
		Description: "For example: haobox roll --reboot -- apt-get -y upgrade\n" +
			"For each node it checks that the cluster can lose it, moves its services, runs the command, reboots,\n" +
			"and waits until the cluster is healthy. It stops at the first doubt. It goes on without this\n" +
			"terminal, and when this node reboots. Ctrl-C stops it after the node that it is at.",
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "reboot", Usage: "reboot each node after the command"},
			&cli.StringFlag{Name: "nodes", Usage: "take only the nodes in `LIST`, in that order"},
			&cli.DurationFlag{
				Name: "timeout", Usage: "the limit of the command, and of each wait", Value: roll.DefaultTimeout,
			},
			&cli.DurationFlag{
				Name: "settle", Usage: "how long services that have moved must run well", Value: roll.DefaultSettle,
			},
			&cli.StringFlag{Name: "url", Usage: "a client also asks `URL`: http://, https://, tcp:// or ping://"},
			&cli.BoolFlag{Name: "dry-run", Aliases: []string{"check"}, Usage: "only check, and say what it would do"},
			&cli.BoolFlag{Name: "wait", Usage: "show the progress of the last roll until it ends, and its result"},
			&cli.BoolFlag{Name: "resume", Usage: "go on with a roll that has stopped"},
			&cli.BoolFlag{Name: "abort", Usage: "give a roll up, and take its node off standby"},
			&cli.Uint64Flag{Name: "lead", Hidden: true}, &cli.BoolFlag{Name: "run", Hidden: true},
			yesFlag(), jsonFlag(),
		},
		Action: func(c *cli.Context) error {
			x.c = c
			return failed(c, x.run())
		},
	}
}

func (x rollCommand) run() error {
	c := x.c
	err := x.checkUsage()
	switch {
	case err != nil:
		return err
	case c.IsSet("lead"):
		return roll.Lead(c.Context, x.env, c.Uint64("lead"))
	case c.Bool("run"):
		return roll.RunCommand(c.Context, x.env)
	case c.Bool("wait"):
		r, err := roll.Last(c.Context, x.env)
		if err != nil {
			return err
		}
		r.Log = nil // It shows all lines.
		return x.finish(roll.Follow(c.Context, x.env, r, x.progress))
	case c.Bool("abort"):
		return x.abort()
	}
	plan, err := x.prepare()
	if err != nil {
		return err
	}
	text := "The roll:\n  " + strings.Join(plan.Steps, "\n  ")
	if c.Bool("dry-run") {
		return x.result(c, plan, text+"\n")
	}
	x.progress(text)
	err = x.confirm(c, "Each service that moves is interrupted for a moment. Go on?")
	if err != nil {
		return err
	}
	return x.begin(plan)
}

// checkUsage refuses options that contradict each other. It insists on "--", because otherwise the -y of
// "apt-get -y upgrade" would be our --yes.
func (x rollCommand) checkUsage() error {
	c := x.c
	dashes := slices.Index(x.args, "--")
	if c.NArg() > 0 && (dashes < 0 || len(x.args)-dashes-1 != c.NArg()) {
		return usage(c, "put -- in front of the command: haobox roll --reboot -- apt-get -y upgrade")
	}
	allowed := map[string][]string{
		"wait": {"json"}, "abort": {"json", "yes", "y"},
		"resume": {"json", "yes", "y", "timeout", "settle", "dry-run", "check"},
	}
	for _, mode := range []string{"wait", "abort", "resume"} {
		if !c.Bool(mode) {
			continue
		}
		for _, name := range c.LocalFlagNames() {
			if name != mode && !slices.Contains(allowed[mode], name) {
				return usage(c, "--%s does not go with --%s", name, mode)
			}
		}
		if c.NArg() > 0 {
			return usage(c, "--%s takes no command; for another command, abort the roll and begin a new one", mode)
		}
	}
	return nil
}

// by names the person and the node.
func (x rollCommand) by() string {
	node, err := x.daemons().NodeName(x.c.Context)
	if err != nil {
		return x.requester()
	}
	return x.requester() + " on " + node
}

func (x rollCommand) prepare() (roll.Plan, error) {
	c := x.c
	q := api.RollRequest{
		Command: c.Args().Slice(), Reboot: c.Bool("reboot") || c.Bool("resume"), By: x.by(),
		TimeoutSeconds: int(c.Duration("timeout") / time.Second), SettleSeconds: int(c.Duration("settle").Seconds()),
	}
	if c.IsSet("nodes") {
		q.Only = strings.Split(c.String("nodes"), ",")
	}
	if c.IsSet("url") {
		q.URLs = []string{c.String("url")}
	}
	err := roll.Check(q)
	if err != nil {
		return roll.Plan{}, usage(c, "%w", err)
	}
	if !c.Bool("resume") {
		return roll.Prepare(c.Context, x.env, q)
	}
	plan, err := roll.PrepareResume(c.Context, x.env, q.By)
	if err == nil && c.IsSet("timeout") {
		plan.Roll.TimeoutSeconds = q.TimeoutSeconds
	}
	if err == nil && c.IsSet("settle") {
		plan.Roll.SettleSeconds = q.SettleSeconds
	}
	return plan, err
}

// begin starts the roll and follows it. The first Ctrl-C stops the roll after its node, and the second one only ends
// this command. So do SIGHUP and SIGTERM, which come when this node reboots.
func (x rollCommand) begin(plan roll.Plan) error {
	_ = os.Chdir("/") // The present folder may be on a disk that has to move.
	interrupts := make(chan os.Signal, 2)
	signal.Notify(interrupts, os.Interrupt)
	defer signal.Stop(interrupts)
	r, err := roll.Begin(x.c.Context, x.env, plan)
	if err != nil {
		return err
	}
	r, err = roll.Follow(x.c.Context, x.env, r, x.progress)
	if x.c.Context.Err() == nil || r.State != api.RollRunning {
		return x.finish(r, err)
	}
	signal.Stop(interrupts) // When it returns, the signal that has ended the context has arrived.
	if len(interrupts) == 0 {
		return x.finish(r, err)
	}
	ctx := context.WithoutCancel(x.c.Context)
	ctx, cancel := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer cancel()
	err = roll.Halt(ctx, x.env, api.RollHaltAfterNode)
	if err != nil {
		return fmt.Errorf("stop the roll: %w; %w", err, roll.Outcome(r))
	}
	x.progress(`Interrupted. The roll stops after this node; "haobox roll --abort" would stop it at once.`)
	return x.finish(roll.Follow(ctx, x.env, r, x.progress))
}

// abort stops the roll if it runs, and gives it up.
func (x rollCommand) abort() error {
	ctx, env := x.c.Context, x.env
	r, err := roll.Last(ctx, env)
	if err != nil || !r.Unfinished() {
		return cmp.Or(err, roll.ErrNoRoll)
	}
	question := "The remaining nodes stay as they are."
	for _, n := range r.Nodes {
		if n.Standby {
			question += fmt.Sprintf(" %s, which is in the step %s, may run services again.", n.Name, n.Step)
		}
	}
	err = x.confirm(x.c, question+" Give the roll up?")
	if err == nil {
		err = roll.Halt(ctx, env, api.RollHaltNow)
	}
	if err == nil {
		_, err = roll.Follow(ctx, env, r, x.progress)
	}
	if err == nil {
		r, err = roll.Abort(ctx, env, x.by())
	}
	if err != nil {
		return err
	}
	return x.result(x.c, r, rollText(r)+"\nThe roll is aborted.\n")
}

// finish prints the result of a roll that was followed. Only a roll that is done gives the exit status 0.
func (x rollCommand) finish(r *api.Roll, lost error) error {
	if lost != nil && !errors.Is(lost, context.Canceled) && x.c.Context.Err() == nil {
		return fmt.Errorf("follow the roll: %w; %w", lost, roll.Outcome(r))
	}
	text := ""
	if r.State != api.RollRunning {
		text = rollText(r)
	}
	if r.State == api.RollDone {
		text += "\nThe roll is done.\n"
	}
	if err := x.result(x.c, r, text); err != nil {
		return err
	}
	return roll.Outcome(r)
}

// rollText says how far the nodes have come, and what the clients saw.
func rollText(r *api.Roll) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	if r.State != api.RollDone {
		fmt.Fprintln(w, "\nNODE\tSTEP")
		for _, n := range r.Nodes {
			fmt.Fprintf(w, "%s\t%s\n", n.Name, n.Step)
		}
	}
	if len(r.Services) > 0 {
		fmt.Fprintln(w, "\nSERVICE\tMOVES\tNOW ON\tOUTAGE\tLOST REQUESTS\tCLIENT")
	}
	for _, g := range r.Services {
		moves, seen := fmt.Sprint(g.Moves), "-\t-\tnone"
		if g.Name == "" {
			moves = "-"
		}
		if g.Client != nil {
			seen = fmt.Sprintf("%s\t%d of %d\t%s", g.Client.Outage(), g.Client.Lost, g.Client.Requests, g.Client.URL)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\n", cmp.Or(status.Short(g.Name), "-"), moves, cmp.Or(g.Owner, "-"), seen)
	}
	_ = w.Flush() // A Builder cannot fail.
	return b.String()
}
