//go:build linux

package fencedhost

import (
	"path"
	"time"

	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/reserve"
)

// overridePause is the least time between two reads of the pipe. Ours: it protects against a writer that floods it.
const overridePause = 100 * time.Millisecond

// setOverride opens and closes the pipe of fence_ack_manual.
func (m *machine) setOverride(open bool) {
	if !open {
		if m.overridePipe != nil {
			m.overridePipe.Close()
			m.overridePipe = nil
		}
		return
	}
	if m.overridePipe != nil {
		return
	}
	file := m.opts.overridePath(m.d.Conf())
	if file == "" {
		return
	}
	_ = m.d.Env.FS.MkdirAll(path.Dir(file), 0o755)
	var pipe *proc.FIFO
	err := reserve.Use(m.d.Env.FS, func() (err error) { pipe, err = proc.MakeFIFO(m.d.Env.FS.Path(file)); return err })
	if err != nil {
		m.d.Errorf("no manual override: %v", err)
		return
	}
	m.overridePipe = pipe
	go func() {
		for {
			words, err := pipe.Next()
			if err != nil {
				return
			}
			m.d.Loop.Post(func() {
				for _, w := range words {
					m.Ack(w)
				}
			})
			if m.d.Env.Clock.Sleep(m.ctx, overridePause) != nil {
				return
			}
		}
	}()
}
