//go:build linux

package machine

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/fencing"
)

const (
	// decisionFile keeps the last "haobox disarm" or "haobox arm".
	decisionFile = "/var/lib/haobox/fenced.json"
	// saveLimit is how long the end of the daemon waits for that file.
	// Our choice: a disk that hangs must not use up the 5 s that a restart may take.
	saveLimit = 2 * time.Second
)

// savedDecision is the content of decisionFile. It counts in its own cluster only.
type savedDecision struct {
	Cluster string `json:"cluster"`
	fencing.DisarmDecision
}

// saving orders the writes of a file, which happen outside of the loop. last is the
// newest that has begun, or nil, and next the one after it.
type saving struct{ last, next *write }

// write is one write of such a file. err is its result once done is closed.
type write struct {
	done chan struct{}
	err  error
}

func newWrite() *write { return &write{done: make(chan struct{})} }

// recall tells the core what an earlier daemon has saved.
func (m *machine) recall() {
	var saved savedDecision
	text, err := m.d.Env.FS.ReadFile(decisionFile)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		m.d.Warnf("read %s: %v; fencing is armed unless another node knows better", decisionFile, err)
	case saved.Cluster == m.d.Conf().Name:
		m.Step(saved.DisarmDecision)
	}
}

// remember saves a decision.
func (m *machine) remember(x fencing.DisarmDecision) {
	m.write(&m.saving, decisionFile, savedDecision{m.d.Conf().Name, x}, "whether fencing is disarmed")
}

// write saves a value in a file, after the writes that have begun. what says what it tells.
func (m *machine) write(order *saving, file string, saved any, what string) {
	w := *order
	*order = saving{last: w.next, next: newWrite()}
	go func() {
		defer close(w.next.done)
		if w.last != nil {
			<-w.last.done
		}
		text, err := json.Marshal(saved)
		if err == nil {
			_ = m.d.Env.FS.MkdirAll(path.Dir(file), 0o755) // the write says what is wrong
			err = m.d.Env.FS.WriteFile(file, text, 0o644)
		}
		w.next.err = err
		if err != nil {
			m.d.Warnf("after a restart, this node will not know %s: %v", what, err)
		}
	}()
}

// awaitSaved waits for a write, but not in the loop, and returns its result. w may be nil.
func (m *machine) awaitSaved(w *write, limit time.Duration) error {
	if w == nil {
		return nil
	}
	late, stop := m.d.Env.Clock.After(limit)
	defer stop()
	select {
	case <-w.done:
		return w.err
	case <-late:
		return api.ErrSlowDisk
	}
}
