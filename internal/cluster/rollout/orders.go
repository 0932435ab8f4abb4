//go:build linux

package rollout

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/platform"
)

// Group is the group in which members activate a new configuration.
const Group = "haobox:change"

// LocalVariable makes "cman_tool version -r" work on its own node only; see LocalKey.
const LocalVariable = "HAOBOX_LOAD_LOCAL"

// Limit bounds a short order: reading and writing some small files, on a busy machine.
const Limit = 30 * time.Second

// format is the version of the messages. Others are ignored.
const format = 1

// Order is a step for a member. Without a step, it asks who listens.
type Order struct {
	Step confchange.Step `json:"step,omitempty"`
	// Version and Sum identify the file.
	Version int    `json:"version,omitempty"`
	Sum     []byte `json:"sum,omitempty"`
	// Unchecked lets an invalid file pass (cman_tool -D).
	Unchecked bool `json:"unchecked,omitempty"`
	// Limit bounds the step.
	Limit time.Duration `json:"limit,omitempty"`
}

// Answer is the result of an Order.
type Answer struct {
	// Error is "" if the step is done.
	Error string `json:"error,omitempty"`
}

// message is an order or an answer.
type message struct {
	Format int `json:"format"`
	// Asker and Round identify an order, and its answers repeat them.
	Asker cluster.Member `json:"asker"`
	Round int            `json:"round"`
	// To are the daemons that carry out the order: one of each node.
	To     []cluster.Member `json:"to,omitempty"`
	Order  Order            `json:"order,omitzero"`
	Answer *Answer          `json:"answer,omitempty"`
}

func (m message) bytes() []byte {
	m.Format = format
	b, _ := json.Marshal(m) // cannot fail: numbers and strings
	return b
}

// decode returns false for what is not of this format.
func decode(b []byte) (m message, ok bool) {
	const most = 64 << 10 // an error text is short
	if len(b) > most || json.Unmarshal(b, &m) != nil || m.Format != format || m.Round <= 0 {
		return message{}, false
	}
	return m, true
}

// Listen has do called for each order of another node, one at a time, until
// stop is called or the engine is gone. stop waits for a running call.
func Listen(e cluster.Engine, do func(Order) Answer) (stop func(), err error) {
	return channel.ServeGroup(e, Group, func(ev cluster.Message) channel.Job {
		m, ok := decode(ev.Payload)
		if !ok || m.Answer != nil {
			return nil
		}
		return func(g cluster.Group) {
			var a Answer
			if m.Order.Step != "" {
				if !slices.Contains(m.To, g.Self()) {
					return
				}
				a = do(m.Order)
			}
			_ = g.Send(message{Asker: m.Asker, Round: m.Round, Answer: &a}.bytes()) // fails with the engine only
		}
	})
}

// Command returns a function that has the cman_tool of this program carry out an order.
func Command(ctx context.Context, env platform.Env) func(Order) Answer {
	return func(o Order) (a Answer) {
		in, _ := json.Marshal(o) // cannot fail: numbers and strings
		var out strings.Builder
		_, err := env.Runner.Run(ctx,
			platform.Cmd{Path: "/proc/self/exe", Args: []string{"cman_tool", "version", "step"},
				Env: env.Environ(), Stdin: bytes.NewReader(in), Stdout: &out, Stderr: &out,
				Limit: o.Limit + AnswerMargin})
		if err != nil || json.Unmarshal([]byte(lastLine(out.String())), &a) != nil {
			return Answer{
				Error: fmt.Sprint("cman_tool has failed there: ", cmp.Or(err, errors.New(lastLine(out.String())))),
			}
		}
		return a
	}
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}

// Prepare has this node take the newest cluster.conf of the others, as at a boot.
func Prepare(ctx context.Context, env platform.Env) error {
	return cmanTool(ctx, env, env.Environ(), "prepare")
}

// cmanTool runs the cman_tool of this program. Its last line is the error.
func cmanTool(ctx context.Context, env platform.Env, environ []string, args ...string) error {
	var out strings.Builder
	res, err := env.Runner.Run(ctx, platform.Cmd{Path: "/proc/self/exe", Args: append([]string{"cman_tool"}, args...),
		Env: environ, Stdout: &out, Stderr: &out, Limit: Limit})
	if err != nil {
		return err
	}
	if !res.OK() {
		return errors.New(lastLine(out.String()))
	}
	return nil
}

// AnswerMargin is how much longer than its step a member may take to answer. Our choice.
const AnswerMargin = 10 * time.Second

// Members talks to one daemon on each of the other members.
type Members struct {
	caller  *channel.Caller
	daemons map[cluster.NodeID]cluster.Member
}

// rounds numbers the orders of this process. A daemon that leads one activation after another is the same
// asker each time, and must not take a late answer for that to a new order.
var rounds atomic.Int64

// Call finds out which nodes listen. It fails if one is in the group and does not answer.
func Call(ctx context.Context, e cluster.Engine) (*Members, error) {
	caller, err := channel.JoinGroup(ctx, e, Group)
	if err != nil {
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	m := &Members{caller: caller, daemons: map[cluster.NodeID]cluster.Member{}}
	unknown := func(x cluster.Member) bool { return x.Node != caller.Self().Node && !m.Listens(x.Node) }
	err = m.exchange(ctx, message{Order: Order{Limit: Limit}}, func(from cluster.Member, _ Answer) {
		if unknown(from) {
			m.daemons[from.Node] = from
		}
	}, func() bool { return !slices.ContainsFunc(m.caller.Members, unknown) })
	if err != nil {
		i := slices.IndexFunc(m.caller.Members, unknown)
		if i >= 0 {
			err = fmt.Errorf("node %d: %w; another activation may be under way", m.caller.Members[i].Node, err)
		}
		m.Close()
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	return m, nil
}

// Listens reports whether a daemon of the node takes orders.
func (m *Members) Listens(id cluster.NodeID) bool { _, has := m.daemons[id]; return has }

// Close leaves the group.
func (m *Members) Close() { m.caller.Close() }

// Ask gives an order to nodes that listen, and returns an answer for each of them.
func (m *Members) Ask(ctx context.Context, o Order, nodes []cluster.NodeID) map[cluster.NodeID]Answer {
	order, answers := message{Order: o}, map[cluster.NodeID]Answer{}
	for _, id := range nodes {
		order.To = append(order.To, m.daemons[id])
	}
	owes := func(x cluster.Member) bool {
		_, answered := answers[x.Node]
		return !answered && slices.Contains(m.caller.Members, x)
	}
	err := m.exchange(ctx, order, func(from cluster.Member, a Answer) { answers[from.Node] = a },
		func() bool { return !slices.ContainsFunc(order.To, owes) })
	for _, id := range nodes {
		if _, has := answers[id]; !has {
			answers[id] = Answer{Error: cmp.Or(err, errors.New("its daemon has left the cluster")).Error()}
		}
	}
	return answers
}

// exchange sends an order, and passes its answers to onAnswer until done returns true.
func (m *Members) exchange(
	ctx context.Context, order message, onAnswer func(cluster.Member, Answer), done func() bool,
) error {
	limit := order.Order.Limit + 2*AnswerMargin
	order.Asker, order.Round = m.caller.Self(), int(rounds.Add(1))
	err := m.caller.Exchange(ctx, limit, order.bytes(), func(ev cluster.Message) (isOrder bool) {
		got, ok := decode(ev.Payload)
		if !ok || got.Asker != order.Asker || got.Round != order.Round {
			return false
		}
		if got.Answer != nil {
			onAnswer(ev.From, *got.Answer)
		}
		return got.Answer == nil
	}, done)
	if errors.Is(err, channel.ErrTimeUp) {
		return fmt.Errorf("no answer within %v", limit)
	}
	return err
}
