// Package fold limits the rate of log entries, so that a client who can cause any number of them cannot fill the disk.
// The first entries are written. Later ones are only counted, and one summary is written in their place.
//
//	if f.Pass(address, line, now) { write(line) }
//
// and at regular intervals:
//
//	due, _ := f.Due(now)
//	for _, h := range due { write(h.N, h.Last) }
package fold

import (
	"maps"
	"slices"
	"sync"
	"time"
	"unicode"

	"golang.org/x/time/rate"
)

// Folder limits the entries of each key, such as a client's address. It lets Burst entries pass at once, and then one
// per Every. The summary of the entries that did not pass counts as one entry. It is safe for concurrent use.
type Folder[T any] struct {
	Burst int
	Every time.Duration
	// Keys bounds the keys that are told apart; all further ones share one allowance.
	// Zero means no bound, for keys that a stranger cannot choose.
	Keys int

	mu sync.Mutex
	by map[string]*account[T]
	// kept is how many keys forgetIdle has left the last time.
	kept int
}

// Held is the summary of N entries that did not pass. Only the last of them is kept.
type Held[T any] struct {
	N    int
	Last T
}

// account is what a Folder knows about one key.
type account[T any] struct {
	allowance *rate.Limiter
	held      Held[T]
}

// Pass reports whether an entry is to be written now. If not, it is counted in a summary that Due returns later.
func (f *Folder[T]) Pass(key string, entry T, now time.Time) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.by == nil {
		f.by = map[string]*account[T]{}
	}
	if f.by[key] == nil {
		// A look at all keys for each new one would take quadratic time when a thousand services start.
		if f.isFull() || len(f.by) >= 2*f.kept {
			f.forgetIdle(now)
		}
		// All keys beyond the bound share the empty key.
		if f.isFull() {
			key = ""
		}
	}
	a := f.by[key]
	if a == nil {
		a = &account[T]{allowance: rate.NewLimiter(rate.Every(f.Every), f.Burst)}
		f.by[key] = a
	}
	// While a summary is waiting, no later entry may overtake it.
	if a.held.N == 0 && a.allowance.AllowN(now, 1) {
		return true
	}
	a.held = Held[T]{a.held.N + 1, entry}
	return false
}

func (f *Folder[T]) isFull() bool { return f.Keys > 0 && len(f.by) >= f.Keys }

// forgetIdle drops the keys that hold nothing back and have their full burst again. They are no different from new
// keys.
func (f *Folder[T]) forgetIdle(now time.Time) {
	maps.DeleteFunc(f.by, func(_ string, a *account[T]) bool {
		return a.held.N == 0 && a.allowance.TokensAt(now) >= float64(f.Burst)
	})
	f.kept = len(f.by)
}

// Due returns the summaries that are to be written now, and reports whether others wait.
func (f *Folder[T]) Due(now time.Time) (due []Held[T], more bool) {
	return f.release(func(a *account[T]) bool { return a.allowance.AllowN(now, 1) })
}

// Flush returns all summaries. Call it when the log ends, or when somebody wants to read it.
func (f *Folder[T]) Flush() []Held[T] {
	all, _ := f.release(func(*account[T]) bool { return true })
	return all
}

// release takes out the summaries that may permits, in the order of their keys. more says that others remain.
func (f *Folder[T]) release(may func(*account[T]) bool) (due []Held[T], more bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(f.by)) {
		if a := f.by[key]; a.held.N > 0 && may(a) {
			due = append(due, a.held)
			a.held = Held[T]{}
		} else {
			more = more || a.held.N > 0
		}
	}
	return due, more
}

// Short makes somebody else's text fit for a log: one line of printable characters. It keeps at most limit bytes,
// and adds three dots after them if it has cut the text.
func Short(text string, limit int) string {
	var out []byte
	for _, r := range text {
		if unicode.IsSpace(r) {
			r = ' '
		} else if !unicode.IsPrint(r) {
			r = '?'
		}
		if len(out)+len(string(r)) > limit {
			return string(out) + "..."
		}
		out = append(out, string(r)...)
	}
	return string(out)
}
