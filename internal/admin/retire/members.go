//go:build linux

// This file is the side of the node on which the command runs.

package retire

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/channel"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/corosync"
)

// lookPause is the time between two looks at what a step waits for. Our choice.
const lookPause = 200 * time.Millisecond

// Cluster is the cluster of this node, for one command.
type Cluster struct {
	operate.Local
	// Confirm gets the sentences that say what will happen, after all checks. If it fails, nothing is changed.
	Confirm func(plan []string) error
	// Progress gets a line for each step that begins.
	Progress func(line string)
	// MoveLimit bounds the wait for services that move or stop.
	MoveLimit time.Duration
	// Check keeps a stop from doing the work for which it would not ask.
	Check bool
}

// Result is what a command has achieved.
type Result struct {
	// Changed is false if there was nothing to do.
	Changed bool `json:"changed"`
	// Wiped are the nodes that have removed the cluster's files.
	Wiped []string `json:"wiped"`
	// Done says how the trust has ended, for a console.
	Done []string `json:"-"`
	// Notes say what a person should know.
	Notes []string `json:"notes,omitempty"`
	// Left says what is not done, and how to do it. The command has failed unless it is empty.
	Left []string `json:"left,omitempty"`
	// Passwords names those that the old machine has known, without their values.
	Passwords []string `json:"change_passwords,omitempty"`
}

func (c Cluster) daemons() api.Client { return api.NewClient(c.Env.FS) }

func (c Cluster) progressf(format string, args ...any) { c.Progress(fmt.Sprintf(format, args...)) }

// status returns what rgmanager knows.
func (c Cluster) status(ctx context.Context) (*api.Status, error) {
	st, err := c.Status(ctx)
	if err == nil {
		return st, nil
	}
	// At its start, rgmanager waits until the nodes that have never come are fenced.
	domain, _ := c.daemons().FenceDomain(ctx) // Without fenced there are none.
	for _, n := range domain.Nodes {
		if n.Victim {
			return nil, notFenced(n.Name)
		}
	}
	return nil, fmt.Errorf("ask rgmanager: %w; run this on a node on which the cluster runs", err)
}

func notFenced(node string) error {
	return fmt.Errorf(`%s has not been fenced and may still run services: wait for that, `+
		`or switch it off and run "haobox fence confirm %[1]s"`, node)
}

// await waits up to limit until missing returns "".
func (c Cluster) await(ctx context.Context, limit time.Duration, missing func() string) error {
	what := ""
	for range platform.Poll(ctx, c.Env.Clock, lookPause, limit) {
		what = missing()
		if what == "" {
			return nil
		}
	}
	if ctx.Err() != nil {
		return fmt.Errorf("interrupted while %s", what)
	}
	return fmt.Errorf("after %v, %s", limit, what)
}

// memberGroup reaches the members that are to retire. They keep corosync running until it is closed.
type memberGroup struct {
	Cluster
	conf   *config.Config
	engine cluster.Engine
	// topic says whether the orders wipe a node, or only stop it.
	topic string
	// reports is nil until the first order.
	reports *channel.Caller
}

func (c Cluster) call(ctx context.Context, conf *config.Config) (*memberGroup, error) {
	e, err := localnode.OpenEngine(ctx, c.Env, conf, corosync.Config{})
	if err != nil {
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	return &memberGroup{Cluster: c, conf: conf, engine: e, topic: topic}, nil
}

// leaveGroup lets the members that have reported stop their corosync.
func (w *memberGroup) leaveGroup() {
	if w.reports != nil {
		w.reports.Close()
	}
	w.reports = nil
}

// close may be called again.
func (w *memberGroup) close() {
	w.leaveGroup()
	if w.engine != nil {
		w.engine.Close()
	}
	w.engine = nil
}

// othersThan returns all nodes but one.
func (w *memberGroup) othersThan(node string) (others []string) {
	for _, n := range w.conf.Nodes {
		if n.Name != node {
			others = append(others, n.Name)
		}
	}
	return others
}

// send gives an order to nodes, and returns a reply for each.
func (w *memberGroup) send(ctx context.Context, o order, nodes []string) ([]channel.Reply, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	text, _ := json.Marshal(o) // It has only flags and texts.
	return channel.TellSome(ctx, w.Env, w.engine, w.conf, w.topic, text, func(node string) bool {
		return slices.Contains(nodes, node)
	})
}

// retire has nodes stop their daemons and, unless the topic is stopTopic, remove their files. It adds those that did
// to r, and returns why the others did not.
func (w *memberGroup) retire(ctx context.Context, nodes []string, r *Result) (failures []channel.Reply, err error) {
	w.reports, err = channel.JoinGroup(ctx, w.engine, group)
	if err != nil {
		return nil, fmt.Errorf("call the other members: %w", err)
	}
	replies, err := w.send(ctx, order{}, nodes)
	if err != nil {
		return nil, err
	}
	owing := map[cluster.NodeID]*channel.Reply{}
	for i, reply := range replies {
		// A node may stop its fenced before that has answered.
		if reply.Err == nil || errors.Is(reply.Err, channel.ErrNoAnswer) {
			replies[i].Err = fmt.Errorf(`its daemons are not known to have ended; see "journalctl -u %s" there`, unit)
			owing[cluster.NodeID(w.conf.Node(reply.Node).ID)] = &replies[i]
		}
	}
	receive := func(m cluster.Message) (isOwn bool) {
		var got report
		reply := owing[m.From.Node]
		if reply == nil || json.Unmarshal(m.Payload, &got) != nil {
			return m.From == w.reports.Self()
		}
		delete(owing, m.From.Node)
		reply.Err = nil
		if got.Error != "" {
			reply.Err = errors.New(got.Error)
		}
		for _, line := range got.Left {
			r.Notes = append(r.Notes, "on "+reply.Node+": "+line)
		}
		return false
	}
	// A node that fails meanwhile was not in the group, so only the engine tells that it is gone.
	for end := w.Env.Clock.Now().Add(reportLimit); len(owing) > 0 && w.Env.Clock.Now().Before(end); {
		st, err := w.engine.Status(ctx)
		if err == nil {
			err = w.reports.Exchange(ctx, time.Second, []byte("{}"), receive, func() bool { return len(owing) == 0 })
		}
		if ctx.Err() != nil || err != nil && !errors.Is(err, channel.ErrTimeUp) {
			break
		}
		for id := range owing {
			if !slices.Contains(st.Members(), id) {
				delete(owing, id)
			}
		}
	}
	for _, reply := range replies {
		if reply.Err == nil {
			r.Wiped = append(r.Wiped, reply.Node)
		} else {
			failures = append(failures, reply)
		}
	}
	return failures, nil
}
