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
func (m *machine) vetoShutdowns() {
	if !localnode.OnCorosync(m.d.Env) {
		return
	}
	for m.ctx.Err() == nil { // A connection that has ended is made again.
		if err := m.answerShutdowns(); m.ctx.Err() == nil {
			m.d.Debugf("cannot register for corosync's shutdown requests: %v", err)
		}
		_ = m.d.Env.Clock.Sleep(m.ctx, vetoPause)
	}
}

func (m *machine) answerShutdowns() error {
	c, err := corosync.DialCfg(m.ctx, corosync.Config{})
	if err != nil {
		return err
	}
	defer c.Close()
	if err := c.TrackShutdown(m.ctx); err != nil {
		return err
	}
	for {
		ev, err := c.Next(m.ctx)
		if err != nil {
			return err
		}
		if ev.TimedOut {
			continue
		}
		joined := true
		if err := m.d.Loop.Do(m.ctx, func() { joined = m.Core().Info().Joined }); err != nil {
			return err
		}
		if joined {
			m.d.Debugf("no to cman shutdown")
		}
		if err := c.ReplyToShutdown(m.ctx, !joined); err != nil {
			return err
		}
	}
}
