// This file is how a command calls an operation of the node API, on this node or through luci.

package haobox

import (
	"context"
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/nodeapi"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/rpc"
)

// call carries out an operation. It prints the progress and asks the questions. Its error has an exit status.
func call[In, Out any](c *cli.Context, cn connection, op rpc.Operation[In, Out], in In) (out Out, err error) {
	if cn.server.cluster != nil && op.Permission == access.Root { // An option may choose such an operation.
		return out, usage(c, "%w", errNotRemote)
	}
	to, err := cn.endpoint(c)
	if err != nil {
		return out, failed(c, err)
	}
	out, err = op.Run(c.Context, to, in, cn.dialog(c))
	if errors.Is(err, context.Canceled) && !op.ReadOnly {
		err = errors.New(`interrupted; the cluster will finish what it has started: see "haobox status"`)
	}
	return out, operationFailed(c, err)
}

func (cn connection) dialog(c *cli.Context) rpc.Dialog {
	if c.Context.Value(declineKey{}) != nil {
		decline := func(q rpc.Question) error { return declinedError{q} }
		return rpc.Dialog{User: cn.requester(), Progress: cn.progress, Ask: decline}
	}
	return rpc.Dialog{
		User: cn.requester(), Answers: rpc.Answers{Yes: cn.yes || c.Bool("yes")}, Progress: cn.progress,
		Ask: func(q rpc.Question) error { return cn.ask(c, q) },
	}
}

// operationFailed gives the error of an operation its exit status.
func operationFailed(c *cli.Context, err error) error {
	if rpc.CodeOf(err) == rpc.Invalid {
		return usage(c, "%w", err)
	}
	return failed(c, err)
}

// endpoint returns where the operations of a command go.
func (cn connection) endpoint(c *cli.Context) (rpc.Endpoint, error) {
	s := cn.server
	if s.cluster == nil {
		return nodeapi.Local{Node: cn.local()}, nil
	}
	if !s.opened {
		if err := s.cluster.Open(c.Context); err != nil {
			return nil, err
		}
		s.opened = true
	}
	return s.cluster, nil
}

// ask puts the question of a handler to the user. It returns nil if the user agrees.
func (t terminal) ask(c *cli.Context, q rpc.Question) error {
	for _, line := range q.Plan {
		t.progress(line)
	}
	if q.Word == "" {
		return t.confirm(c, q.Text)
	}
	if c.Bool("yes") {
		return errors.New("nothing was done, because --yes does not confirm this")
	}
	answer, err := t.prompter.Line(c.Context, t.env, q.Text+" ")
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return err
	}
	if strings.TrimSpace(answer) != q.Word {
		return errors.New("nothing was done, because it was not confirmed")
	}
	return nil
}

// action returns the action of a command that has between least and most operands. It gives each error an exit status.
func action(least, most int, run cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := operands(c, least, most); err != nil {
			return err
		}
		return failed(c, run(c))
	}
}

// changeOptions returns --dry-run and --force, and the words by which the history names the command.
func changeOptions(c *cli.Context) operate.ChangeOptions {
	return operate.ChangeOptions{
		Check: c.Bool("dry-run"), Force: c.Bool("force"),
		Reason: strings.TrimSpace(c.Command.HelpName + " " + c.Args().First()),
	}
}

// waiting returns --wait. Without that option, the node chooses the time.
func waiting(c *cli.Context) (w operate.Waiting) {
	if c.IsSet("wait") {
		w.WaitSeconds = new(c.Duration("wait").Seconds())
	}
	return w
}

// eachLineFailed begins each line of an error of call with the command's name. Such an error lists several failures.
func eachLineFailed(c *cli.Context, err error) error {
	if e, ok := errors.AsType[*exit.Error](err); ok && e.Err != nil {
		return exit.Errorf(e.Code, "%s", strings.ReplaceAll(e.Error(), "\n", "\n"+c.Command.HelpName+": "))
	}
	return err
}
