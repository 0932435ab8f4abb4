//go:build linux

package fencedhost

import (
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/platform/corosync"
)

// vetoPause is the time until a connection to corosync that has ended is made
// again. Our choice.
const vetoPause = time.Second

// vetoShutdowns answers when corosync asks whether it may stop: not while this node is in
// the fence domain, whose others would fence it. An order that does not ask
// (corosync-cfgtool -H --force, SIGTERM) is obeyed.
func (h *daemonHost) vetoShutdowns() {
	if !localnode.OnCorosync(h.d.Env) {
		return
	}
	for h.ctx.Err() == nil { // A connection that has ended is made again.
		if err := h.answerShutdowns(); h.ctx.Err() == nil {
			h.d.Debugf("cannot register for corosync's shutdown requests: %v", err)
		}
		_ = h.d.Env.Clock.Sleep(h.ctx, vetoPause)
	}
}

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
		if ev.TimedOut {
			continue
		}
		joined := true
		if err := h.d.Loop.Do(h.ctx, func() { joined = h.Core().Info().Joined }); err != nil {
			return err
		}
		if joined {
			h.d.Debugf("no to cman shutdown")
		}
		if err := c.ReplyToShutdown(h.ctx, !joined); err != nil {
			return err
		}
	}
}
