//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/fencing/fenced"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// serve answers requests on the control socket.
func (m *machine) serve() {
	m.d.HandleFunc("GET /v1/nodes", m.reply(func() any { return m.Core().Nodes() }))
	m.d.HandleFunc("GET /v1/domain", m.reply(func() any { return m.Core().Info() }))
	m.d.HandleFunc("GET /v1/proofs", m.reply(func() any { return m.Core().ProofStatuses(m.Now()) }))
	m.d.HandleFunc("POST /v1/proofs", unixhttp.Take(m.takeProof))
	m.d.HandleFunc("GET /v1/power", unixhttp.Answer(m.servePower))
	m.d.HandleFunc("GET /v1/metrics", m.serveMetrics)
	m.d.HandleFunc("GET /v1/events", m.streamNodes)
	m.d.HandleFunc("GET /v1/history", m.serveHistory)
	m.d.HandleFunc("POST /v1/join", unixhttp.Answer(func(r *http.Request) (any, error) {
		return nil, m.inLoop(r.Context(), func() { m.Step(fencing.Join{}) })
	}))
	m.d.HandleFunc("POST /v1/leave", m.leave)
	m.d.HandleFunc("POST /v1/vote", unixhttp.Take(m.vote))
	m.d.HandleFunc("POST /v1/external", unixhttp.Take(m.external))
	m.d.HandleFunc("POST /v1/disarm", unixhttp.Take(m.disarm))
	m.d.HandleFunc("POST /v1/login", unixhttp.Take(m.wantLogin))
	m.d.HandleFunc("POST /v1/login-ended", unixhttp.Take(m.loginEnded))
	m.d.HandleFunc("POST /v1/permit", unixhttp.Take(m.permit))
	m.d.HandleFunc("POST /v1/ack", unixhttp.Take(m.ack))
	m.d.HandleFunc("POST /v1/restrict", unixhttp.Take(m.restrict))
	m.d.HandleFunc("POST /v1/requested", api.TakeRequester(unixhttp.Take(m.noteRequest)))
}

// noteRequest publishes who has asked for something. The core does not see it.
func (m *machine) noteRequest(ctx context.Context, in *api.RequestNote) (any, error) {
	if m.d.Conf().Node(in.Node) == nil {
		return nil, unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not in cluster.conf", in.Node))
	}
	return nil, m.inLoop(ctx, func() { m.finder.requested(api.RequesterOf(ctx), *in) })
}

func (m *machine) restrict(ctx context.Context, in *api.FenceRestriction) (any, error) {
	return nil, m.inLoop(ctx, func() { m.Restrict(*in) })
}

// inLoop runs f in the loop. After an error, f may or may not run.
func (m *machine) inLoop(ctx context.Context, f func()) error {
	if m.d.Loop.Do(ctx, f) != nil {
		return errors.New("fenced is shutting down")
	}
	return nil
}

// reply answers with what f returns in the loop.
func (m *machine) reply(f func() any) http.HandlerFunc {
	return unixhttp.Answer(func(r *http.Request) (any, error) {
		var v any
		return &v, m.inLoop(r.Context(), func() { v = f() })
	})
}

// leave does not fail when fenced is ending: this very request may have ended it.
func (m *machine) leave(w http.ResponseWriter, r *http.Request) {
	if m.runsServices(r.Context()) {
		unixhttp.Fail(w, http.StatusConflict, errors.New("rgmanager is running services on this node"))
		return
	}
	if m.inLoop(r.Context(), func() { m.Step(fencing.Leave{}) }) == nil {
		unixhttp.Reply(w, nil)
	}
}

func (m *machine) external(ctx context.Context, in *api.ExternalFence) (any, error) {
	return nil, m.inLoop(ctx, func() { m.Step(fencing.ExternalFence{Node: in.Node, Ring: in.Ring}) })
}

func (m *machine) disarm(ctx context.Context, in *api.Maintenance) (any, error) {
	if err := in.Check(); err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	var refused error
	var saved *fileWrite
	err := m.inLoop(ctx, func() {
		refused = m.Core().CheckMaintenance()
		if refused != nil {
			return
		}
		ev := fencing.SetMaintenance{By: in.By}
		if in.Seconds > 0 {
			ev.Until = m.Now().Add(time.Duration(in.Seconds) * time.Second)
		}
		saved = m.decisionWrites.next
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
	if err := m.inLoop(ctx, func() { known = m.Ack(in.Name) }); err != nil || known {
		return nil, err
	}
	return nil, unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not waiting to be fenced", in.Name))
}

// streamNodes streams the nodes' states: first all, then those that change.
func (m *machine) streamNodes(w http.ResponseWriter, r *http.Request) {
	m.stream(w, r, &subscriber{})
}

// serveHistory answers with the history. With ?follow=1 it goes on to stream new operations.
func (m *machine) serveHistory(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("follow") != "" {
		m.stream(w, r, &subscriber{history: true})
		return
	}
	var all []api.FenceOp
	if m.d.Loop.Do(r.Context(), func() { all = m.Core().History() }) == nil {
		unixhttp.Reply(w, append([]api.FenceOp{}, all...))
	}
}

// runsServices asks rgmanager whether it runs services here: leaving the fence domain
// would let others start them.
func (m *machine) runsServices(ctx context.Context) bool {
	weight, err := m.ask(ctx, fenced.Weight{})
	if err != nil {
		return daemon.AnyServiceSaved(m.d.Env.FS)
	}
	return weight > 0
}
