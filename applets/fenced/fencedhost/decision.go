//go:build linux

package fencedhost

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
)

// This file saves what must outlive the daemon: the last decision to turn maintenance mode on or off, and with
// saveJSON also the other state files. Each write runs in a goroutine of its own, so that a slow disk does not hold
// up fencing. "The loop" is the daemon's event loop, and "the core" is the state machine that it drives with h.Step.

const (
	decisionFile = api.MaintenanceFile
	// saveLimit is how long a daemon that is ending waits for the last write of decisionFile.
	// Our choice: a disk that hangs must not use up the time that a restart may take.
	saveLimit = 2 * time.Second
)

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
	var saved fencing.SavedDecision
	text, err := h.d.Env.FS.ReadFile(decisionFile)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	switch {
	case err != nil:
		h.d.Warnf("read %s: %v; assuming that maintenance mode is off, unless another node reports otherwise",
			decisionFile, err)
	case saved.Cluster == h.d.Conf().Name:
		h.Step(saved.MaintenanceDecision)
	}
}

// saveDecision saves a decision about maintenance mode in the background.
func (h *daemonHost) saveDecision(x fencing.MaintenanceDecision) {
	saved := fencing.SavedDecision{Cluster: h.d.Conf().Name, MaintenanceDecision: x}
	h.saveJSON(&h.decisionWrites, decisionFile, 0o644, saved, "whether maintenance mode is on")
}

// saveJSON saves a value in a file, after the writes that have begun. It does not wait, so the caller must not change
// the value afterwards. what names the content in a warning.
func (h *daemonHost) saveJSON(queue *writeQueue, file string, mode fs.FileMode, saved any, what string) {
	previous, current := queue.last, queue.next
	*queue = writeQueue{last: current, next: newWrite()}
	go func() {
		defer close(current.done)
		if previous != nil {
			<-previous.done
		}
		text, err := json.Marshal(saved)
		if err == nil {
			_ = h.d.Env.FS.MkdirAll(path.Dir(file), 0o755) // If this fails, so does the write.
			err = h.d.Env.FS.WriteFile(file, text, mode)
		}
		current.err = err
		if err != nil {
			h.d.Warnf("after a restart, this node will not know %s: %v", what, err)
		}
	}()
}

// loadJSON reads what saveJSON has written. A missing file leaves saved as it is.
func (h *daemonHost) loadJSON(file string, saved any) error {
	text, err := h.d.Env.FS.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, saved)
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
