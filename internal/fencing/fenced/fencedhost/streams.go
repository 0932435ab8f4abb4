//go:build linux

package fencedhost

import (
	"net/http"
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// maxQueue is how many objects may wait for one reader of a stream; a reader
// that is slower is disconnected, and begins again.
const maxQueue = 4096

// subscriber is a reader of the stream of nodes, or of the history. The loop closes its
// queue when the reader is too slow.
type subscriber struct {
	history  bool
	knownOps []api.FenceOp // The reader has these operations already.
	queue    chan any
}

// enqueue queues an object, in the loop.
func (h *daemonHost) enqueue(sub *subscriber, v any) {
	if !h.subscribers[sub] {
		return
	}
	select {
	case sub.queue <- v:
	default:
		delete(h.subscribers, sub)
		close(sub.queue)
	}
}

// publish tells the readers of streams what changed.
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

// stream writes the present state and then each change, until the reader goes.
func (h *daemonHost) stream(w http.ResponseWriter, r *http.Request, sub *subscriber) {
	sub.queue = make(chan any, maxQueue)
	err := h.d.Loop.Do(r.Context(), func() {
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
	defer h.d.Loop.Post(func() { delete(h.subscribers, sub) })
	write := unixhttp.Stream(w)
	for {
		select {
		case <-r.Context().Done():
			return
		case v, open := <-sub.queue:
			if !open {
				return
			}
			err = write(v)
			if err != nil {
				return
			}
		}
	}
}
