// This file is how a command calls an operation of the node API, on this node or through luci.

package haobox

import (
	"errors"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/admin/nodeapi"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/rpc"
)

// call carries out an operation. It prints the progress and asks the questions. Its error has an exit status.
func call[In, Out any](c *cli.Context, cn connection, op rpc.Operation[In, Out], in In) (out Out, err error) {
	to, err := cn.endpoint(c)
	if err != nil {
		return out, failed(c, err)
	}
	out, err = op.Run(c.Context, to, in, cn.dialog(c))
	return out, operationFailed(c, err)
}

func (cn connection) dialog(c *cli.Context) rpc.Dialog {
	return rpc.Dialog{
		User: cn.requester(), Answers: rpc.Answers{Yes: c.Bool("yes")}, Progress: cn.progress,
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
		return errors.New("nothing was done, because nobody has confirmed it")
	}
	return nil
}
