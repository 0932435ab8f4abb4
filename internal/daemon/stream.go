//go:build linux

package daemon

import (
	"sync"

	"github.com/haobox/haobox/internal/api"
)

// Stream passes the events of a daemon to its subscribers: the history, the alerts and the counters of the metrics.
// Each subscriber gets its events in its own loop, in the order of publishing. A loop queues without
// a limit, so a slow subscriber neither delays the publisher nor misses an event.
//
// The zero value is ready for use. A Stream is safe for concurrent use.
type Stream struct {
	mu          sync.Mutex
	subscribers []subscriber
}

type subscriber struct {
	loop   *Loop
	wants  func(api.Event) bool
	handle func([]api.Event)
}

// Subscribe has handle called in loop with the events that are published from now on, and for which wants is true.
// wants runs in the goroutine of the publisher, so it must look at nothing but the event.
func (s *Stream) Subscribe(loop *Loop, wants func(api.Event) bool, handle func([]api.Event)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.subscribers = append(s.subscribers, subscriber{loop, wants, handle})
}

// Publish hands events to the subscribers, and does not wait for them. Nobody may change what an event points to
// afterwards.
func (s *Stream) Publish(events ...api.Event) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subscribers {
		var wanted []api.Event
		for _, e := range events {
			if sub.wants(e) {
				wanted = append(wanted, e)
			}
		}
		if len(wanted) > 0 {
			sub.post(wanted)
		}
	}
}

func (s subscriber) post(events []api.Event) { s.loop.Post(func() { s.handle(events) }) }

// OfKind returns a filter for Subscribe that accepts the events of one kind.
func OfKind(kind api.EventKind) func(api.Event) bool {
	return func(e api.Event) bool { return e.Kind == kind }
}
