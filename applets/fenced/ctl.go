//go:build linux

package fenced

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/internal/daemon"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/rgmctl"
)

// maxQueue is how many objects may wait for one reader of a stream; a reader
// that is slower is let go, and begins again.
const maxQueue = 4096

// watcher is a reader of /v1/events or /v1/history. Its channel is closed in
// the loop when the reader is too slow.
type watcher struct {
	history bool
	last    []fencing.Op // what it knows of the history
	c       chan any
}

// tell queues an object, in the loop.
func (m *machine) tell(w *watcher, v any) {
	if !m.watchers[w] {
		return
	}
	select {
	case w.c <- v:
	default:
		delete(m.watchers, w)
		close(w.c)
	}
}

// publish tells the readers of streams what changed.
func (m *machine) publish() {
	nodes := m.Core().Nodes()
	for _, n := range nodes {
		if slices.Contains(m.nodes, n) {
			continue
		}
		for w := range m.watchers {
			if !w.history {
				m.tell(w, n)
			}
		}
	}
	m.nodes = nodes
	for w := range m.watchers {
		if !w.history {
			continue
		}
		all := m.Core().History()
		for _, op := range all {
			if !slices.Contains(w.last, op) {
				m.tell(w, op)
			}
		}
		w.last = all
	}
}

// serve answers requests on the control socket.
func (m *machine) serve() {
	reply := func(pattern string, f func() any) {
		m.d.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			var v any
			if err := m.d.Loop.Do(r.Context(), func() { v = f() }); err != nil {
				ctl.Fail(w, http.StatusServiceUnavailable, errors.New("fenced is ending"))
				return
			}
			ctl.Reply(w, v)
		})
	}
	reply("GET /v1/nodes", func() any { return m.Core().Nodes() })
	reply("GET /v1/domain", func() any { return m.Core().Info() })
	reply("POST /v1/join", func() any {
		m.Step(fencing.Join{})
		return nil
	})
	m.d.HandleFunc("GET /v1/metrics", m.serveMetrics)
	m.d.HandleFunc("POST /v1/vote", m.vote)
	m.d.HandleFunc("GET /v1/events", m.events)
	m.d.HandleFunc("GET /v1/history", m.historyOf)
	m.d.HandleFunc("POST /v1/leave", func(w http.ResponseWriter, r *http.Request) {
		if busy(r.Context(), m.d) {
			ctl.Fail(w, http.StatusConflict, errors.New("rgmanager runs services on this node"))
			return
		}
		if m.d.Loop.Do(r.Context(), func() { m.Step(fencing.Leave{}) }) == nil {
			ctl.Reply(w, nil)
		}
	})
	m.d.HandleFunc("POST /v1/external", func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			Node cluster.NodeID `json:"node"`
			Ring uint64         `json:"ring"`
		}
		if err := ctl.Read(r, &in); err != nil {
			ctl.Fail(w, http.StatusBadRequest, err)
			return
		}
		if m.d.Loop.Do(r.Context(), func() { m.Step(fencing.External{Node: in.Node, Ring: in.Ring}) }) == nil {
			ctl.Reply(w, nil)
		}
	})
	m.d.HandleFunc("POST /v1/disarm", func(w http.ResponseWriter, r *http.Request) {
		var in rgmctl.Disarm
		err := ctl.Read(r, &in)
		if err == nil {
			err = in.Check()
		}
		if err != nil {
			ctl.Fail(w, http.StatusBadRequest, err)
			return
		}
		if m.d.Loop.Do(r.Context(), func() {
			if err = m.Core().MayDisarm(); err != nil {
				return
			}
			ev := fencing.Disarm{By: in.By}
			if in.Seconds > 0 {
				ev.Until = m.d.Env.Clock.Now().Add(time.Duration(in.Seconds) * time.Second)
			}
			m.Step(ev)
		}) != nil {
			return
		}
		if err != nil {
			ctl.Fail(w, http.StatusConflict, err)
			return
		}
		ctl.Reply(w, nil)
	})
	m.d.HandleFunc("POST /v1/ack", func(w http.ResponseWriter, r *http.Request) {
		var in struct {
			Name string `json:"name"`
		}
		if err := ctl.Read(r, &in); err != nil {
			ctl.Fail(w, http.StatusBadRequest, err)
			return
		}
		known := false
		if m.d.Loop.Do(r.Context(), func() { known = m.Ack(in.Name) }) != nil {
			return
		}
		if !known {
			ctl.Fail(w, http.StatusNotFound, fmt.Errorf("%.64q is not to be fenced", in.Name))
			return
		}
		ctl.Reply(w, nil)
	})
}

// events is the stream of the nodes' states: first all, then those that change.
func (m *machine) events(w http.ResponseWriter, r *http.Request) {
	m.stream(w, r, &watcher{})
}

// historyOf is the history; with ?follow=1 a stream that goes on with new
// operations.
func (m *machine) historyOf(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("follow") != "" {
		m.stream(w, r, &watcher{history: true})
		return
	}
	var all []fencing.Op
	if m.d.Loop.Do(r.Context(), func() { all = m.Core().History() }) == nil {
		ctl.Reply(w, append([]fencing.Op{}, all...))
	}
}

// stream writes the present state and then each change, until the reader goes.
func (m *machine) stream(w http.ResponseWriter, r *http.Request, wa *watcher) {
	wa.c = make(chan any, maxQueue)
	if m.d.Loop.Do(r.Context(), func() {
		m.watchers[wa] = true
		if wa.history {
			wa.last = m.Core().History()
			for _, op := range wa.last {
				m.tell(wa, op)
			}
			return
		}
		for _, n := range m.Core().Nodes() {
			m.tell(wa, n)
		}
	}) != nil {
		return
	}
	defer m.d.Loop.Post(func() { delete(m.watchers, wa) })
	write := ctl.Stream(w)
	for {
		select {
		case <-r.Context().Done():
			return
		case v, open := <-wa.c:
			if !open || write(v) != nil {
				return
			}
		}
	}
}

// busy asks rgmanager whether it runs services here: leaving the fence domain
// would let others start them.
func busy(ctx context.Context, d *daemon.Daemon) bool {
	c := daemon.Client(d.Env, "rgmanager")
	c.Limit = fenced.AskLimit
	var weight struct {
		Weight uint32 `json:"weight"`
	}
	return c.Do(ctx, "GET", "/v1/weight", nil, &weight) == nil && weight.Weight > 0
}
