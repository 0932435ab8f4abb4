package fencing

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// logged is what the log already says, so that no line is repeated.
type logged struct {
	domain     []cluster.NodeID
	ring       cluster.RingID
	open       bool // the domain changed, and its ring is not in the log yet
	notQuorate bool
	counts     string // of the newest change
}

func (c *Core) log(level slog.Level, format string, args ...any) {
	c.out = append(c.out, Log{level, fmt.Sprintf(format, args...)})
}

// logNotes logs what happened to the state.
func (c *Core) logNotes() {
	c.logDomain()
	// Who came and went, then the sum of it, then what follows from it.
	joined, removed, failed := 0, 0, 0
	for _, n := range c.st.notes {
		switch n.kind {
		case noteJoined:
			joined++
			c.log(slog.LevelDebug, "add_change cg %d joined nodeid %d", c.st.change, n.node)
		case noteLeft:
			removed++
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 2", c.st.change, n.node)
		case noteDown:
			removed, failed = removed+1, failed+1
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 3", c.st.change, n.node)
		case noteProcess:
			removed, failed = removed+1, failed+1
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 5", c.st.change, n.node)
		}
	}
	if joined+removed > 0 {
		c.log(slog.LevelDebug, "add_change cg %d m %d j %d r %d f %d",
			c.st.change, len(c.st.domain), joined, removed, failed)
	}
	for _, n := range c.st.notes {
		switch n.kind {
		case noteVictim:
			c.log(slog.LevelDebug, "add_victims node %d", n.node)
		case noteOutside:
			c.log(slog.LevelInfo,
				"node %d failed outside the fence domain: it is not fenced, and its state is unknown", n.node)
		case noteDone:
			if j := c.job(n.node); j != nil && (n.how == api.HowMember || n.how == api.HowExternal) {
				c.log(slog.LevelDebug, "averting fence of node %s cluster member %d cpg member %d external %d",
					c.name(n.node),
					bit(c.engine.has(n.node)), bit(hasNode(c.replica.View(), n.node)), bit(n.how == api.HowExternal))
			}
		}
	}
	c.st.notes = nil
}

// logDomain logs a change of the domain as the original does, which has a
// group of its own for it. Nodes outside hear nothing of that group.
func (c *Core) logDomain() {
	now := nodes(c.st.domain)
	before := c.said.domain
	if slices.Equal(now, before) {
		return
	}
	c.said.domain = now
	if !slices.Contains(now, c.self.Node) && !slices.Contains(before, c.self.Node) {
		return
	}
	without := func(a, b []cluster.NodeID) []cluster.NodeID {
		return slices.DeleteFunc(slices.Clone(a), func(id cluster.NodeID) bool { return slices.Contains(b, id) })
	}
	joined, left := without(now, before), without(before, now)
	c.log(slog.LevelDebug, "fenced:default conf %d %d %d memb%s join%s left%s",
		len(now), len(joined), len(left), ids(now), ids(joined), ids(left))
	c.said.open = true
}

// logRing logs the ring in which the domain is now: until then it was in the
// last one.
func (c *Core) logRing() {
	v := c.replica.View()
	if old := c.said.ring; old != v.Ring && old != (cluster.RingID{}) {
		c.log(slog.LevelDebug, "check_ringid cluster %d cpg %d:%d", c.engine.members.Ring.Seq, old.Node, old.Seq)
	}
	c.said.ring = v.Ring
	if c.said.open {
		c.said.open = false
		c.log(slog.LevelDebug, "fenced:default ring %d:%d %d memb%s",
			v.Ring.Node, v.Ring.Seq, len(c.said.domain), ids(c.said.domain))
	}
}

// logReceived logs a command of size bytes before it is applied.
func (c *Core) logReceived(from cluster.Member, cmd command, size int) {
	switch cmd.kind {
	case kindStart:
		c.log(slog.LevelDebug, "receive_start %d:%d len %d", from.Node, cmd.change, size)
		if cmd.change == c.st.change {
			c.log(slog.LevelDebug, "match_change %d:%d matches cg %d", from.Node, cmd.change, c.st.change)
		}
	case kindComplete:
		c.log(slog.LevelDebug, "receive_complete %d:%d len %d", from.Node, cmd.change, size)
	case kindDone:
		c.log(slog.LevelDebug, "receive_victim_done %d:%d flags 2 len %d", from.Node, c.st.change, size)
	}
}

// logApplied logs the effect of a command. released says that it removed a victim.
func (c *Core) logApplied(from cluster.Member, cmd command, released bool) {
	switch {
	case cmd.kind == kindDone && released:
		c.log(slog.LevelDebug, "receive_victim_done %d:%d remove victim %d time %d how %d",
			from.Node, c.st.change, cmd.node, cmd.op.End.Unix(), cmd.how)
	case cmd.kind == kindOverride && released:
		c.log(slog.LevelWarn, "fence %s overridden by administrator intervention", c.name(cmd.node))
	case cmd.kind == kindDisarm && c.disarmed():
		c.log(slog.LevelWarn, "disarmed until %s: nobody is fenced (%s)", cmd.until.Format(time.RFC3339), cmd.by)
	case cmd.kind == kindDisarm:
		c.log(slog.LevelInfo, "armed: failed nodes are fenced")
	}
}

func ids(list []cluster.NodeID) string {
	var b strings.Builder
	for _, id := range list {
		fmt.Fprintf(&b, " %d", id)
	}
	return b.String()
}

func bit(b bool) int {
	if b {
		return 1
	}
	return 0
}

func seconds(d time.Duration) int {
	if d == Forever {
		return -1
	}
	return int(d / time.Second)
}
