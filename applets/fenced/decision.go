//go:build linux

package fenced

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/haobox/haobox/internal/fencing"
)

const (
	// decisionFile keeps the last "haobox disarm" or "haobox arm".
	decisionFile = "/var/lib/haobox/fenced.json"
	// saveLimit is how long a command, or the end of the daemon, waits for that file.
	// Our choice: a disk that hangs must not use up the 5 s that a restart may take.
	saveLimit = 2 * time.Second
)

// savedDecision is the content of decisionFile. It counts in its own cluster only.
type savedDecision struct {
	Cluster string `json:"cluster"`
	fencing.Decision
}

// saving orders the writes of a file, which happen outside of the loop. last is
// closed when all that have begun are over, next when one more is.
type saving struct{ last, next chan struct{} }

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
		m.Step(saved.Decision)
	}
}

// remember saves a decision.
func (m *machine) remember(x fencing.Decision) {
	m.write(&m.saving, decisionFile, savedDecision{m.d.Conf().Name, x}, "whether fencing is disarmed")
}

// write saves a value in a file, after the writes that have begun. what says what it tells.
func (m *machine) write(order *saving, file string, saved any, what string) {
	w := *order
	*order = saving{last: w.next, next: make(chan struct{})}
	go func() {
		defer close(w.next)
		if w.last != nil {
			<-w.last
		}
		text, err := json.Marshal(saved)
		if err == nil {
			_ = m.d.Env.FS.MkdirAll(path.Dir(file), 0o755) // the write says what is wrong
			err = m.d.Env.FS.WriteFile(file, text, 0o644)
		}
		if err != nil {
			m.d.Warnf("after a restart, this node will not know %s: %v", what, err)
		}
	}()
}

// awaitSaved waits for a channel of saving, but not in the loop.
func (m *machine) awaitSaved(done <-chan struct{}) {
	if done == nil {
		return
	}
	limit, stop := m.d.Env.Clock.After(saveLimit)
	defer stop()
	select {
	case <-done:
	case <-limit:
	}
}
