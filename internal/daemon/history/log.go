package history

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
)

// These bounds of a log are our choice.
const (
	// maxSize bounds the size of all encoded events, in bytes. They must fit into one answer of a control socket.
	maxSize = 3 << 20
	// MaxFile bounds the size of the file, in bytes. Events are appended up to that size, and then the file is
	// replaced.
	MaxFile = 2 * maxSize
	// perSubject is how many events of one kind are kept of one node or service.
	perSubject = 200
	// outputsPerService replaces it for the output of applications, which is large and may be confidential.
	outputsPerService = 10
	// skew is how far the times may differ at which two nodes have recorded the same event.
	skew = time.Minute
)

// Log holds events within bounds. Each subject has its own share, so one that has many
// events loses only its own. The zero value is an empty log without a file.
type Log struct {
	// subjects holds the events of each subject, oldest first.
	subjects map[subject][]entry
	// size is the length of all their lines, in bytes.
	size int
	// unsaved holds the lines to append to the file.
	unsaved []byte
	// stored is the length of the file in bytes. 0 means that the next write must replace the whole file: it is new,
	// damaged or full, or a write has failed. unsaved is then empty.
	stored int
	// dirty is true if the file lacks something.
	dirty bool
}

// subject is a kind of events of one service, or else of one node.
type subject struct {
	kind api.EventKind
	name string
}

type entry struct {
	api.Event
	// size is the length of its line in the file, in bytes.
	size int
	// sum is a hash by which nodes compare their logs. It differs between events, and between two records of the same
	// event that differ in precedence.
	sum uint64
}

// Add keeps the events that the log lacks, or of which it has a record with a lower precedence (see insert).
func (l *Log) Add(events ...api.Event) {
	for _, e := range events {
		line := encode(e)
		if line == nil {
			continue
		}
		changed := l.insert(e, len(line))
		if !changed {
			continue
		}
		l.dirty = true
		l.unsaved = append(l.unsaved, line...)
		if l.stored == 0 || l.stored+len(l.unsaved) > MaxFile {
			l.stored, l.unsaved = 0, nil // The next write replaces the file, with all events that are kept.
		}
	}
	l.trim()
}

// Load takes the content of the log's file, and returns how many of its lines are damaged.
func (l *Log) Load(text []byte) (damaged int) {
	damaged = decode(text, func(e api.Event, size int) { l.insert(e, size) })
	appendable := damaged == 0 && len(text) < MaxFile
	// Events that were added before Load are not in unsaved, so the file must be replaced to get them.
	if appendable && !l.dirty {
		l.stored = len(text)
	}
	l.trim()
	return damaged
}

// Unsaved returns what to write to the file, nil for nothing, and marks that as written. So the caller must write it,
// or call WriteFailed. whole says that text replaces the file; otherwise it is appended.
func (l *Log) Unsaved() (text []byte, whole bool) {
	if !l.dirty {
		return nil, false
	}
	text, whole = l.unsaved, l.stored == 0
	if whole {
		text = encode(l.Events(api.EventQuery{})...)
	}
	l.unsaved, l.stored, l.dirty = nil, l.stored+len(text), false
	return text, whole
}

// WriteFailed says that the file is in an unknown state.
func (l *Log) WriteFailed() { l.unsaved, l.stored, l.dirty = nil, 0, true }

// insert adds an event whose line has size bytes, and reports whether the log has changed. Several nodes may record
// the same event, and the record with the higher precedence stays, such as the one that counts more attempts of a
// fencing. A subject that is full loses its oldest event, which may be the new one.
func (l *Log) insert(e api.Event, size int) bool {
	s := subject{e.Kind, cmp.Or(e.Service, e.Node)}
	list := l.subjects[s]
	sameEvent := func(o entry) bool { return o.ID == e.ID && o.Time.Sub(e.Time).Abs() < skew }
	if i := slices.IndexFunc(list, sameEvent); i >= 0 {
		if precedence(&e) <= precedence(&list[i].Event) {
			return false
		}
		l.size -= list[i].size
		list = slices.Delete(list, i, i+1)
	}
	at, _ := slices.BinarySearchFunc(list, e, func(o entry, e api.Event) int { return compare(o.Event, e) })
	enoughOutputs := e.Kind == api.EventOutput && len(list) == outputsPerService
	if len(list) == perSubject || enoughOutputs {
		if at == 0 {
			return false
		}
		l.size -= list[0].size
		list, at = slices.Delete(list, 0, 1), at-1
	}
	h := fnv.New64a()
	fmt.Fprintln(h, s.kind, s.name, e.ID, precedence(&e))
	if l.subjects == nil {
		l.subjects = map[subject][]entry{}
	}
	l.subjects[s] = slices.Insert(list, at, entry{e, size, h.Sum64()})
	l.size += size
	return true
}

// trim drops the oldest events of the largest subjects if the log is too large. It shrinks the log to nine tenths of
// the limit, so that it seldom has to run.
func (l *Log) trim() {
	if l.size <= maxSize {
		return
	}
	type candidate struct {
		subject
		*entry
		newer int // It is the size of the newer events of the same subject, in bytes.
	}
	var all []candidate
	for s, list := range l.subjects {
		newer := 0
		for i := len(list) - 1; i >= 0; i-- {
			all = append(all, candidate{s, &list[i], newer})
			newer += list[i].size
		}
	}
	// The events with the most newer bytes come first. Within a subject, that is from the oldest to the newest, so it
	// is enough to count how many each subject loses.
	slices.SortFunc(all, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.newer, a.newer), compare(a.Event, b.Event))
	})
	drop := map[subject]int{}
	for ; l.size > maxSize/10*9; all = all[1:] {
		l.size -= all[0].size
		drop[all[0].subject]++
	}
	for s, n := range drop {
		l.subjects[s] = slices.Clone(l.subjects[s][n:])
		if len(l.subjects[s]) == 0 {
			delete(l.subjects, s)
		}
	}
}

// Events returns the events that q selects, oldest first. Those of a service include the ones under its former names.
func (l *Log) Events(q api.EventQuery) []api.Event {
	matches := func(wanted, value string) bool { return wanted == "" || wanted == value }
	selected := func(e *entry) bool {
		inTime := q.Until.IsZero() || !e.Time.After(q.Until)
		return inTime && matches(string(q.Kind), string(e.Kind)) && matches(q.Node, e.Node)
	}
	if q.Service == "" {
		return l.where(q.Last, selected)
	}
	eras := l.eras(q.Service)
	return underName(l.during(eras, q.Kind).where(q.Last, func(e *entry) bool {
		return selected(e) && slices.ContainsFunc(eras, func(x era) bool { return x.covers(&e.Event) })
	}), q.Service)
}

// during returns the part of the log that can have the events of one kind in these eras. "" means all kinds.
func (l *Log) during(eras []era, kind api.EventKind) *Log {
	if kind == "" {
		return l
	}
	part := &Log{subjects: map[subject][]entry{}}
	for _, x := range eras {
		s := subject{kind, x.name}
		part.subjects[s] = l.subjects[s]
	}
	return part
}

// LastErrors returns the error from the newest output of each service, sorted by service.
func (l *Log) LastErrors() (all api.LastErrors) {
	for s, list := range l.subjects {
		if s.kind == api.EventOutput {
			all = append(all, api.LastErrorOf(list[len(list)-1].Event))
		}
	}
	slices.SortFunc(all, func(a, b api.LastError) int { return cmp.Compare(a.Service, b.Service) })
	return all
}

// FailuresBegan returns when a service last stopped working after it had run well, or zero: see api.Failures.Began.
//
// It goes back through rgmanager's decisions between the last and the first failure of f. It returns the time of the
// newest one before which the service was disabled, or had run well. A service has run well if it was started, and
// nothing had to be decided about it for the time hold.
func (l *Log) FailuresBegan(service string, f api.Failures, hold time.Duration) time.Time {
	list := l.subjects[subject{api.EventDecided, service}]
	for i := len(list) - 1; i > 0 && list[i].Time.After(f.Since); i-- {
		e := list[i]
		ranWell := e.Decision.From == api.ServiceStarted.String() && e.Time.Sub(list[i-1].Time) >= hold
		freshStart := ranWell || e.Decision.From == api.ServiceDisabled.String()
		if freshStart && !e.Time.After(f.Last) {
			return e.Time
		}
	}
	return time.Time{}
}

// where returns the last events that are wanted, oldest first. last says how many, and 0 means all. It
// merges the subjects from their ends, so that older events cost nothing.
func (l *Log) where(last int, wanted func(*entry) bool) []api.Event {
	end := func(list []entry) *api.Event { return &list[len(list)-1].Event }
	// queue has the rest of each list up to its last wanted event, sorted by that event.
	var queue [][]entry
	enqueue := func(list []entry) {
		for len(list) > 0 && !wanted(&list[len(list)-1]) {
			list = list[:len(list)-1]
		}
		if len(list) > 0 {
			at, _ := slices.BinarySearchFunc(queue, list, func(a, b []entry) int { return order(end(a), end(b)) })
			queue = slices.Insert(queue, at, list)
		}
	}
	for _, list := range l.subjects {
		enqueue(list)
	}
	var found []*api.Event // An event is too large to be copied whenever this grows.
	for len(queue) > 0 && (last <= 0 || len(found) < last) {
		list := queue[len(queue)-1]
		found, queue = append(found, end(list)), queue[:len(queue)-1]
		enqueue(list[:len(list)-1])
	}
	events := make([]api.Event, len(found))
	for i, e := range found {
		events[len(found)-1-i] = *e
	}
	return events
}
