package syslog

import (
	"sync"
	"time"
)

// maxQueue is how many lines may wait for a log that does not take them. Our choice: it holds what a daemon writes
// during some minutes of trouble, and takes a few MiB at most.
const maxQueue = 2048

// Queue passes lines to a log that may hang, without blocking the caller. One
// goroutine writes; it runs only while there are lines. Safe for concurrent use.
type Queue[T any] struct {
	// Write writes a line. It may block.
	Write func(T)
	// Lost makes the line that says how many were dropped, because the queue was
	// full. It is written as soon as the log takes lines again. Lost is called with the queue locked.
	Lost func(n int) T

	mu    sync.Mutex
	lines []T
	lost  int
	done  chan struct{} // closed when all is written; nil while nothing is under way
}

// Put queues a line. It never waits.
func (q *Queue[T]) Put(line T) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.lines) >= maxQueue {
		q.lost++
		return
	}
	q.reportLost()
	q.lines = append(q.lines, line)
	if q.done == nil {
		q.done = make(chan struct{})
		go q.run(q.done)
	}
}

// reportLost queues the line about dropped ones, with the lock held.
func (q *Queue[T]) reportLost() {
	if q.lost > 0 {
		q.lines = append(q.lines, q.Lost(q.lost))
		q.lost = 0
	}
}

// run is the goroutine that writes. Put starts it, and it ends when the queue is empty.
func (q *Queue[T]) run(done chan struct{}) {
	defer close(done)
	for {
		q.mu.Lock()
		if len(q.lines) == 0 {
			q.reportLost()
		}
		if len(q.lines) == 0 {
			q.lines, q.done = nil, nil
			q.mu.Unlock()
			return
		}
		line := q.lines[0]
		q.lines = q.lines[1:]
		q.mu.Unlock()
		q.Write(line)
	}
}

// Idle reports whether everything is written.
func (q *Queue[T]) Idle() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.done == nil
}

// Flush waits until everything is written, but no longer than limit. It reports whether everything is written.
func (q *Queue[T]) Flush(limit time.Duration) bool {
	q.mu.Lock()
	done := q.done
	q.mu.Unlock()
	if done == nil {
		return true
	}
	t := time.NewTimer(limit)
	defer t.Stop()
	select {
	case <-done:
		return true
	case <-t.C:
		return false
	}
}
