//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// This file has the API on fenced's control socket. The handlers run in their own goroutines. The "core" is fenced's
// state machine, which only the daemon's event loop may read or give an event (Step), so they go through inLoop.

// serve registers the handlers.
func (h *daemonHost) serve() {
	h.d.HandleFunc("GET /v1/nodes", h.reply(func() any { return h.Core().Nodes() }))
	h.d.HandleFunc("GET /v1/domain", h.reply(func() any { return h.Core().Info() }))
	h.d.HandleFunc("GET /v1/proofs", h.reply(func() any { return h.Core().ProofStatuses(h.Now()) }))
	h.d.HandleFunc("POST /v1/proofs", unixhttp.Take(h.takeProof))
	h.d.HandleFunc("GET /v1/power", unixhttp.Answer(h.servePower))
	h.d.HandleFunc("GET /v1/metrics", h.serveMetrics)
	h.d.HandleFunc("GET /v1/events", h.streamNodes)
	h.d.HandleFunc("GET /v1/history", h.serveHistory)
	h.d.HandleFunc("POST /v1/join", unixhttp.Answer(func(r *http.Request) (any, error) {
		return nil, h.inLoop(r.Context(), func() { h.Step(fencing.Join{}) })
	}))
	h.d.HandleFunc("POST /v1/leave", h.leave)
	h.d.HandleFunc("POST /v1/vote", unixhttp.Take(h.vote))
	h.d.HandleFunc("POST /v1/external", unixhttp.Take(h.external))
	h.d.HandleFunc("POST /v1/disarm", unixhttp.Take(h.setMaintenance)) // The path keeps the mode's former name.
	h.d.HandleFunc("POST /v1/login", unixhttp.Take(h.wantLogin))
	h.d.HandleFunc("POST /v1/login-ended", unixhttp.Take(h.loginEnded))
	h.d.HandleFunc("POST /v1/permit", unixhttp.Take(h.permit))
	h.d.HandleFunc("POST /v1/ack", unixhttp.Take(h.ack))
	h.d.HandleFunc("POST /v1/restrict", unixhttp.Take(h.restrict))
	h.d.HandleFunc("POST /v1/requested", api.TakeRequester(unixhttp.Take(h.noteRequest)))
}

// noteRequest publishes who has asked for an action on a node. That is only a record, and the core does not see it.
func (h *daemonHost) noteRequest(ctx context.Context, in *api.RequestNote) (any, error) {
	if h.d.Conf().Node(in.Node) == nil {
		return nil, unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not in cluster.conf", in.Node))
	}
	return nil, h.inLoop(ctx, func() { h.finder.requested(api.RequesterOf(ctx), *in) })
}

// restrict limits this fenced to one fence method for some nodes, as a site drill needs.
func (h *daemonHost) restrict(ctx context.Context, in *api.FenceRestriction) (any, error) {
	return nil, h.inLoop(ctx, func() { h.Restrict(*in) })
}

// inLoop runs f in the loop. After an error, f may or may not run.
func (h *daemonHost) inLoop(ctx context.Context, f func()) error {
	if h.d.Loop.Do(ctx, f) != nil {
		return errors.New("fenced is shutting down")
	}
	return nil
}

// reply answers with what f returns in the loop.
func (h *daemonHost) reply(f func() any) http.HandlerFunc {
	return unixhttp.Answer(func(r *http.Request) (any, error) {
		// After an error, f may still run and write v. Returning its address does not read it, and Answer reads it
		// only without an error.
		var v any
		return &v, h.inLoop(r.Context(), func() { v = f() })
	})
}

// leave takes this node out of the fence domain, unless it is running services. If fenced is ending, the answer is an
// empty success, because this very request may have ended it.
func (h *daemonHost) leave(w http.ResponseWriter, r *http.Request) {
	if h.runsServices(r.Context()) {
		unixhttp.Fail(w, http.StatusConflict, errors.New("rgmanager is running services on this node"))
		return
	}
	if h.inLoop(r.Context(), func() { h.Step(fencing.Leave{}) }) == nil {
		unixhttp.Reply(w, nil)
	}
}

// external tells the core that a node was fenced by somebody other than fenced.
func (h *daemonHost) external(ctx context.Context, in *api.ExternalFence) (any, error) {
	return nil, h.inLoop(ctx, func() { h.Step(fencing.ExternalFence{Node: in.Node, Ring: in.Ring}) })
}

// setMaintenance turns maintenance mode on or off, and answers when this node has saved that.
func (h *daemonHost) setMaintenance(ctx context.Context, in *api.Maintenance) (any, error) {
	if err := in.Check(); err != nil {
		return nil, unixhttp.Refuse(http.StatusBadRequest, err)
	}
	var refused error
	var saved *fileWrite
	err := h.inLoop(ctx, func() {
		refused = h.Core().CheckMaintenance()
		if refused != nil {
			return
		}
		ev := fencing.SetMaintenance{By: in.By}
		if in.Seconds > 0 {
			ev.Until = h.Now().Add(time.Duration(in.Seconds) * time.Second)
		}
		// The decision goes through the group, and is saved when it comes back. That is the next write of the file.
		saved = h.decisionWrites.next
		h.Step(ev)
	})
	if err != nil {
		return nil, err
	}
	// After a refusal, saved is nil, and nothing is awaited. Without one, Refuse returns nil.
	unsaved := api.Unsaved(decisionFile, h.awaitSaved(saved, api.SaveLimit))
	return api.Answer{Unsaved: unsaved}, unixhttp.Refuse(http.StatusConflict, refused)
}

// ack takes an administrator's confirmation that a node which is waiting to be fenced is off.
func (h *daemonHost) ack(ctx context.Context, in *api.Ack) (any, error) {
	known := false
	if err := h.inLoop(ctx, func() { known = h.Ack(in.Name) }); err != nil || known {
		return nil, err
	}
	return nil, unixhttp.Refuse(http.StatusNotFound, fmt.Errorf("%.64q is not waiting to be fenced", in.Name))
}

// streamNodes streams the nodes' states: first all, then those that change.
func (h *daemonHost) streamNodes(w http.ResponseWriter, r *http.Request) {
	h.stream(w, r, &subscriber{})
}

// serveHistory answers with the history. With ?follow=1 it goes on to stream new operations.
func (h *daemonHost) serveHistory(w http.ResponseWriter, r *http.Request) {
	if r.URL.Query().Get("follow") != "" {
		h.stream(w, r, &subscriber{history: true})
		return
	}
	var all []api.FenceOp
	// Do fails only if the client is gone or fenced is ending. The answer then has no body.
	if h.d.Loop.Do(r.Context(), func() { all = h.Core().History() }) == nil {
		unixhttp.Reply(w, append([]api.FenceOp{}, all...)) // An empty history must be [] in JSON, not null.
	}
}

// runsServices asks rgmanager whether it runs services here: leaving the fence domain would let others start them. If
// rgmanager does not answer, the list of services that it has saved decides.
func (h *daemonHost) runsServices(ctx context.Context) bool {
	weight, err := h.ask(ctx, fenced.Weight{})
	if err != nil {
		return daemon.AnyServiceSaved(h.d.Env.FS)
	}
	return weight > 0 || daemon.AnyServiceSaved(h.d.Env.FS) // The weight is 0 while rgmanager is starting.
}
