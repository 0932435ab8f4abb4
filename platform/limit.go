// This file has the time limits that do not count a pause of this process. Otherwise a guest that the hypervisor
// has paused would wake up to find all its limits expired, and take healthy programs for hung ones.

package platform

import (
	"context"
	"sync"
	"time"
)

// A stopwatch looks at the clock this many times during its limit, unless the looks would follow each other more
// closely than shortestLook. Our choice: a pause then uses up a tenth of a limit at most.
const (
	looksPerLimit = 20
	shortestLook  = 10 * time.Millisecond
)

// Stopwatch measures the time in which this process runs. It stands still while the hypervisor pauses the guest, while
// the process is stopped or swapped out, and while it gets no processor. What is awaited has usually not run in that
// time either. Never use it for a lease, which must expire during a pause. It is safe for concurrent use.
//
// A timer reads the clock at short intervals. A gap of more than two intervals shows a pause, and counts as only two.
type Stopwatch struct {
	clock Clock
	began time.Time
	// every is the time between two looks at the clock. It is 0 for a simulated clock, whose jumps are not pauses.
	every time.Duration

	mu       sync.Mutex
	lookedAt time.Time
	elapsed  time.Duration
	timer    *time.Timer
}

// StartStopwatch starts a Stopwatch that is precise enough for a limit. The caller must call Stop.
func StartStopwatch(clock Clock, limit time.Duration) *Stopwatch {
	return startStopwatch(clock, limit, nil)
}

// startStopwatch is StartStopwatch with a callback. Unless expire is nil, the timer's goroutine calls it once at the
// limit. It may still do so while Stop is being called. With a simulated clock there is no timer, and expire is never
// called.
func startStopwatch(clock Clock, limit time.Duration, expire func()) *Stopwatch {
	now := clock.Now()
	s := &Stopwatch{clock: clock, began: now, lookedAt: now}
	if clock != (SystemClock{}) {
		return s
	}
	s.every = max(limit/looksPerLimit, shortestLook)
	s.mu.Lock()
	defer s.mu.Unlock()
	// The lock keeps the callback from seeing s.timer before it is set. After that, nil means that Stop was called.
	s.timer = time.AfterFunc(min(s.every, limit), func() {
		next, elapsed := s.every, s.Elapsed()
		if expire != nil {
			next = min(next, limit-elapsed)
		}
		// Without expire, next is s.every and so is positive.
		if next <= 0 {
			expire()
			return
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.timer != nil {
			s.timer.Reset(next)
		}
	})
	return s
}

// Elapsed returns for how long this process has run since the start.
func (s *Stopwatch) Elapsed() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.clock.Now()
	gap := now.Sub(s.lookedAt)
	if s.every > 0 {
		gap = min(gap, 2*s.every)
	}
	s.lookedAt, s.elapsed = now, s.elapsed+gap
	return s.elapsed
}

// Now returns the time of the start plus Elapsed. Compare it only with other times of this Stopwatch.
func (s *Stopwatch) Now() time.Time { return s.began.Add(s.Elapsed()) }

// Stop releases the Stopwatch.
func (s *Stopwatch) Stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
		s.timer = nil
	}
}

// AfterLimit is Clock.After for a limit that a Stopwatch measures.
func AfterLimit(clock Clock, limit time.Duration) (expired <-chan time.Time, stop func()) {
	if clock != (SystemClock{}) {
		return clock.After(limit)
	}
	c := make(chan time.Time, 1)
	return c, startStopwatch(clock, limit, func() { c <- clock.Now() }).Stop
}

// WithLimit is context.WithTimeout for a limit that a Stopwatch measures. At the limit, the error of the context is
// context.DeadlineExceeded. Its Deadline is that of the parent, because nobody knows the pauses in advance.
func WithLimit(parent context.Context, limit time.Duration) (context.Context, context.CancelFunc) {
	if limit <= 0 {
		return context.WithTimeout(parent, limit)
	}
	inner, cancel := context.WithCancel(parent)
	c := &limitedContext{Context: parent, inner: inner}
	s := startStopwatch(SystemClock{}, limit, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.expired = inner.Err() == nil // If the context has ended already, it keeps its error.
		cancel()
	})
	return c, func() { s.Stop(); cancel() }
}

// limitedContext is the context of WithLimit. It ends with inner, but reports context.DeadlineExceeded if the limit
// was the cause. It embeds the parent, and not inner, on purpose: package context finds a cancellable ancestor through
// Value. If it found inner, derived contexts would take their error from there, and report context.Canceled.
type limitedContext struct {
	context.Context
	inner context.Context

	mu      sync.Mutex
	expired bool
}

func (c *limitedContext) Done() <-chan struct{} { return c.inner.Done() }

func (c *limitedContext) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.expired {
		return context.DeadlineExceeded
	}
	return c.inner.Err()
}

// AfterFunc saves each derived context a goroutine; see context.AfterFunc.
func (c *limitedContext) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(c.inner, f) }
