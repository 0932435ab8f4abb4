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
	timers *timers // nil with another clock than the machine's
	// progressed is called after each function. It belongs to the loop.
	progressed func()
}

func newLoop(clock platform.Clock) *Loop {
	l := &Loop{clock: clock, wake: make(chan struct{}, 1), ended: make(chan struct{}), progressed: func() {}}
	if _, real := clock.(platform.SystemClock); real {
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

// After runs f in the loop after d. Calling stop in the loop guarantees that f will
// not run.
func (l *Loop) After(d time.Duration, f func()) (stop func()) {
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
	c, release := l.clock.After(d)
	off := make(chan struct{})
	go func() {
		defer release()
		select {
		case <-c:
			l.Post(run)
		case <-off:
		case <-l.ended:
		}
	}()
	return func() {
		if !stopped {
			stopped = true
			close(off)
		}
	}
}

func (l *Loop) run(ctx context.Context) {
	defer close(l.ended)
	if l.timers != nil {
		defer l.timers.close()
	}
	var all []func()
	for {
		clear(all)
		l.mu.Lock()
		all, l.queue = l.queue, all[:0] // Two arrays take turns, so that a loop at rest makes no garbage.
		if ctx.Err() != nil {
			l.closed = true
			l.mu.Unlock()
			return
		}
		l.mu.Unlock()
		for _, f := range all {
			if ctx.Err() != nil {
				break
			}
			f()
			l.progressed()
		}
		if len(all) > 0 {
			continue
		}
		select {
		case <-l.wake:
		case <-ctx.Done():
		}
	}
}
