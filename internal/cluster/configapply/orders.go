//go:build linux

// This file carries orders and their answers between the members while a new cluster.conf is activated. The node that
// leads the change orders one step at a time. The messages have no secrets, and go through the cluster engine
// (corosync), so they need no key and reach all members or none.

package configapply

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// group is the group of the engine in which members activate a new configuration.
	group = "haobox:change"
	// format is the version of the messages. Others are ignored.
	format = 1
	// callLimit bounds an order that waits for nothing, on a busy machine.
	callLimit = 30 * time.Second
	// answerMargin is how much longer than its step a member may take to answer. Our choice.
	answerMargin = 10 * time.Second
)

// Order is what the leader of a change asks of a member. Without a step, it asks who listens. Check, Try, Keep,
// Expect, TakeOver and End are values of Step.
type Order struct {
	Step confchange.Step `json:"step,omitempty"`
	// Version is the config_version of the new file.
	Version int `json:"version,omitempty"`
	// Limit bounds the step, in nanoseconds.
	Limit time.Duration `json:"limit,omitempty"`
	// Origin says who makes the change.
	Origin confchange.Origin `json:"origin,omitzero"`
	// From is the config_version of the file from which the new one was made, or 0.
	From int `json:"from,omitempty"`
	// Terms are what a member needs to finish the change if the leader fails. It is nil if the change is pending
	// already.
	Terms *confchange.Terms `json:"terms,omitempty"`
	// Unchecked lets an invalid file pass (cman_tool -D).
	Unchecked bool `json:"unchecked,omitempty"`
	// Rollback lets the file replace an edit that is not active. For End, it says that the change was rolled back.
	Rollback bool `json:"rollback,omitempty"`
	// Sum is a keyed checksum that names a file which the member has already. Check, Try and Keep use it.
	Sum []byte `json:"sum,omitempty"`
	// Plan has the Steps and Absent of the leader, for Check.
	Plan *confchange.Plan `json:"plan,omitempty"`
	// Services are those of Expect and TakeOver.
	Services []Expectation `json:"services,omitempty"`
	// Result is what End records. It is "" after a success.
	Result string `json:"result,omitempty"`
}

// Answer is the result of an Order.
type Answer struct {
	// Error is "" if the step is done.
	Error string `json:"error,omitempty"`
	// Code names the kind of Error, if programs act on it.
	Code string `json:"code,omitempty"`
	// Plan is the result of Try and Keep.
	Plan confchange.Plan `json:"plan,omitzero"`
	// Expects is how many services the member will verify, after Check and Keep.
	Expects int `json:"expects,omitempty"`
	// Incomplete says that the member could not find out all running services, so Expects may be too low.
	Incomplete bool `json:"incomplete,omitempty"`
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
	if len(b) > sizelimit.ChangeMessage.Max() || json.Unmarshal(b, &m) != nil {
		return message{}, false
	}
	if m.Format != format || m.Round <= 0 {
		return message{}, false
	}
	return m, true
}

// ServeOrders calls do for each order of another node, one at a time, until stop is called or the engine is gone. stop
// waits for a running call.
func ServeOrders(e cluster.Engine, do func(Order) Answer) (stop func(), err error) {
	return serveGroup(e, group, func(ev cluster.Message) groupJob {
		m, ok := decode(ev.Payload)
		if !ok || m.Answer != nil {
			return nil // It is not an order, so there is nothing to do.
		}
		return func(g cluster.Group) { answerOrder(g, m, do) }
	})
}

// answerOrder carries out an order that is addressed to this daemon, and sends the answer. An order without a step
// only asks who listens, so every daemon gives it an empty answer.
func answerOrder(g cluster.Group, m message, do func(Order) Answer) {
	var a Answer
	if m.Order.Step != "" {
		if !slices.Contains(m.To, g.Self()) {
			return
		}
		a = do(m.Order)
	}
	_ = g.Send(message{Asker: m.Asker, Round: m.Round, Answer: &a}.bytes()) // It fails only if the engine does.
}

// members talks to one daemon on each of the other members.
type members struct {
	caller  *groupCaller
	daemons map[cluster.NodeID]cluster.Member
}

// rounds numbers the orders of this process, so that a late answer is not mistaken for the answer to a newer order.
var rounds atomic.Int64

// callMembers finds out which nodes listen. It fails if one is in the group and does not answer.
func callMembers(ctx context.Context, caller *groupCaller) (*members, error) {
	m := &members{caller: caller, daemons: map[cluster.NodeID]cluster.Member{}}
	// unknown reports whether a daemon in the group is on another node, and that node has not answered yet.
	unknown := func(x cluster.Member) bool { return x.Node != caller.Self().Node && !m.listens(x.Node) }
	err := m.exchange(ctx, message{Order: Order{Limit: callLimit}},
		func(from cluster.Member, _ Answer) {
			if unknown(from) {
				m.daemons[from.Node] = from
			}
		}, func() bool { return !slices.ContainsFunc(m.caller.Members, unknown) })
	if err != nil {
		i := slices.IndexFunc(m.caller.Members, unknown)
		if i >= 0 {
			err = fmt.Errorf("node %d: %w; another activation may be in progress", m.caller.Members[i].Node, err)
		}
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	return m, nil
}

// listens reports whether a daemon of the node takes orders.
func (m *members) listens(id cluster.NodeID) bool {
	_, has := m.daemons[id]
	return has
}

// ask gives an order to nodes that listen, and returns an answer for each of them.
func (m *members) ask(
	ctx context.Context, o Order, nodes []cluster.NodeID,
) map[cluster.NodeID]Answer {
	order, answers := message{Order: o}, map[cluster.NodeID]Answer{}
	if len(nodes) == 0 {
		return answers
	}
	for _, id := range nodes {
		order.To = append(order.To, m.daemons[id])
	}
	// owes reports whether an answer is still to come. A daemon that has left the group will send none.
	owes := func(x cluster.Member) bool {
		_, answered := answers[x.Node]
		return !answered && slices.Contains(m.caller.Members, x)
	}
	err := m.exchange(ctx, order, func(from cluster.Member, a Answer) { answers[from.Node] = a },
		func() bool { return !slices.ContainsFunc(order.To, owes) })
	for _, id := range nodes {
		_, answered := answers[id]
		if !answered {
			answers[id] = Answer{Error: cmp.Or(err, errors.New("its daemon has left the cluster")).Error()}
		}
	}
	return answers
}

// exchange sends an order, and passes its answers to onAnswer until done returns true.
func (m *members) exchange(
	ctx context.Context, order message, onAnswer func(cluster.Member, Answer), done func() bool,
) error {
	// A member gives up on its step after one margin. The second leaves time for its answer to arrive.
	limit := order.Order.Limit + 2*answerMargin
	order.Asker, order.Round = m.caller.Self(), int(rounds.Add(1))
	text := order.bytes()
	if err := sizelimit.ChangeMessage.Check(len(text)); err != nil {
		return fmt.Errorf("the request is %w", err)
	}
	err := m.caller.Exchange(ctx, limit, text, func(ev cluster.Message) (isOrder bool) {
		got, ok := decode(ev.Payload)
		sameRound := ok && got.Asker == order.Asker && got.Round == order.Round
		if !sameRound {
			return false
		}
		if got.Answer != nil {
			onAnswer(ev.From, *got.Answer)
		}
		return got.Answer == nil
	}, done)
	if errors.Is(err, errUnanswered) {
		return fmt.Errorf("no answer within %v", phrase.Duration(limit))
	}
	return err
}
