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
func (h *daemonHost) setOverride(open bool) {
	if !open {
		if h.overridePipe != nil {
			h.overridePipe.Close()
			h.overridePipe = nil
		}
		return
	}
	if h.overridePipe != nil {
		return
	}
	file := h.opts.overridePath(h.d.Conf())
	if file == "" {
		return
	}
	_ = h.d.Env.FS.MkdirAll(path.Dir(file), 0o755) // If this fails, MakeFIFO reports the missing folder.
	var pipe *proc.FIFO
	err := reserve.Use(h.d.Env.FS, func() (err error) { pipe, err = proc.MakeFIFO(h.d.Env.FS.Path(file)); return err })
	if err != nil {
		h.d.Errorf("no manual override: %v", err)
		return
	}
	h.overridePipe = pipe
	go func() {
		for {
			words, err := pipe.Next()
			if err != nil {
				return
			}
			h.d.Loop.Post(func() {
				for _, w := range words {
					h.Ack(w)
				}
			})
			if h.d.Env.Clock.Sleep(h.ctx, overridePause) != nil {
				return
			}
		}
	}()
}
