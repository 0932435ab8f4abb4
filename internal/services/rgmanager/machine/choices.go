//go:build linux

package machine

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/rgmanager"
	"github.com/haobox/haobox/internal/services/state"
)

// rememberLimit is how long the daemon waits for the disk; then the write goes on by
// itself. Our choice: a disk that hangs must not hold up a failover.
const rememberLimit = time.Second

// savedChoices is the content of api.ChoicesFile.
type savedChoices struct {
	// Cluster keeps a node from taking them along to another cluster.
	Cluster string          `json:"cluster"`
	Choices []state.Setting `json:"choices"`
}

// memory is the state of writing api.ChoicesFile.
type memory struct {
	wanted  *savedChoices // nil if the file has the newest
	writing *savedChoices // nil unless a write is under way
	written chan error
	failed  error           // of the last write; the log has said so
	saved   []state.Setting // what the file has
}

// recall reads the choices that were saved on this node.
func (m *machine) recall() []state.Setting {
	var saved savedChoices
	text, err := m.d.Env.FS.ReadFile(api.ChoicesFile)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.d.Errorf("read %s: %v; only the other nodes know what is disabled, frozen or on standby",
			api.ChoicesFile, err)
	}
	if err != nil || saved.Cluster != m.Conf().Name {
		return nil
	}
	m.memory.saved = saved.Choices
	return saved.Choices
}

// remember saves the choices.
func (m *machine) remember(all []state.Setting) {
	m.memory.wanted = &savedChoices{m.Conf().Name, all}
	m.writeChoices()
}

// writeChoices writes what the file lacks, unless an earlier write still hangs.
func (m *machine) writeChoices() {
	x, files := &m.memory, m.d.Env.FS
	m.collectWrite()
	if x.wanted == nil || x.writing != nil {
		return
	}
	saved, written := x.wanted, make(chan error, 1)
	x.writing, x.written = saved, written
	go func() {
		text, _ := json.MarshalIndent(saved, "", "\t")       // texts and numbers cannot fail
		_ = files.MkdirAll(path.Dir(api.ChoicesFile), 0o755) // the write reports it
		written <- files.WriteFile(api.ChoicesFile, append(text, '\n'), 0o644)
	}()
	if x.failed != nil {
		return // the next refresh looks at the result
	}
	late, stop := m.d.Env.Clock.After(rememberLimit)
	defer stop()
	select {
	case err := <-written:
		m.choicesWritten(err)
	case <-late:
	}
}

// collectWrite takes the result of a write that nobody has waited for.
func (m *machine) collectWrite() {
	select {
	case err := <-m.memory.written:
		m.choicesWritten(err)
	default:
	}
}

func (m *machine) choicesWritten(err error) {
	x := &m.memory
	if err == nil && x.wanted == x.writing {
		x.wanted = nil
	}
	if err == nil {
		x.saved = x.writing.Choices
	}
	if err != nil && x.failed == nil {
		m.d.Errorf("save what is disabled, frozen or on standby: %v; trying again", err)
	}
	x.writing, x.failed = nil, err
}

// lacks reports whether the file would bring back other choices about a service, a node or,
// for "", the cluster.
func (x *memory) lacks(name string) bool {
	inForce := func(all []state.Setting) (on []state.Setting) {
		for _, c := range all {
			c.MadeAt = 0
			if c.Name == name && c.On {
				on = append(on, c)
			}
		}
		return on
	}
	return x.wanted != nil && !slices.Equal(inForce(x.wanted.Choices), inForce(x.saved))
}

// awaitSaved waits, outside of the loop, until the choices about a subject are on disk. It returns
// what api.Answer says if they are not.
func (m *machine) awaitSaved(ctx context.Context, name string) string {
	const lookEvery = 100 * time.Millisecond // ours
	x := &m.memory
	for waited := time.Duration(0); waited < api.SaveLimit; waited += lookEvery {
		var lacks, failed bool
		err := m.in(ctx, func() error {
			m.collectWrite()
			if waited == 0 && x.failed != nil {
				m.writeChoices() // the disk may have been repaired
			}
			lacks, failed = x.lacks(name), x.failed != nil && x.writing == nil
			return x.failed
		})
		switch {
		case ctx.Err() != nil, errors.Is(err, context.Canceled):
			return api.Unsaved(api.ChoicesFile, rgmanager.ErrEnded)
		case !lacks:
			return ""
		case failed:
			return api.Unsaved(api.ChoicesFile, err)
		}
		_ = m.d.Env.Clock.Sleep(ctx, lookEvery) // the next turn sees the end of ctx
	}
	return api.Unsaved(api.ChoicesFile, api.ErrSlowDisk)
}
