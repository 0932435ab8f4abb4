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

// logState is what the log already says, so that no line is repeated.
type logState struct {
	domain []cluster.NodeID
	ring   cluster.RingID
	// ringPending says that the domain has changed, and its ring is not in the log yet.
	ringPending bool
	// notQuorate says that the log has mentioned the lack of quorum in this change.
	notQuorate bool
	// counts is the end of the lines send_start and send_complete of the newest change.
	counts string
}

func (c *Core) log(level slog.Level, format string, args ...any) {
	c.actions = append(c.actions, Log{level, fmt.Sprintf(format, args...)})
}

// logTransitions logs what happened to the state.
func (c *Core) logTransitions() {
	c.logDomain()
	// Who came and went, then the sum of it, then what follows from it.
	joined, removed, failed := 0, 0, 0
	for _, n := range c.state.transitions {
		switch n.kind {
		case memberJoined:
			joined++
			c.log(slog.LevelDebug, "add_change cg %d joined nodeid %d", c.state.changeSeq, n.node)
		case memberLeft:
			removed++
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 2", c.state.changeSeq, n.node)
		case nodeFailed:
			removed, failed = removed+1, failed+1
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 3", c.state.changeSeq, n.node)
		case daemonFailed:
			removed, failed = removed+1, failed+1
			c.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 5", c.state.changeSeq, n.node)
		}
	}
	if joined+removed > 0 {
		c.log(slog.LevelDebug, "add_change cg %d m %d j %d r %d f %d",
			c.state.changeSeq, len(c.state.members), joined, removed, failed)
	}
	for _, n := range c.state.transitions {
		switch n.kind {
		case victimAdded:
			c.log(slog.LevelDebug, "add_victims node %d", n.node)
		case outsiderFailed:
			c.log(slog.LevelInfo,
				"node %d failed outside the fence domain: it is not fenced, and its state is unknown", n.node)
		case victimEnded:
			if j := c.job(n.node); j != nil && (n.how == api.HowMember || n.how == api.HowExternal) {
				c.log(slog.LevelDebug, "averting fence of node %s cluster member %d cpg member %d external %d",
					c.nodeName(n.node),
					bit(c.engine.has(n.node)), bit(hasNode(c.replica.View(), n.node)), bit(n.how == api.HowExternal))
			}
		}
	}
	c.state.transitions = nil
}

// logDomain logs a change of the domain as the original does, which has a
// group of its own for it. Nodes outside hear nothing of that group.
func (c *Core) logDomain() {
	now := memberIDs(c.state.members)
	before := c.logged.domain
	if slices.Equal(now, before) {
		return
	}
	c.logged.domain = now
	if !slices.Contains(now, c.self.Node) && !slices.Contains(before, c.self.Node) {
		return
	}
	without := func(a, b []cluster.NodeID) []cluster.NodeID {
		return slices.DeleteFunc(slices.Clone(a), func(id cluster.NodeID) bool { return slices.Contains(b, id) })
	}
	joined, left := without(now, before), without(before, now)
	c.log(slog.LevelDebug, "fenced:default conf %d %d %d memb%s join%s left%s",
		len(now), len(joined), len(left), formatIDs(now), formatIDs(joined), formatIDs(left))
	c.logged.ringPending = true
}

// logRing logs the ring in which the domain is now: until then it was in the
// last one.
func (c *Core) logRing() {
	v := c.replica.View()
	if old := c.logged.ring; old != v.Ring && old != (cluster.RingID{}) {
		c.log(slog.LevelDebug, "check_ringid cluster %d cpg %d:%d", c.engine.members.Ring.Seq, old.Node, old.Seq)
	}
	c.logged.ring = v.Ring
	if c.logged.ringPending {
		c.logged.ringPending = false
		c.log(slog.LevelDebug, "fenced:default ring %d:%d %d memb%s",
			v.Ring.Node, v.Ring.Seq, len(c.logged.domain), formatIDs(c.logged.domain))
	}
}

// logReceived logs a command of size bytes before it is applied.
func (c *Core) logReceived(from cluster.Member, cmd command, size int) {
	switch cmd.kind {
	case kindStart:
		c.log(slog.LevelDebug, "receive_start %d:%d len %d", from.Node, cmd.changeSeq, size)
		if cmd.changeSeq == c.state.changeSeq {
			c.log(slog.LevelDebug, "match_change %d:%d matches cg %d", from.Node, cmd.changeSeq, c.state.changeSeq)
		}
	case kindComplete:
		c.log(slog.LevelDebug, "receive_complete %d:%d len %d", from.Node, cmd.changeSeq, size)
	case kindVictimDone:
		c.log(slog.LevelDebug, "receive_victim_done %d:%d flags 2 len %d", from.Node, c.state.changeSeq, size)
	}
}

// logApplied logs the effect of a command. released says that it removed a victim.
func (c *Core) logApplied(from cluster.Member, cmd command, released bool) {
	switch {
	case cmd.kind == kindVictimDone && released:
		c.log(slog.LevelDebug, "receive_victim_done %d:%d remove victim %d time %d how %d",
			from.Node, c.state.changeSeq, cmd.node, cmd.op.End.Unix(), cmd.how)
	case cmd.kind == kindOverride && released:
		c.log(slog.LevelWarn, "fence %s overridden by administrator intervention", c.nodeName(cmd.node))
	case cmd.kind == kindDisarm && c.disarmed():
		c.log(slog.LevelWarn, "disarmed until %s: nobody is fenced (%s)",
			cmd.disarmUntil.Format(time.RFC3339), cmd.disarmedBy)
	case cmd.kind == kindDisarm:
		c.log(slog.LevelInfo, "armed: failed nodes are fenced")
	}
}

func formatIDs(list []cluster.NodeID) string {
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
