// This file has "haobox cluster operation", and the handling of signals in commands that start a long operation. A
// long operation, such as a drill or a rolling update, is recorded on the nodes, and continues if the command ends.

package haobox

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/rpc"
)

// operationCommands is "haobox cluster operation".
type operationCommands struct{ connection }

func (x operationCommands) command() *cli.Command {
	type action func(*cli.Context, longop.Selection) (api.OperationSummary, error)
	sub := func(name, summary string, act action, flags ...cli.Flag) *cli.Command {
		return &cli.Command{
			Name: name, ArgsUsage: "[ID|KIND]", Usage: summary, Flags: append(flags, jsonFlag()),
			Action: func(c *cli.Context) error {
				if c.NArg() > 1 {
					return usage(c, "specify at most one operation")
				}
				o, err := act(c, longop.Selection{ID: c.Args().First()})
				if err != nil {
					return err
				}
				return x.result(c, o, fmt.Sprintf("Operation %s: %s.\n", o.ID, o.Describe()))
			},
		}
	}
	return &cli.Command{
		Name: "operation", Usage: "list, follow, resume and cancel long operations, such as a drill",
		Action: x.list, Flags: []cli.Flag{jsonFlag()},
		Subcommands: []*cli.Command{
			{
				Name: "list", Usage: "list the latest operation of each kind",
				Flags: []cli.Flag{jsonFlag()}, Action: x.list,
			},
			sub("follow", "show the progress of an operation, and wait for its result", x.follow),
			sub("resume", "continue an interrupted operation", x.resume, yesFlag()),
			sub("cancel", "stop an operation, and undo its steps", x.cancel, yesFlag(),
				&cli.BoolFlag{Name: "force", Usage: "abandon an interrupted operation without undoing anything"}),
		},
	}
}

func (x operationCommands) list(c *cli.Context) error {
	if c.NArg() > 0 {
		return usage(c, "unexpected argument %q", c.Args().First())
	}
	all, err := call(c, x.connection, longop.List, rpc.None{})
	if err != nil {
		return err
	}
	if len(all.Operations) == 0 {
		return x.result(c, all, "No operation has been recorded.\n")
	}
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "ID\tKIND\tSTATE\tSTARTED\tBY\tLEADER\tDESCRIPTION")
	for _, o := range all.Operations {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\t%s\t%s\n",
			o.ID, o.Kind, o.State, o.Began.Local().Format(time.DateTime), o.By, cmp.Or(o.Leader, "-"), o.Describe())
	}
	_ = w.Flush() // A Builder cannot fail.
	return x.result(c, all, b.String())
}

func (x operationCommands) follow(c *cli.Context, in longop.Selection) (api.OperationSummary, error) {
	return call(c, x.connection, longop.Follow, in)
}

func (x operationCommands) resume(c *cli.Context, in longop.Selection) (api.OperationSummary, error) {
	return callLong(c, x.connection, longop.Resume, in)
}

func (x operationCommands) cancel(c *cli.Context, in longop.Selection) (api.OperationSummary, error) {
	return call(c, x.connection, longop.Cancel, longop.CancelRequest{Selection: in, Force: c.Bool("force")})
}

// callLong is call for a handler that starts a long operation. The first Ctrl-C is passed on to the operation, and the
// command waits for its end. A second one, SIGTERM and SIGHUP end only the command.
func callLong[In, Out any](c *cli.Context, cn connection, op rpc.Operation[In, Out], in In) (Out, error) {
	return attend(c, cn, func(ctx context.Context, to rpc.Endpoint, d rpc.Dialog) (Out, error) {
		out, err := op.Run(ctx, to, in, d)
		unanswered := err != nil && rpc.CodeOf(err) == "" // An error that the node has sent would have a code.
		if unanswered && ctx.Err() != nil {
			err = errDetached
		}
		return out, err
	})
}

// errDetached says that a signal has ended the command before the result of the operation has come.
var errDetached = errors.New("interrupted; if the operation has started, it continues: " +
	`see "haobox cluster operation list"`)

// attend calls run with a context and a dialog for which signals have the meaning that callLong describes.
//
// A signal cancels c.Context. run must outlive the first Ctrl-C, so it gets a context of its own, and a goroutine
// decides what happens when c.Context ends:
//   - After Ctrl-C, it asks the operation to stop, and lets run wait for the result until a second signal comes.
//   - After any other signal, it cancels the context of run at once. The operation continues on the node.
func attend[Out any](
	c *cli.Context, cn connection, run func(context.Context, rpc.Endpoint, rpc.Dialog) (Out, error),
) (out Out, err error) {
	to, err := cn.endpoint(c)
	if err != nil {
		return out, failed(c, err)
	}
	d := cn.dialog(c)
	d.Call = rand.Text() // By this ID, the node finds the operation that this command has started.
	interrupts := make(chan os.Signal, 1)
	signal.Notify(interrupts, os.Interrupt)
	signaled := c.Context.Done()
	ctx, detach := context.WithCancel(context.WithoutCancel(c.Context))
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer detach()
		select {
		case <-ctx.Done(): // run has returned.
		case <-signaled:
		}
		// Stop waits for signals that are being delivered. So if Ctrl-C has ended c.Context, it is in the channel now.
		signal.Stop(interrupts)
		if len(interrupts) > 0 && ctx.Err() == nil {
			cn.interrupt(ctx, to, d.Call)
		}
	})
	out, err = run(ctx, to, d)
	detach()
	watcher.Wait()
	return out, operationFailed(c, err)
}

// interrupt passes Ctrl-C on. If the call has started an operation, it then waits for ctx or for another signal.
func (cn connection) interrupt(ctx context.Context, to rpc.Endpoint, call string) {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()
	got, err := longop.Interrupt.Call(ctx, to, longop.InterruptRequest{Call: call})
	if err == nil && got.Found {
		cn.progress("Interrupted. The operation will stop at the next safe point.")
		<-ctx.Done()
	}
}
