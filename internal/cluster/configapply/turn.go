//go:build linux

// This file lets one change of the configuration at a time run in the whole cluster. Two at once would give the same
// version to different files.
//
// The "turn" is a lock with two parts. A channel excludes the other goroutines of this process. Being the only member
// of a corosync group excludes all other processes, and ends by itself if the process or its node dies.

package configapply

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/phrase"
)

// turnGroup is the group of the engine in which a process is alone while it has the turn.
const turnGroup = "haobox:turn"

// waitForTurn is the argument of takeTurn for a caller that waits.
const waitForTurn = true

// errTurnTaken is the answer to somebody who does not wait for the turn.
var errTurnTaken = errors.New("another change is in progress")

// leading holds a value while this process has the turn, or asks for it.
var leading = make(chan struct{}, 1)

// AwaitActivation waits until this process leads no change, or ctx ends. ricci's worker process calls it before
// it exits, so that the other members need not finish the change.
func AwaitActivation(ctx context.Context) error {
	select {
	case leading <- struct{}{}:
		<-leading
		return nil
	case <-ctx.Done():
		return fmt.Errorf("a change is in progress on this node: %w", ctx.Err())
	}
}

// takeTurn keeps all others in the cluster from changing the configuration until release is called or this process
// ends. If somebody else has the turn, it waits, or without wait returns errTurnTaken. On success, op.Node is a copy
// that reuses the connection to the engine.
func (op *operation) takeTurn(ctx context.Context, wait bool) (release func(), err error) {
	select {
	case leading <- struct{}{}:
	default:
		if !wait {
			return nil, errTurnTaken
		}
		op.infof("waiting for %s, which is in progress on this node", op.runningChange())
		limited, cancel := context.WithTimeout(ctx, queueLimit)
		defer cancel()
		select {
		case leading <- struct{}{}:
		case <-limited.Done():
			return nil, fmt.Errorf("wait for the change that is in progress on this node: %w", limited.Err())
		}
	}
	leave, err := op.joinAlone(ctx, wait)
	if err != nil {
		<-leading
		return nil, err
	}
	return func() { leave(); <-leading }, nil
}

// joinAlone makes this process the only member of turnGroup. All members see the joins of a group in the same order,
// so of two that join, at least one finds the other there. That one leaves, and tries again.
func (op *operation) joinAlone(ctx context.Context, wait bool) (leave func(), err error) {
	e, err := localnode.StackOf(op.Env).ConnectAsMember(context.WithoutCancel(ctx))
	if err != nil {
		return nil, err
	}
	mayWaitFor := op.turnPatience(ctx, e, wait)
	for {
		// The turn lasts until release, also if ctx ends while the last steps run.
		caller, err := joinGroup(context.WithoutCancel(ctx), e, turnGroup)
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("check whether another configuration change is in progress: %w", err)
		}
		// When our own message comes back, caller.Members has everybody who was in the group at that point.
		isOwn := func(m cluster.Message) bool { return m.From == caller.Self() }
		needsNoAnswers := func() bool { return true }
		err = caller.Exchange(ctx, callLimit, []byte("turn"), isOwn, needsNoAnswers)
		if err == nil {
			other := slices.IndexFunc(caller.Members, func(m cluster.Member) bool { return m != caller.Self() })
			if other < 0 {
				return op.holdTurn(e, caller), nil
			}
			err = mayWaitFor(caller.Members[other].Node)
		}
		caller.Close()
		if err == nil { // The pause is random, so that two processes that have both left do not meet again.
			err = op.Env.Clock.Sleep(ctx, pollEvery+rand.N(2*pollEvery))
		}
		if err != nil {
			e.Close()
			return nil, fmt.Errorf("wait for other configuration changes: %w", err)
		}
	}
}

// holdTurn stays in turnGroup until leave is called. It replaces op.Node with a copy that asks e, so that other users
// of the original Node do not share that connection. leave closes e, so op must not ask the engine afterwards.
func (op *operation) holdTurn(e cluster.Engine, caller *groupCaller) (leave func()) {
	leaveGroup := caller.Stay()
	connected := *op.Node
	connected.engine, op.Node = e, &connected
	return func() {
		if op.orders != nil { // The change has joined a second group on e, in which it gave orders to the members.
			op.orders.Abandon()
		}
		leaveGroup()
		e.Close()
	}
}

// turnPatience returns the function that decides whether to try again while a process on the node holder has the turn.
// That function fails without wait, or after queueLimit. Otherwise it tells the user what is waited for.
func (op *operation) turnPatience(ctx context.Context, e cluster.Engine, wait bool) func(holder cluster.NodeID) error {
	began, told := op.Env.Clock.Now(), ""
	return func(holder cluster.NodeID) error {
		if !wait {
			return errTurnTaken
		}
		where, which := nodeName(ctx, e, holder), op.runningChange()
		if op.Env.Clock.Now().Sub(began) > queueLimit {
			return fmt.Errorf("%s is still in progress on %s after %v: try again later", which, where,
				phrase.Duration(queueLimit))
		}
		// The change may have no record yet at first, or none any more at last.
		if told == "" || told != which && which != unnamedChange {
			told = which
			op.infof("waiting for %s, which is in progress on %s", which, where)
		}
		return nil
	}
}

// unnamedChange stands for a change that the members have not recorded.
const unnamedChange = "another change"

// runningChange names the change that has the turn by its command and its author. Every member has its record.
func (op *operation) runningChange() string {
	p, found := ReadPending(op.Env)
	if !found {
		return unnamedChange
	}
	which := fmt.Sprint("the change to version ", p.Version)
	if p.Origin.Command != "" {
		which = `"` + p.Origin.Command + `"`
	}
	return strings.TrimSuffix(which+" by "+p.Origin.By, " by ")
}

func nodeName(ctx context.Context, e cluster.Engine, id cluster.NodeID) string {
	s, _ := e.Status(ctx) // The id will do.
	node, known := s.Node(id)
	if !known {
		return fmt.Sprint("node ", id)
	}
	return node.Name
}
