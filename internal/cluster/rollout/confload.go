//go:build linux

// Package rollout takes the members of the cluster through the steps of a new
// cluster.conf: the daemons of haobox listen
// on every node, and "cman_tool version -r" on one of them speaks. It also has
// the members' channel, on which they send each other what must stay secret: see Tell.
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
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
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
	return serve(e, Group, func(ev cluster.Message) job {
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

// job carries out an order and answers it.
type job func(cluster.Group)

// serve joins a group and passes each message to accept, which returns a job or nil.
// It runs the jobs that other nodes ordered, one at a time, until stop is called or
// the engine is gone.
func serve(e cluster.Engine, group string, accept func(cluster.Message) job) (stop func(), err error) {
	jobs, over := make(chan job, 16), make(chan struct{})
	end := sync.OnceFunc(func() { close(over) })
	g, err := e.Join(group, func(ev cluster.Event) {
		switch ev := ev.(type) {
		case cluster.Lost:
			end()
		case cluster.Message:
			if j := accept(ev); j != nil && ev.From.Node != e.Local().ID {
				select {
				case jobs <- j:
				default: // too many orders: this one gets no answer
				}
			}
		}
	})
	if err != nil {
		return nil, err
	}
	var idle sync.WaitGroup
	idle.Go(func() {
		for {
			select {
			case j := <-jobs:
				j(g)
			case <-over:
				return
			}
		}
	})
	return func() {
		end()
		idle.Wait()
		_ = g.Leave()
	}, nil
}

// Command returns a function that has the cman_tool of this program carry out an order.
func Command(ctx context.Context, env platform.Env) func(Order) Answer {
	return func(o Order) (a Answer) {
		in, _ := json.Marshal(o) // cannot fail: numbers and strings
		var out strings.Builder
		_, err := env.Runner.Run(ctx,
			platform.Cmd{Path: "/proc/self/exe", Args: []string{"cman_tool", "version", "step"},
				Env: env.Environ(), Stdin: bytes.NewReader(in), Stdout: &out, Stderr: &out,
				Limit: o.Limit + answerMargin})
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

// answerMargin is how much longer than its step a member may take to answer. Our choice.
const answerMargin = 10 * time.Second

// Members talks to one daemon on each of the other members.
type Members struct {
	group   cluster.Group
	events  <-chan cluster.Event
	cancel  func()
	round   int
	view    []cluster.Member
	daemons map[cluster.NodeID]cluster.Member
}

// Call finds out which nodes listen. It fails if one is in the group and does not answer.
func Call(ctx context.Context, e cluster.Engine) (*Members, error) {
	life, cancel := context.WithCancel(ctx)
	g, events, err := join(life, e, Group)
	if err != nil {
		cancel()
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	m := &Members{group: g, events: events, cancel: cancel, daemons: map[cluster.NodeID]cluster.Member{}}
	unknown := func(x cluster.Member) bool { return x.Node != g.Self().Node && !m.Listens(x.Node) }
	err = m.exchange(ctx, message{Order: Order{Limit: Limit}}, func(from cluster.Member, _ Answer) {
		if unknown(from) {
			m.daemons[from.Node] = from
		}
	}, func() bool { return !slices.ContainsFunc(m.view, unknown) })
	if err != nil {
		if i := slices.IndexFunc(m.view, unknown); i >= 0 {
			err = fmt.Errorf("node %d: %w; another activation may be under way", m.view[i].Node, err)
		}
		m.Close()
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	return m, nil
}

// Listens reports whether a daemon of the node takes orders.
func (m *Members) Listens(id cluster.NodeID) bool { _, has := m.daemons[id]; return has }

// Close leaves the group.
func (m *Members) Close() {
	m.cancel()
	_ = m.group.Leave()
}

// Ask gives an order to nodes that listen, and returns an answer for each of them.
func (m *Members) Ask(ctx context.Context, o Order, nodes []cluster.NodeID) map[cluster.NodeID]Answer {
	order, answers := message{Order: o}, map[cluster.NodeID]Answer{}
	for _, id := range nodes {
		order.To = append(order.To, m.daemons[id])
	}
	owes := func(x cluster.Member) bool { _, has := answers[x.Node]; return !has && slices.Contains(m.view, x) }
	err := m.exchange(ctx, order, func(from cluster.Member, a Answer) { answers[from.Node] = a },
		func() bool { return !slices.ContainsFunc(order.To, owes) })
	for _, id := range nodes {
		if _, has := answers[id]; !has {
			answers[id] = Answer{Error: cmp.Or(err, errors.New("its daemon has left the cluster")).Error()}
		}
	}
	return answers
}

// exchange sends an order, and passes its answers to heard until done returns true.
func (m *Members) exchange(
	ctx context.Context, order message, heard func(cluster.Member, Answer), done func() bool,
) error {
	limit := order.Order.Limit + 2*answerMargin
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	m.round++
	order.Asker, order.Round = m.group.Self(), m.round
	if err := m.group.Send(order.bytes()); err != nil {
		return err
	}
	// Once the order has come back, all who are in the view have it.
	for sent := false; !sent || !done(); {
		select {
		case <-ctx.Done():
			return fmt.Errorf("no answer within %v", limit)
		case ev := <-m.events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return ev.Err
			case cluster.View:
				m.view = see(m.view, ev, sent)
			case cluster.Message:
				switch got, ok := decode(ev.Payload); {
				case !ok || got.Asker != order.Asker || got.Round != order.Round:
				case got.Answer == nil:
					sent = true
				default:
					heard(ev.From, *got.Answer)
				}
			}
		}
	}
	return nil
}

// see returns the members after a view. Who joins after an order was sent has not got it.
func see(before []cluster.Member, v cluster.View, sent bool) []cluster.Member {
	if sent {
		return slices.DeleteFunc(before, func(x cluster.Member) bool { return !v.Has(x) })
	}
	return slices.Clone(v.Members)
}

// join joins a group and delivers its events to a channel until ctx ends.
func join(ctx context.Context, e cluster.Engine, group string) (cluster.Group, <-chan cluster.Event, error) {
	events := make(chan cluster.Event, 64)
	g, err := e.Join(group, func(ev cluster.Event) {
		select {
		case events <- ev:
		case <-ctx.Done():
		}
	})
	return g, events, err
}
