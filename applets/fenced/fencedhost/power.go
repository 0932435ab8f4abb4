//go:build linux

// This file asks the fence devices whether a missing node has power. The answer only goes into the advice of "haobox
// status", and decides nothing in the daemon.
//
// A request comes from a client. A question is one run of the node's fence agents, which may take much longer than a
// request should wait. So the requests share the questions, and may get the answer to an earlier one.

package fencedhost

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform"
)

// These times are ours.
const (
	// powerPatience is how long requests wait for a question, counted from its start. After that, the question goes on
	// in the background.
	powerPatience = 1500 * time.Millisecond
	// powerLimit bounds a question.
	powerLimit = fencing.TurnLimit
	// powerPause is the least time between an answer and the next question.
	powerPause = 3 * time.Second
	// powerMemory is how long an answer stands in for one that is late. It is also the pause after a failure.
	powerMemory = time.Minute
)

// powerCache shares the questions about power among all requests. At most one runs for each node. Any goroutine may
// use it.
type powerCache struct {
	mu    sync.Mutex
	nodes map[string]powerEntry
}

// powerEntry is what is known of one node. Its zero value means that it was never asked about.
type powerEntry struct {
	// answer is api.PowerUnknown if the last question has failed.
	answer              api.Power
	askedAt, answeredAt time.Time
	// done is closed when the running question ends. It is nil if there is none.
	done chan struct{}
}

// due reports whether a request starts a new question.
func (e powerEntry) due(now time.Time) bool {
	pause := powerPause
	if e.answer == api.PowerUnknown {
		pause = powerMemory
	}
	return e.done == nil && now.Sub(e.answeredAt) >= pause
}

// result returns the last answer, for a request that waits no longer. It returns api.PowerPending instead if a
// question is running, and the answer before it is too old or does not exist. A failure never becomes too old.
func (e powerEntry) result() api.Power {
	// askedAt is later than answeredAt only while a question is running. Without any answer, answeredAt is zero.
	tooOld := e.askedAt.Sub(e.answeredAt) >= powerMemory
	if tooOld && e.answer != api.PowerUnknown {
		return api.PowerPending
	}
	return e.answer
}

// get returns the power of a node within powerPatience.
func (c *powerCache) get(clock platform.Clock, node string, ask func(node string) api.Power) api.Power {
	c.mu.Lock()
	e := c.nodes[node]
	if e.due(clock.Now()) {
		e.askedAt, e.done = clock.Now(), make(chan struct{})
		c.nodes[node] = e
		go func() {
			answer := ask(node)
			c.mu.Lock()
			defer c.mu.Unlock()
			c.nodes[node] = powerEntry{answer: answer, askedAt: e.askedAt, answeredAt: clock.Now()}
			close(e.done)
		}()
	}
	c.mu.Unlock()
	if e.done == nil {
		return e.answer
	}
	late, stop := clock.After(e.askedAt.Add(powerPatience).Sub(clock.Now()))
	defer stop()
	select {
	case <-e.done:
	case <-late:
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nodes[node].result()
}

// servePower answers whether a missing node has power. Every user may ask, so it refuses to run the fence agents for a
// node that is a member of the fence domain.
func (h *daemonHost) servePower(ctx context.Context, name string) (api.Power, error) {
	var nodes []api.FenceNode
	if err := h.inLoop(ctx, func() { nodes = h.Core().Nodes() }); err != nil {
		return "", err
	}
	isMember := func(n api.FenceNode) bool { return n.Name == name && n.State == api.NodeMember }
	if h.d.Conf().Node(name) == nil || slices.ContainsFunc(nodes, isMember) {
		return "", unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not a missing node", name))
	}
	return h.power.get(h.d.Env.Clock, name, h.askPower), nil
}

// askPower runs the fence agents of a node with the action "status".
func (h *daemonHost) askPower(node string) api.Power {
	ctx, cancel := platform.WithLimit(h.ctx, powerLimit)
	defer cancel()
	h.awaitSecrets(ctx) // A node that was down must not send an old password.
	conf := h.d.Conf()
	options := method.Options{Identity: ondemand.LoadIdentities(h.d.Env.FS, conf.Name).Of(node)}
	if local := conf.NodeByID(int(h.engine.Local().ID)); local != nil {
		options.Local = local.Name
	}
	run, actions, err := method.New(h.d.Env.Clock.Now(), method.ModeStatus, conf, node, options)
	if err != nil {
		return api.PowerUnknown
	}
	done := h.routineAgents().AskAll(ctx, run, actions)
	switch {
	case !done.Result.OK:
		return api.PowerUnknown
	case done.Off:
		return api.PowerOff
	}
	return api.PowerOn
}
