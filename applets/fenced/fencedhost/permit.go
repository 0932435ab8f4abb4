//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"net/http"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// permit serves a fence agent that this daemon has started, and that asks whether it may still switch its node off.
// in.Ticket identifies the attempt. It waits for the decision: an empty success grants the permit, and 409 refuses it.
func (h *daemonHost) permit(ctx context.Context, in api.PermitRequest) error {
	// AskPermit calls back exactly once, now or later. The buffer keeps that from blocking the daemon's event loop
	// after this request has gone.
	answer := make(chan bool, 1)
	if err := h.inLoop(ctx, func() { h.AskPermit(in, func(granted bool) { answer <- granted }) }); err != nil {
		return err
	}
	select {
	case granted := <-answer:
		if granted {
			return nil
		}
		return unixhttp.Refuse(http.StatusConflict, errors.New("the reason to fence the node no longer holds"))
	case <-ctx.Done():
		return ctx.Err()
	}
}
