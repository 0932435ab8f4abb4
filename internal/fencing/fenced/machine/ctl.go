//go:build linux

package machine

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// maxQueue is how many objects may wait for one reader of a stream; a reader
// that is slower is let go, and begins again.
const maxQueue = 4096

// watcher is a reader of /v1/events or /v1/history. Its channel is closed in
// the loop when the reader is too slow.
type watcher struct {
	history bool
	last    []api.FenceOp // what it knows of the history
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
	m.d.HandleFunc("GET /v1/nodes", m.reply(func() any { return m.Core().Nodes() }))
	m.d.HandleFunc("GET /v1/domain", m.reply(func() any { return m.Core().Info() }))
	m.d.HandleFunc("GET /v1/proofs", m.reply(func() any { return m.Core().ProofStatuses(m.Now()) }))
	m.d.HandleFunc("POST /v1/proofs", unixhttp.Take(m.takeProof))
	m.d.HandleFunc("GET /v1/metrics", m.serveMetrics)
	m.d.HandleFunc("GET /v1/events", m.events)
	m.d.HandleFunc("GET /v1/history", m.historyOf)
	m.d.HandleFunc("POST /v1/join", unixhttp.Answer(func(r *http.Request) (any, error) {
		return nil, m.in(r.Context(), func() { m.Step(fencing.Join{}) })
	}))
	m.d.HandleFunc("POST /v1/leave", m.leave)
	m.d.HandleFunc("POST /v1/vote", unixhttp.Take(m.vote))
	m.d.HandleFunc("POST /v1/external", unixhttp.Take(m.external))
	m.d.HandleFunc("POST /v1/disarm", unixhttp.Take(m.disarm))
	m.d.HandleFunc("POST /v1/login", unixhttp.Take(m.wantLogin))
	m.d.HandleFunc("POST /v1/login-ended", unixhttp.Take(m.loginEnded))
	m.d.HandleFunc("POST /v1/ack", unixhttp.Take(m.ack))
}

// in runs f in the loop. After an error, f may or may not run.
func (m *machine) in(ctx context.Context, f func()) error {
	if m.d.Loop.Do(ctx, f) != nil {
		return errors.New("fenced is ending")
	}
	return nil
}

// reply answers with what f returns in the loop.
func (m *machine) reply(f func() any) http.HandlerFunc {
	return unixhttp.Answer(func(r *http.Request) (any, error) {
		var v any
		return &v, m.in(r.Context(), func() { v = f() })
	})
}

// leave does not fail when fenced is ending: this very request may have ended it.
func (m *machine) leave(w http.ResponseWriter, r *http.Request) {
	if m.busy(r.Context()) {
		unixhttp.Fail(w, http.StatusConflict, errors.New("rgmanager runs services on this node"))
		return
	}
	if m.in(r.Context(), func() { m.Step(fencing.Leave{}) }) == nil {
		unixhttp.Reply(w, nil)
	}
}

func (m *machine) external(ctx context.Context, in *api.ExternalFence) (any, error) {
	return nil, m.in(ctx, func() { m.Step(fencing.ExternalFence{Node: in.Node, Ring: in.Ring}) })
}

func (m *machine) disarm(ctx context.Context, in *api.Disarm) (any, error) {
	if err := in.Check(); err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	var refused error
	var saved *write
	err := m.in(ctx, func() {
		refused = m.Core().CheckDisarm()
		if refused != nil {
			return
		}
		ev := fencing.Disarm{By: in.By}
		if in.Seconds > 0 {
			ev.Until = m.Now().Add(time.Duration(in.Seconds) * time.Second)
		}
		saved = m.saving.next
		m.Step(ev)
	})
	if err != nil {
		return nil, err
	}
	unsaved := api.Unsaved(decisionFile, m.awaitSaved(saved, api.SaveLimit))
	return api.Answer{Unsaved: unsaved}, unixhttp.Refuse(http.StatusConflict, refused)
}

func (m *machine) ack(ctx context.Context, in *api.Ack) (any, error) {
	known := false
	if err := m.in(ctx, func() { known = m.Ack(in.Name) }); err != nil || known {
		return nil, err
	}
	return nil, unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not to be fenced", in.Name))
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
	var all []api.FenceOp
	if m.d.Loop.Do(r.Context(), func() { all = m.Core().History() }) == nil {
		unixhttp.Reply(w, append([]api.FenceOp{}, all...))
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
	write := unixhttp.Stream(w)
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
func (m *machine) busy(ctx context.Context) bool {
	weight, err := m.find(ctx, fenced.Weight{})
	if err != nil {
		return daemon.AnyKept(m.d.Env.FS)
	}
	return weight > 0
}
