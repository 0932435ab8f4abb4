//go:build linux

// Package confload tells the members of the cluster to load a new cluster.conf,
// as cman's daemons told each other its version: the daemons of haobox listen
// on every node, and "cman_tool version -r" on one of them speaks. Files are not
// sent: that is what ccs_sync is for.
package confload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// Group is the group in which members announce a new configuration.
const Group = "haobox:conf"

// LocalVariable makes "cman_tool version -r" prepare its own node only.
const LocalVariable = "HAOBOX_LOAD_LOCAL"

// Limit bounds what a member does with an order, and Spread's wait for its
// answer: reading and writing two small files, on a busy machine.
const Limit = 30 * time.Second

// format is the version of the messages. Others are ignored: a member that does
// not answer shows up as one that does not listen.
const format = 1

// message is an order or an answer.
type message struct {
	Format int `json:"format"`
	// Version of cluster.conf to load; answers repeat it.
	Version int `json:"version"`
	// Answer is set in answers, Error if the member could not do it.
	Answer bool   `json:"answer,omitempty"`
	Error  string `json:"error,omitempty"`
}

func (m message) bytes() []byte {
	m.Format = format
	b, _ := json.Marshal(m) // cannot fail: numbers and a string
	return b
}

// decode returns false for what is not of this format.
func decode(b []byte) (m message, ok bool) {
	const most = 64 << 10 // an error text is short
	if len(b) > most || json.Unmarshal(b, &m) != nil || m.Format != format || m.Version <= 0 {
		return message{}, false
	}
	return m, true
}

// Listen has load called for each order of another node, one at a time, until
// stop is called or the engine is gone. stop waits for a running load.
func Listen(e cluster.Engine, load func(version int) error) (stop func(), err error) {
	return serve(e, Group, func(ev cluster.Message) job {
		m, ok := decode(ev.Payload)
		if !ok || m.Answer {
			return nil
		}
		return func(g cluster.Group) {
			answer := message{Version: m.Version, Answer: true}
			if err := load(m.Version); err != nil {
				answer.Error = err.Error()
			}
			_ = g.Send(answer.bytes()) // fails with the engine only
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

// Command is a load that has the cman_tool of this program prepare the node:
// corosync.conf and the running configuration.
func Command(ctx context.Context, env platform.Env) func(int) error {
	return func(int) error {
		return cmanTool(ctx, env, append(env.Environ(), LocalVariable+"=1"), "version", "-r", "-S")
	}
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
		lines := strings.Split(strings.TrimSpace(out.String()), "\n")
		return errors.New(lines[len(lines)-1])
	}
	return nil
}

// Spread orders the other members to load a version and waits for all that
// listen, at most Limit. The answers are by node: nil for done. Nodes that are
// missing do not listen.
func Spread(ctx context.Context, e cluster.Engine, version int) (map[cluster.NodeID]error, error) {
	ctx, cancel := context.WithTimeout(ctx, Limit)
	defer cancel()
	g, events, err := join(ctx, e, Group)
	if err != nil {
		return nil, fmt.Errorf("tell the other members: %w", err)
	}
	defer g.Leave()
	if err := g.Send(message{Version: version}.bytes()); err != nil {
		return nil, fmt.Errorf("tell the other members: %w", err)
	}
	answers, waiting, asked := map[cluster.NodeID]error{}, map[cluster.Member]bool{}, false
	for !asked || len(waiting) > 0 {
		select {
		case <-ctx.Done():
			for m := range waiting {
				answers[m.Node] = fmt.Errorf("no answer within %v", Limit)
			}
			return answers, nil
		case ev := <-events:
			switch ev := ev.(type) {
			case cluster.Lost:
				return nil, ev.Err
			case cluster.View:
				updateWaiting(waiting, ev, g.Self().Node, asked)
			case cluster.Message:
				m, ok := decode(ev.Payload)
				switch {
				case !ok, m.Version != version:
				case ev.From == g.Self():
					asked = true // all that are members at this point have it
				case m.Answer && waiting[ev.From]:
					delete(waiting, ev.From)
					recordAnswer(answers, ev.From.Node, m)
				}
			}
		}
	}
	return answers, nil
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

// updateWaiting tracks who must answer: the other nodes' members at the time of
// the request, minus those that leave.
func updateWaiting(waiting map[cluster.Member]bool, ev cluster.View, self cluster.NodeID, asked bool) {
	if !asked {
		clear(waiting)
		for _, m := range ev.Members {
			if m.Node != self {
				waiting[m] = true
			}
		}
	}
	for _, c := range ev.Left {
		delete(waiting, c.Member)
	}
}

// recordAnswer keeps a node's best answer: one daemon that succeeds is enough.
func recordAnswer(answers map[cluster.NodeID]error, node cluster.NodeID, m message) {
	if old, has := answers[node]; !has || old != nil {
		answers[node] = nil
		if m.Error != "" {
			answers[node] = errors.New(m.Error)
		}
	}
}
