//go:build linux

// This file carries the orders of an activation, and their answers, between the members.

package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/config/confchange"
)

const (
	// group is the group of the engine in which members activate a new configuration.
	group = "haobox:change"
	// format is the version of the messages. Others are ignored.
	format = 1
	// callLimit bounds the question which nodes listen, on a busy machine.
	callLimit = 30 * time.Second
	// AnswerMargin is how much longer than its step a member may take to answer. Our choice.
	AnswerMargin = 10 * time.Second
)

// message is an order or an answer.
type message struct {
	Format int `json:"format"`
	// Asker and Round identify an order, and its answers repeat them.
	Asker cluster.Member `json:"asker"`
	Round int            `json:"round"`
	// To are the daemons that carry out the order: one of each node.
	To     []cluster.Member   `json:"to,omitempty"`
	Order  confchange.Order   `json:"order,omitzero"`
	Answer *confchange.Answer `json:"answer,omitempty"`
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

// ServeOrders has do called for each order of another node, one at a time, until
// stop is called or the engine is gone. stop waits for a running call.
func ServeOrders(e cluster.Engine, do func(confchange.Order) confchange.Answer) (stop func(), err error) {
	return channel.ServeGroup(e, group, func(ev cluster.Message) channel.Job {
		m, ok := decode(ev.Payload)
		if !ok || m.Answer != nil {
			return nil
		}
		return func(g cluster.Group) {
			var a confchange.Answer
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

// members talks to one daemon on each of the other members.
type members struct {
	caller  *channel.Caller
	daemons map[cluster.NodeID]cluster.Member
}

// rounds numbers the orders of this process. A daemon that leads one activation after another is the same
// asker each time, and must not take a late answer for that to a new order.
var rounds atomic.Int64

// callMembers finds out which nodes listen. It fails if one is in the group and does not answer.
func callMembers(ctx context.Context, e cluster.Engine) (*members, error) {
	caller, err := channel.JoinGroup(context.WithoutCancel(ctx), e, group) // Some steps outlast ctx.
	if err != nil {
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	m := &members{caller: caller, daemons: map[cluster.NodeID]cluster.Member{}}
	unknown := func(x cluster.Member) bool { return x.Node != caller.Self().Node && !m.listens(x.Node) }
	err = m.exchange(ctx, message{Order: confchange.Order{Limit: callLimit}},
		func(from cluster.Member, _ confchange.Answer) {
			if unknown(from) {
				m.daemons[from.Node] = from
			}
		}, func() bool { return !slices.ContainsFunc(m.caller.Members, unknown) })
	if err != nil {
		i := slices.IndexFunc(m.caller.Members, unknown)
		if i >= 0 {
			err = fmt.Errorf("node %d: %w; another activation may be under way", m.caller.Members[i].Node, err)
		}
		m.close()
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	return m, nil
}

// listens reports whether a daemon of the node takes orders.
func (m *members) listens(id cluster.NodeID) bool {
	_, has := m.daemons[id]
	return has
}

// close leaves the group.
func (m *members) close() { m.caller.Close() }

// ask gives an order to nodes that listen, and returns an answer for each of them.
func (m *members) ask(
	ctx context.Context, o confchange.Order, nodes []cluster.NodeID,
) map[cluster.NodeID]confchange.Answer {
	order, answers := message{Order: o}, map[cluster.NodeID]confchange.Answer{}
	for _, id := range nodes {
		order.To = append(order.To, m.daemons[id])
	}
	owes := func(x cluster.Member) bool {
		_, answered := answers[x.Node]
		return !answered && slices.Contains(m.caller.Members, x)
	}
	err := m.exchange(ctx, order, func(from cluster.Member, a confchange.Answer) { answers[from.Node] = a },
		func() bool { return !slices.ContainsFunc(order.To, owes) })
	for _, id := range nodes {
		_, answered := answers[id]
		if !answered {
			answers[id] = confchange.Answer{Error: cmp.Or(err, errors.New("its daemon has left the cluster")).Error()}
		}
	}
	return answers
}

// exchange sends an order, and passes its answers to onAnswer until done returns true.
func (m *members) exchange(
	ctx context.Context, order message, onAnswer func(cluster.Member, confchange.Answer), done func() bool,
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
