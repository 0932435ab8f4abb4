package fencing

import (
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// external is the word of fence_node on this node, until its node is a victim.
type external struct {
	node  cluster.NodeID
	ring  uint64
	until time.Time
}

// tellExternal passes the word of fence_node on, once its node is a victim. That
// is before this node says that it is ready for the change, so that nobody has
// begun to fence.
func (c *Core) tellExternal() {
	member := c.mine() != nil
	c.external = slices.DeleteFunc(c.external, func(x external) bool {
		if member && c.st.victim(x.node) != nil {
			c.send(command{kind: kindExternal, node: x.node, ring: x.ring})
			return true
		}
		return !c.now.Before(x.until)
	})
}

func (c *Core) ack(name string) {
	for _, v := range c.st.victims {
		if !strings.EqualFold(c.name(v.node), name) {
			continue
		}
		if !c.ready() || c.mine() == nil {
			c.log(slog.LevelWarn, "override of %s ignored: this node is not in the fence domain", name)
			return
		}
		c.send(command{kind: kindOverride, node: v.node, id: v.id})
		return
	}
	c.log(slog.LevelDebug, "override of %q ignored: no such victim", name)
}

func (c *Core) setOverride(open bool) {
	if c.work.override != open {
		c.work.override = open
		c.out = append(c.out, Override{open})
	}
}
