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
func (h *daemonHost) enqueue(w *subscriber, v any) {
	if !h.subscribers[w] {
		return
	}
	select {
	case w.queue <- v:
	default:
		delete(h.subscribers, w)
		close(w.queue)
	}
}

// publish tells the readers of streams what changed.
func (h *daemonHost) publish() {
	nodes := h.Core().Nodes()
	for _, n := range nodes {
		if slices.Contains(h.publishedNodes, n) {
			continue
		}
		for w := range h.subscribers {
			if !w.history {
				h.enqueue(w, n)
			}
		}
	}
	h.publishedNodes = nodes
	for w := range h.subscribers {
		if !w.history {
			continue
		}
		all := h.Core().History()
		for _, op := range all {
			if !slices.Contains(w.knownOps, op) {
				h.enqueue(w, op)
			}
		}
		w.knownOps = all
	}
}

// stream writes the present state and then each change, until the reader goes.
func (h *daemonHost) stream(w http.ResponseWriter, r *http.Request, wa *subscriber) {
	wa.queue = make(chan any, maxQueue)
	err := h.d.Loop.Do(r.Context(), func() {
		h.subscribers[wa] = true
		if wa.history {
			wa.knownOps = h.Core().History()
			for _, op := range wa.knownOps {
				h.enqueue(wa, op)
			}
			return
		}
		for _, n := range h.Core().Nodes() {
			h.enqueue(wa, n)
		}
	})
	if err != nil {
		return
	}
	defer h.d.Loop.Post(func() { delete(h.subscribers, wa) })
	write := unixhttp.Stream(w)
	for {
		select {
		case <-r.Context().Done():
			return
		case v, open := <-wa.queue:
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
