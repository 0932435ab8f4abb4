//go:build linux

package fencedhost

import (
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/statefile"
)

// This file saves what must outlive the daemon: the last decision to turn maintenance mode on or off, and with
// save also the other state files. Each write runs in a goroutine of its own, so that a slow disk does not hold
// up fencing. "The loop" is the daemon's event loop, and "the core" is the state machine that it drives with h.Step.

var decisionFile = statefile.JSON[fencing.SavedDecision]{Path: api.MaintenanceFile, Mode: statefile.Public}

// saveLimit is how long a daemon that is ending waits for the last write of decisionFile.
// Our choice: a disk that hangs must not use up the time that a restart may take.
const saveLimit = 2 * time.Second

// writeQueue orders the writes of one file. Only the loop uses it, while the writes themselves run outside the loop. A
// new queue must have next set.
type writeQueue struct {
	// last is the newest write that has begun, or nil.
	last *fileWrite
	// next stands for the write after that one. It exists in advance, so that a request can take hold of it before it
	// causes the write, and wait for it afterwards.
	next *fileWrite
}

// fileWrite is one write of a state file. err is its result once done is closed.
type fileWrite struct {
	done chan struct{}
	err  error
}

func newWrite() *fileWrite { return &fileWrite{done: make(chan struct{})} }

// loadDecision tells the core what an earlier daemon has saved. It ignores a decision of another cluster.
func (h *daemonHost) loadDecision() {
	saved, err := decisionFile.Read(h.d.Env.FS)
	switch {
	case err != nil:
		h.d.Warnf("read %s: %v; assuming that maintenance mode is off, unless another node reports otherwise",
			decisionFile.Path, err)
	case saved.Cluster == h.d.Conf().Name:
		h.Step(saved.MaintenanceDecision)
	}
}

// saveDecision saves a decision about maintenance mode in the background.
func (h *daemonHost) saveDecision(x fencing.MaintenanceDecision) {
	saved := fencing.SavedDecision{Cluster: h.d.Conf().Name, MaintenanceDecision: x}
	save(h, &h.decisionWrites, decisionFile, saved, "whether maintenance mode is on")
}

// save saves a value in a file, after the writes that have begun. It does not wait, so the caller must not change
// the value afterwards. what names the content in a warning.
func save[T any](h *daemonHost, queue *writeQueue, file statefile.JSON[T], saved T, what string) {
	previous, current := queue.last, queue.next
	*queue = writeQueue{last: current, next: newWrite()}
	go func() {
		defer close(current.done)
		if previous != nil {
			<-previous.done
		}
		current.err = file.Write(h.d.Env.FS, saved)
		if current.err != nil {
			h.d.Warnf("after a restart, this node will not know %s: %v", what, current.err)
		}
	}()
}

// awaitSaved waits for a write, and returns its result. It blocks, so the loop must not call it. If w is nil, there is
// nothing to wait for.
func (h *daemonHost) awaitSaved(w *fileWrite, limit time.Duration) error {
	if w == nil {
		return nil
	}
	late, stop := h.d.Env.Clock.After(limit)
	defer stop()
	select {
	case <-w.done:
		return w.err
	case <-late:
		return api.ErrSlowDisk
	}
}
