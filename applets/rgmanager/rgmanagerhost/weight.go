//go:build linux

package rgmanagerhost

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// When a cluster splits, both sides may try to fence each other, and the side that runs more should win. The "weight"
// of a node says how much it runs. This file serves that number on the control socket, where fenced and qdiskd
// poll for it.

// weight answers with the weight of this node's services. It first waits up to q.Wait for that to differ from q.Known.
func (h *daemonHost) weight(ctx context.Context, q api.WeightQuery) (api.Weight, error) {
	if q.Wait == 0 {
		q.Known = -1 // No weight is negative, so the answer comes at once.
	}
	type answer struct {
		weight int
		err    error
	}
	// The daemon's state belongs to its event loop, so both the wait and its cancellation run there. The loop answers
	// at most once, and the buffer keeps it from blocking if this handler has returned by then.
	answers, cancel := make(chan answer, 1), func() {}
	err := h.inLoop(ctx, func() error {
		cancel = h.AwaitWeight(q.Known, func(weight int, err error) { answers <- answer{weight, err} })
		return nil
	})
	if unixhttp.IsStarting(err) { // A daemon that is still starting reports the weight 0.
		return api.Weight{}, nil
	}
	if err != nil {
		return api.Weight{}, err
	}
	timeout, stop := h.d.Env.Clock.After(q.Wait)
	defer stop()
	if q.Wait == 0 {
		timeout = nil // The answer is there already, and an expired timer must not win the select.
	}
	select {
	case a := <-answers:
		return api.Weight{Weight: a.weight}, a.err
	case <-timeout:
		h.d.Loop.Post(cancel)
		return api.Weight{Weight: q.Known}, nil // It has not changed.
	case <-ctx.Done():
		h.d.Loop.Post(cancel)
		return api.Weight{}, ctx.Err()
	}
}
