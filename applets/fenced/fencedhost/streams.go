//go:build linux

package fencedhost

import (
	"context"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// maxQueue is how many objects may wait for one reader of a stream; a reader
// that is slower is disconnected, and begins again.
const maxQueue = 4096

// subscriber is a client of the control socket that reads a stream of changes.
type subscriber struct {
	// history chooses the stream of fencing operations (api.FenceOp) instead of that of the nodes (api.FenceNode).
	history bool
	// knownOps are the operations that a reader of the history has got already. Only the daemon's loop uses it.
	knownOps []api.FenceOp
	// queue leads from the loop to the goroutine of the request. The loop closes it when the reader is too slow.
	queue chan any
}

// enqueue queues an object without waiting, or drops the subscriber if its queue is full. It runs in the loop.
func (h *daemonHost) enqueue(sub *subscriber, v any) {
	if !h.subscribers[sub] { // An earlier call may have dropped it, and closed its queue.
		return
	}
	select {
	case sub.queue <- v:
	default:
		delete(h.subscribers, sub)
		close(sub.queue)
	}
}

// publish sends the subscribers each node or operation that is new, or differs from the last call. It runs in the
// loop.
func (h *daemonHost) publish() {
	nodes := h.Core().Nodes()
	for _, n := range nodes {
		if slices.Contains(h.publishedNodes, n) {
			continue
		}
		for sub := range h.subscribers {
			if !sub.history {
				h.enqueue(sub, n)
			}
		}
	}
	h.publishedNodes = nodes
	for sub := range h.subscribers {
		if !sub.history {
			continue
		}
		all := h.Core().History()
		for _, op := range all {
			if !slices.Contains(sub.knownOps, op) {
				h.enqueue(sub, op)
			}
		}
		sub.knownOps = all
	}
}

// stream writes the present state and then each change, until the reader goes. It runs in the goroutine of the
// request. It subscribes and queues the present state in one turn of the loop, so that no change is missed.
func stream[T any](ctx context.Context, h *daemonHost, sub *subscriber, begin func() func(T) error) {
	sub.queue = make(chan any, maxQueue)
	// This is needed after an error of Do too, because the loop then still subscribes, only later.
	defer h.d.Loop.Post(func() { delete(h.subscribers, sub) })
	err := h.d.Loop.Do(ctx, func() {
		h.subscribers[sub] = true
		if sub.history {
			sub.knownOps = h.Core().History()
			for _, op := range sub.knownOps {
				h.enqueue(sub, op)
			}
			return
		}
		for _, n := range h.Core().Nodes() {
			h.enqueue(sub, n)
		}
	})
	if err != nil {
		return
	}
	write := begin()
	for {
		select {
		case <-ctx.Done():
			return
		case v, open := <-sub.queue:
			if !open {
				return
			}
			err = write(v.(T))
			if err != nil {
				return
			}
		}
	}
}
