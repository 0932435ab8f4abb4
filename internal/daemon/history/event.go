// Package history is what has happened in a cluster, for people: one kind of typed
// events, kept on every node's disk. Nothing decides by it, and it raises no alert:
// the daemons only write to it. See docs/adr/0066.
//
//	event.go     the events, and how they are made of what the daemons know
//	log.go       keeps them within bounds, and says what to write
//	file.go      their form on disk and in messages
//	exchange.go  tells a node what it has missed
//	source.go    asks a daemon, or reads its file
//	story.go     "haobox why NODE"
package history

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/services/executor"
	"github.com/haobox/haobox/internal/services/state"
)

// compare orders events by time. The decisions of one second have serial numbers.
func compare(a, b api.Event) int {
	if c := a.Time.Compare(b.Time); c != 0 {
		return c
	}
	return cmp.Or(cmp.Compare(serial(&a), serial(&b)), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node),
		cmp.Compare(a.Service, b.Service), cmp.Compare(a.ID, b.ID))
}

func serial(e *api.Event) uint64 {
	if e.Decision == nil {
		return 0
	}
	return e.Decision.Serial
}

// worth says which of two records of one event is kept: the one with more attempts, the
// one with milliseconds, or that of the first witness.
func worth(e *api.Event) int64 {
	switch {
	case e.Op != nil:
		return int64(e.Op.Attempts)
	case e.Decision != nil:
		return int64(min(e.Decision.Time.Nanosecond(), 1))
	case e.Kind == api.EventMoved:
		return 0
	}
	return -e.Time.UnixNano()
}

// nodeName is the name of a node, also of one that has left the configuration.
func nodeName(conf *config.Config, id cluster.NodeID) string {
	if n := conf.NodeByID(int(id)); n != nil {
		return n.Name
	}
	return fmt.Sprint("node ", id)
}

// OfWitness returns the event for what fenced has seen now. silence is how long the cluster
// engine takes to miss a node, or 0 if that is not known.
func OfWitness(w fencing.Witnessed, now time.Time, silence time.Duration) api.Event {
	e := api.Event{
		Time: now.UTC(), Kind: api.EventKind(w.What), ID: w.ID, Node: w.Name, By: w.By, Detail: w.Detail, Instance: w.Instance,
	}
	if e.Kind == api.EventLost && silence > 0 {
		e.Heard = e.Time.Add(-silence)
	}
	return e
}

// OfOp returns the event for an operation of the fence domain.
func OfOp(op api.FenceOp, conf *config.Config) api.Event {
	e := api.Event{
		Time: op.Start.UTC(), Kind: api.EventFenceFailed, ID: fmt.Sprint(op.Start.UnixNano(), "/", op.Master),
		Node: op.Name, Op: &op,
	}
	if op.OK {
		e.Kind = api.EventFenced
	}
	if op.Master != 0 {
		e.By = nodeName(conf, op.Master)
	}
	n := conf.NodeByID(int(op.Node))
	if n == nil || op.Method < 0 || op.Method >= len(n.Methods) || op.Device < 0 ||
		op.Device >= len(n.Methods[op.Method].Devices) {
		return e
	}
	m := n.Methods[op.Method]
	if d := conf.FenceDevice(m.Devices[op.Device].Name); d != nil && path.Base(d.Agent) == path.Base(op.Agent) {
		e.Method, e.Device = m.Name, d.Name
	}
	return e
}

// OfDecision returns the event for a decision that was made at a time in Unix seconds.
func OfDecision(d api.Decision, at int64) api.Event {
	return api.Event{Time: time.Unix(at, 0).UTC(), Kind: api.EventDecided, ID: fmt.Sprint(at, "/", d.Serial, "/", d.To),
		Service: d.Service, Decision: &d}
}

// Ops returns the operations of the fence domain among events.
func Ops(events []api.Event) []api.FenceOp {
	ops := []api.FenceOp{}
	for _, e := range events {
		if e.Op != nil {
			ops = append(ops, *e.Op)
		}
	}
	return ops
}

// Decisions returns the decisions of kept and of live, each once. live are those that
// rgmanager still has; they stay in their order, whatever the clocks said.
func Decisions(kept, live []api.Event) []api.Decision {
	known := make(map[string]bool, len(live))
	for _, e := range live {
		known[e.ID] = true
	}
	out := []api.Decision{}
	for _, e := range kept {
		if e.Decision == nil || known[e.ID] {
			continue
		}
		for ; len(live) > 0 && live[0].Time.Before(e.Time); live = live[1:] {
			out = append(out, *live[0].Decision)
		}
		out = append(out, *e.Decision)
	}
	for _, e := range live {
		out = append(out, *e.Decision)
	}
	return out
}

// Moves finds the events of the kind Moved. The zero value is ready for use.
type Moves struct {
	from map[string]cluster.NodeID // the services that have lost their node
	done []move
}

type move struct {
	state.Service
	from cluster.NodeID
}

// Step takes a change of a service. away reports whether a node has failed or is leaving.
func (m *Moves) Step(c executor.Changed, away func(cluster.NodeID) bool) {
	name := c.New.Name
	if c.Old.State == c.New.State && c.Old.Owner == c.New.Owner {
		return
	}
	// Only an heir starts a service that was not stopped. Its claim may come before the owner is missed.
	inherited := c.Old.State == api.ServiceStarted && c.New.State == api.ServiceStarting && c.Old.Owner != c.New.Owner
	if m.from[name] == 0 && c.Old.Owner != 0 && (inherited || away(c.Old.Owner)) {
		if m.from == nil {
			m.from = map[string]cluster.NodeID{}
		}
		m.from[name] = c.Old.Owner
	}
	if from := m.from[name]; from != 0 && c.New.State == api.ServiceStarted {
		m.done = append(m.done, move{c.New, from})
	}
	if c.New.State == api.ServiceStarted || c.New.State == api.ServiceDisabled {
		delete(m.from, name)
	}
}

// Done reports whether Take has anything.
func (m *Moves) Done() bool { return len(m.done) > 0 }

// Take returns the moves that have ended since the last call. decided are the events of the
// decisions since then, which may say how a service was started.
func (m *Moves) Take(now time.Time, decided []api.Event, conf *config.Config) (events []api.Event) {
	for _, x := range m.done {
		e := api.Event{Time: time.Unix(x.Transition, 0).UTC(), Kind: api.EventMoved, ID: fmt.Sprint(x.Transition, "/", x.Owner),
			Node: nodeName(conf, x.from), Service: x.Name, To: nodeName(conf, x.Owner)}
		if now.Sub(e.Time).Abs() < 2*time.Second { // Transition was cut to a second
			e.Time = now.UTC()
		}
		started := func(d api.Event) bool { return d.Service == x.Name && d.Decision.To == api.ServiceStarted.String() }
		if i := slices.IndexFunc(decided, started); i >= 0 {
			e.Detail = decided[i].Decision.Why
		}
		events = append(events, e)
	}
	m.done = nil
	return events
}
