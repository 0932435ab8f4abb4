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
func (m *machine) enqueue(w *subscriber, v any) {
	if !m.subscribers[w] {
		return
	}
	select {
	case w.queue <- v:
	default:
		delete(m.subscribers, w)
		close(w.queue)
	}
}

// publish tells the readers of streams what changed.
func (m *machine) publish() {
	nodes := m.Core().Nodes()
	for _, n := range nodes {
		if slices.Contains(m.publishedNodes, n) {
			continue
		}
		for w := range m.subscribers {
			if !w.history {
				m.enqueue(w, n)
			}
		}
	}
	m.publishedNodes = nodes
	for w := range m.subscribers {
		if !w.history {
			continue
		}
		all := m.Core().History()
		for _, op := range all {
			if !slices.Contains(w.knownOps, op) {
				m.enqueue(w, op)
			}
		}
		w.knownOps = all
	}
}

// stream writes the present state and then each change, until the reader goes.
func (m *machine) stream(w http.ResponseWriter, r *http.Request, wa *subscriber) {
	wa.queue = make(chan any, maxQueue)
	err := m.d.Loop.Do(r.Context(), func() {
		m.subscribers[wa] = true
		if wa.history {
			wa.knownOps = m.Core().History()
			for _, op := range wa.knownOps {
				m.enqueue(wa, op)
			}
			return
		}
		for _, n := range m.Core().Nodes() {
			m.enqueue(wa, n)
		}
	})
	if err != nil {
		return
	}
	defer m.d.Loop.Post(func() { delete(m.subscribers, wa) })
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
