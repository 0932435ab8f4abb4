package fencing

import (
	"log/slog"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// externalFence is the report of a fence_node on this node. It is kept until its node is a victim, or until it
// expires.
type externalFence struct {
	node  cluster.NodeID
	ring  uint64
	until time.Time
}

// sendExternalFences passes the reports of fence_node on, once their nodes are victims. This node sends them before
// its kindStart, so the master has not begun to fence.
func (c *Core) sendExternalFences() {
	member := c.localMember() != nil
	var remaining []externalFence
	for _, x := range c.externalFences {
		switch {
		case member && c.state.victim(x.node) != nil:
			c.send(command{kind: kindExternal, node: x.node, externalRing: x.ring})
		case c.now.Before(x.until):
			remaining = append(remaining, x)
		}
	}
	c.externalFences = remaining
}

func (c *Core) acknowledge(name string) {
	for _, v := range c.state.victims {
		if !strings.EqualFold(c.nodeName(v.node), name) {
			continue
		}
		if !c.ready() || c.localMember() == nil {
			c.log(slog.LevelWarn, "override of %s ignored: this node is not in the fence domain", name)
			return
		}
		c.send(command{kind: kindOverride, node: v.node, failureID: v.failureID})
		return
	}
	c.log(slog.LevelDebug, "override of %q ignored: no such victim", name)
}

func (c *Core) setOverride(open bool) {
	if c.work.overrideOpen != open {
		c.work.overrideOpen = open
		c.actions = append(c.actions, Override{open})
	}
}
