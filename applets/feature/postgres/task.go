package postgres

import (
	"context"
	"sync"
)

// task is work that cannot be interrupted, such as a write to a frozen disk. It runs in a goroutine that may outlive
// its action. At most one attempt runs at a time, so they do not pile up. It is safe for concurrent use.
type task[T any] struct {
	mu   sync.Mutex
	last *attempt[T]
}

// attempt is one run of a task.
type attempt[T any] struct {
	// state is what the work fills in. It is complete once the attempt has ended.
	state T
	// done is closed when the work has ended.
	done chan struct{}
	// panicked is the value with which the work has panicked, or nil. It may be read only after done is closed.
	panicked any
}

// start runs work in a new attempt, and returns that. If an attempt is still under way, it returns that one instead,
// and work is not called.
func (t *task[T]) start(work func(*T)) *attempt[T] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last == nil || t.last.ended() {
		a := &attempt[T]{done: make(chan struct{})}
		t.last = a
		go func() {
			defer close(a.done)
			defer func() { a.panicked = recover() }()
			work(&a.state)
		}()
	}
	return t.last
}

// running returns the attempt that is under way, or nil.
func (t *task[T]) running() *attempt[T] {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last == nil || t.last.ended() {
		return nil
	}
	return t.last
}

func (a *attempt[T]) ended() bool {
	select {
	case <-a.done:
		return true
	default:
		return false
	}
}

// wait waits until the attempt or ctx has ended, and reports whether the attempt has. If the work has panicked, wait
// panics in turn: rgmanager recovers from a panic in the goroutine of an action, but any other would end it.
func (a *attempt[T]) wait(ctx context.Context) bool {
	select {
	case <-a.done:
	case <-ctx.Done():
	}
	ended := a.ended()
	if ended && a.panicked != nil {
		panic(a.panicked)
	}
	return ended
}
