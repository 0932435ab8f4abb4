//go:build linux

package fencedhost

import (
	"context"
	"errors"
	"net/http"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// permit answers an agent of this daemon as soon as it is decided whether it may send its order.
func (h *daemonHost) permit(ctx context.Context, in *api.PermitRequest) (any, error) {
	answer := make(chan bool, 1)
	if err := h.inLoop(ctx, func() { h.AskPermit(in.Ticket, func(granted bool) { answer <- granted }) }); err != nil {
		return nil, err
	}
	select {
	case granted := <-answer:
		if granted {
			return nil, nil
		}
		return nil, unixhttp.Refuse(http.StatusConflict, errors.New("the reason to fence the node no longer holds"))
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
