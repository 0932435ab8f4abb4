package history

import (
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// era is the time in which a service had one of its names: after one rename, and up to the next. A zero time leaves
// that end open.
type era struct {
	name     string
	from, to time.Time
}

// eras returns the names that a service has had, the present one first. Events stay under the name that they came
// with, because the nodes compare them. Only the decision that records a rename links two names.
func (l *Log) eras(service string) (all []era) {
	for e := (era{name: service}); ; {
		rename := l.lastRename(e)
		if rename == nil {
			return append(all, e)
		}
		e.from = rename.Time
		all = append(all, e)
		e = era{name: rename.Decision.Formerly, to: rename.Time}
	}
}

// lastRename returns the decision that has given a service the name of an era, or nil. It is earlier than the end of
// that era, so eras comes to an end.
func (l *Log) lastRename(in era) *entry {
	for _, e := range slices.Backward(l.subjects[subject{api.EventDecided, in.name}]) {
		isRename := e.Decision != nil && e.Decision.Formerly != ""
		if isRename && (in.to.IsZero() || e.Time.Before(in.to)) {
			return &e
		}
	}
	return nil
}

// covers reports whether an event is about the service of the era.
func (x era) covers(e *api.Event) bool {
	return e.Service == x.name && !e.Time.Before(x.from) && (x.to.IsZero() || !e.Time.After(x.to))
}

// underName gives events the present name of their service.
func underName(events []api.Event, service string) []api.Event {
	for i := range events {
		e := &events[i]
		e.Service = service
		if e.Decision != nil {
			renamed := *e.Decision // The log keeps the original.
			renamed.Service, e.Decision = service, &renamed
		}
	}
	return events
}
