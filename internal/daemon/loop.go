//go:build linux

package daemon

import (
	"context"
	"sync"
	"time"

	"github.com/haobox/haobox/platform"
)

// Loop runs functions one after the other in one goroutine, in the order in
// which they were posted. Safe for concurrent use.
type Loop struct {
	clock  platform.Clock
	mu     sync.Mutex
	queue  []func()
	closed bool
	wake   chan struct{}
	ended  chan struct{}
	// timers serves all calls of After with one alarm of the kernel. It is nil unless clock is the system clock.
	timers *timers
	// progressed is called after each function, to feed the daemon's watchdog. Only the loop's goroutine uses it.
	progressed func()
}

func newLoop(clock platform.Clock) *Loop {
	l := &Loop{clock: clock, wake: make(chan struct{}, 1), ended: make(chan struct{}), progressed: func() {}}
	if _, ok := clock.(platform.SystemClock); ok {
		l.timers = &timers{post: l.Post}
	}
	return l
}

// StartLoop starts a loop beside the daemon's own, for work that may wait. It ends with ctx.
func StartLoop(ctx context.Context, clock platform.Clock) *Loop {
	l := newLoop(clock)
	go l.run(ctx)
	return l
}

// Post queues f and does not wait. After the end of the loop f is dropped.
func (l *Loop) Post(f func()) {
	l.mu.Lock()
	if !l.closed {
		l.queue = append(l.queue, f)
	}
	l.mu.Unlock()
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Do runs f in the loop and waits for its end. It must not be called in the
// loop. The error is that of ctx, or context.Canceled after the end of the
// loop; f may then still run.
func (l *Loop) Do(ctx context.Context, f func()) error {
	done := make(chan struct{})
	l.Post(func() { defer close(done); f() })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	case <-l.ended:
		return context.Canceled
	}
}

// Ask is [Loop.Do] for a function with a result. After an error, it returns the zero value.
func Ask[T any](ctx context.Context, l *Loop, f func() T) (T, error) {
	var result, zero T
	if err := l.Do(ctx, func() { result = f() }); err != nil {
		return zero, err // f may still write result.
	}
	return result, nil
}

// After runs f in the loop after d. Calling stop in the loop guarantees that f will not run later. stop is not safe
// to call from another goroutine while the loop is running.
func (l *Loop) After(d time.Duration, f func()) (stop func()) {
	// stopped catches a timer that is already in the queue. It needs no lock, because run and stop take turns.
	stopped := false
	run := func() {
		if !stopped {
			stopped = true
			f()
		}
	}
	if l.timers != nil {
		if drop, ok := l.timers.add(d, run); ok {
			return func() { stopped = true; drop() }
		}
	}
	// Without the shared alarm, this timer gets a goroutine of its own.
	due, release := l.clock.After(d)
	canceled := make(chan struct{})
	go func() {
		defer release()
		select {
		case <-due:
			l.Post(run)
		case <-canceled:
		case <-l.ended:
		}
	}()
	return func() {
		if !stopped {
			stopped = true
			close(canceled)
		}
	}
}

// run is the loop's goroutine. When ctx ends, it drops the functions that are still queued.
func (l *Loop) run(ctx context.Context) {
	defer close(l.ended)
	if l.timers != nil {
		defer l.timers.close()
	}
	var batch []func()
	for {
		clear(batch)
		l.mu.Lock()
		batch, l.queue = l.queue, batch[:0] // Two arrays take turns, so that a loop at rest makes no garbage.
		if ctx.Err() != nil {
			l.closed = true
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		for _, f := range batch {
			if ctx.Err() != nil {
				break
			}
			f()
			l.progressed()
		}
		if len(batch) > 0 {
			continue
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
		}
	}
}
