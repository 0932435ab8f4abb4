//go:build linux

package rgmanager

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"time"

	"github.com/haobox/haobox/internal/rgm"
	"github.com/haobox/haobox/internal/rgmctl"
)

// rememberLimit is how long the daemon waits for the disk; then the write goes on by
// itself. Our choice: a disk that hangs must not hold up a failover.
const rememberLimit = time.Second

// savedChoices is the content of rgmctl.ChoicesFile.
type savedChoices struct {
	// Cluster keeps a node from taking them along to another cluster.
	Cluster string       `json:"cluster"`
	Choices []rgm.Choice `json:"choices"`
}

// memory is the state of writing rgmctl.ChoicesFile.
type memory struct {
	wanted  *savedChoices // nil if the file has the newest
	writing *savedChoices // nil unless a write is under way
	written chan error
	failing bool // the log has said so
}

// recall reads the choices that were saved on this node.
func (m *machine) recall() []rgm.Choice {
	var saved savedChoices
	text, err := m.d.Env.FS.ReadFile(rgmctl.ChoicesFile)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.d.Errorf("read %s: %v; only the other nodes know what is disabled, frozen or on standby", rgmctl.ChoicesFile, err)
	}
	if err != nil || saved.Cluster != m.Conf().Name {
		return nil
	}
	return saved.Choices
}

// remember saves the choices.
func (m *machine) remember(all []rgm.Choice) {
	m.memory.wanted = &savedChoices{m.Conf().Name, all}
	m.writeChoices()
}

// writeChoices writes what the file lacks, unless an earlier write still hangs.
func (m *machine) writeChoices() {
	x, files := &m.memory, m.d.Env.FS
	select {
	case err := <-x.written:
		m.choicesWritten(err)
	default:
	}
	if x.wanted == nil || x.writing != nil {
		return
	}
	saved, written := x.wanted, make(chan error, 1)
	x.writing, x.written = saved, written
	go func() {
		text, _ := json.MarshalIndent(saved, "", "\t")          // texts and numbers cannot fail
		_ = files.MkdirAll(path.Dir(rgmctl.ChoicesFile), 0o755) // the write reports it
		written <- files.WriteFile(rgmctl.ChoicesFile, append(text, '\n'), 0o644)
	}()
	if x.failing {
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

func (m *machine) choicesWritten(err error) {
	x := &m.memory
	if err == nil && x.wanted == x.writing {
		x.wanted = nil
	}
	if err != nil && !x.failing {
		m.d.Errorf("save what is disabled, frozen or on standby: %v; trying again", err)
	}
	x.writing, x.failing = nil, err != nil
}
