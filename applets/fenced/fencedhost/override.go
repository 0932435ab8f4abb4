//go:build linux

// This file reads the named pipe by which an administrator overrides a fencing. The command fence_ack_manual writes
// the name of a node to it, to confirm that the node is off.

package fencedhost

import (
	"path"
	"time"

	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/reserve"
)

// overridePause is the least time between two reads of the pipe. Our choice: it protects against a writer that floods
// it.
const overridePause = 100 * time.Millisecond

// setOverride opens or closes the pipe, and does nothing if that is done already. It must be called in the daemon's
// event loop. A failure is only logged, because fencing works without the pipe.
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
	// If /run is full, reserve.Use frees some space that was set aside, and tries again.
	err := reserve.Use(h.d.Env.FS, func() (err error) {
		pipe, err = proc.MakeFIFO(h.d.Env.FS.Path(file))
		return err
	})
	if err != nil {
		h.d.Errorf("no manual override: %v", err)
		return
	}
	h.overridePipe = pipe
	go h.readOverrides(pipe)
}

// readOverrides passes the node names from the pipe to the event loop, until the pipe is closed or the daemon ends.
func (h *daemonHost) readOverrides(pipe *proc.FIFO) {
	for {
		names, err := pipe.Next()
		if err != nil {
			return // setOverride has closed the pipe.
		}
		h.d.Loop.Post(func() {
			for _, name := range names {
				h.Ack(name) // It logs and ignores a name that is not waiting to be fenced.
			}
		})
		if h.d.Env.Clock.Sleep(h.ctx, overridePause) != nil {
			return
		}
	}
}
