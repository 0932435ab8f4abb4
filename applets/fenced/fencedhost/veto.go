//go:build linux

package fencedhost

import (
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
)

// vetoPause is the time between two attempts to connect to corosync. Our choice.
const vetoPause = time.Second

// vetoShutdowns refuses corosync's requests to shut down while this node is in the fence domain, because the other
// members would then fence it. It cannot prevent a shutdown that does not ask (corosync-cfgtool -H --force, SIGTERM).
// It runs in its own goroutine until the daemon ends, and reconnects whenever the connection fails.
func (h *daemonHost) vetoShutdowns() {
	if !localnode.OnCorosync(h.d.Env) {
		return
	}
	for h.ctx.Err() == nil {
		err := h.answerShutdowns()
		if h.ctx.Err() == nil {
			h.d.Debugf("cannot register for corosync's shutdown requests: %v", err)
		}
		_ = h.d.Env.Clock.Sleep(h.ctx, vetoPause) // It fails only when h.ctx ends, which ends the loop too.
	}
}

// answerShutdowns connects to corosync and answers its requests until something fails. It never returns nil.
func (h *daemonHost) answerShutdowns() error {
	c, err := corosync.DialCfg(h.ctx, corosync.Config{})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.TrackShutdown(h.ctx); err != nil {
		return err
	}
	for {
		ev, err := c.Next(h.ctx)
		if err != nil {
			return err
		}
		if ev.TimedOut { // Corosync has stopped waiting for an answer, and has counted that as a no.
			continue
		}
		var joined bool
		if err := h.d.Loop.Do(h.ctx, func() { joined = h.Core().Info().Joined }); err != nil {
			return err
		}
		if joined {
			h.d.Debugf("no to cman shutdown")
		}
		mayStop := !joined
		if err := c.ReplyToShutdown(h.ctx, mayStop); err != nil {
			return err
		}
	}
}
