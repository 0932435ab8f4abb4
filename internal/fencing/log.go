package fencing

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/phrase"
)

// domainLog writes the log lines of the original fenced about changes of the domain, which scripts and people know. It
// remembers what the log already says, so that no line is repeated. It decides nothing.
type domainLog struct {
	*link
	fencer *fencer

	domain []cluster.NodeID
	ring   cluster.RingID
	// ringPending says that the domain has changed, and its ring is not in the log yet.
	ringPending bool
}

// logTransitions logs what happened to the state.
func (dl *domainLog) logTransitions() {
	dl.logDomain()
	// Who came and went, then the sum of it, then what follows from it.
	joined, removed, failed := 0, 0, 0
	for _, n := range dl.state.transitions {
		switch n.kind {
		case memberJoined:
			joined++
			dl.log(slog.LevelDebug, "add_change cg %d joined nodeid %d", dl.state.ChangeSeq, n.node)
		case memberLeft:
			removed++
			dl.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 2", dl.state.ChangeSeq, n.node)
		case nodeFailed:
			removed, failed = removed+1, failed+1
			dl.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 3", dl.state.ChangeSeq, n.node)
		case daemonFailed:
			removed, failed = removed+1, failed+1
			dl.log(slog.LevelDebug, "add_change cg %d remove nodeid %d reason 5", dl.state.ChangeSeq, n.node)
		}
	}
	if joined+removed > 0 {
		dl.log(slog.LevelDebug, "add_change cg %d m %d j %d r %d f %d",
			dl.state.ChangeSeq, len(dl.state.Members), joined, removed, failed)
	}
	for _, n := range dl.state.transitions {
		switch n.kind {
		case victimAdded:
			dl.log(slog.LevelDebug, "add_victims node %d", n.node)
		case outsiderFailed:
			dl.log(slog.LevelInfo,
				"node %d failed outside the fence domain: it is not fenced, and its state is unknown", n.node)
		case victimEnded:
			averted := n.how == api.HowMember || n.how == api.HowExternal
			if averted && dl.fencer.job(n.node) != nil {
				dl.log(slog.LevelDebug, "averting fence of node %s cluster member %d cpg member %d external %d",
					dl.nodeName(n.node), phrase.Bit(dl.engine.has(n.node)),
					phrase.Bit(hasNode(dl.replica.View(), n.node)), phrase.Bit(n.how == api.HowExternal))
			}
		}
	}
	dl.state.transitions = nil
}

// logDomain logs a change of the domain as the original does, which has a
// group of its own for it. Nodes outside hear nothing of that group.
func (dl *domainLog) logDomain() {
	now := memberIDs(dl.state.Members)
	before := dl.domain
	if slices.Equal(now, before) {
		return
	}
	dl.domain = now
	if !slices.Contains(now, dl.self.Node) && !slices.Contains(before, dl.self.Node) {
		return
	}
	without := func(a, b []cluster.NodeID) []cluster.NodeID {
		return slices.DeleteFunc(slices.Clone(a), func(id cluster.NodeID) bool { return slices.Contains(b, id) })
	}
	joined, left := without(now, before), without(before, now)
	dl.log(slog.LevelDebug, "fenced:default conf %d %d %d memb%s join%s left%s",
		len(now), len(joined), len(left), formatIDs(now), formatIDs(joined), formatIDs(left))
	dl.ringPending = true
}

// logRing logs the ring in which the domain is now: until then it was in the
// last one.
func (dl *domainLog) logRing() {
	v := dl.replica.View()
	if old := dl.ring; old != v.Ring && old != (cluster.RingID{}) {
		dl.log(slog.LevelDebug, "check_ringid cluster %d cpg %d:%d", dl.engine.members.Ring.Seq, old.Node, old.Seq)
	}
	dl.ring = v.Ring
	if dl.ringPending {
		dl.ringPending = false
		dl.log(slog.LevelDebug, "fenced:default ring %d:%d %d memb%s",
			v.Ring.Node, v.Ring.Seq, len(dl.domain), formatIDs(dl.domain))
	}
}

// logReceived logs a command of size bytes before it is applied.
func (dl *domainLog) logReceived(from cluster.Member, cmd command, size int) {
	switch cmd.Kind {
	case kindStart:
		dl.log(slog.LevelDebug, "receive_start %d:%d len %d", from.Node, cmd.ChangeSeq, size)
		if cmd.ChangeSeq == dl.state.ChangeSeq {
			dl.log(slog.LevelDebug, "match_change %d:%d matches cg %d", from.Node, cmd.ChangeSeq, dl.state.ChangeSeq)
		}
	case kindComplete:
		dl.log(slog.LevelDebug, "receive_complete %d:%d len %d", from.Node, cmd.ChangeSeq, size)
	case kindVictimDone:
		dl.log(slog.LevelDebug, "receive_victim_done %d:%d flags 2 len %d", from.Node, dl.state.ChangeSeq, size)
	}
}

// logApplied logs the effect of a command. released says that it removed a victim.
func (dl *domainLog) logApplied(from cluster.Member, cmd command, released bool) {
	switch {
	case cmd.Kind == kindVictimDone && released:
		dl.log(slog.LevelDebug, "receive_victim_done %d:%d remove victim %d time %d how %d",
			from.Node, dl.state.ChangeSeq, cmd.Node, cmd.Op.End.Unix(), cmd.How)
	case cmd.Kind == kindOverride && released:
		dl.log(slog.LevelWarn, "fence %s overridden by administrator intervention", dl.nodeName(cmd.Node))
	case cmd.Kind == kindMaintenance && dl.inMaintenance():
		dl.log(slog.LevelWarn, "maintenance mode is on until %s: fencing is suspended (%s)",
			dl.shownEnd(cmd.MaintenanceUntil).Format(time.RFC3339), cmd.MaintenanceBy)
	case cmd.Kind == kindMaintenance:
		dl.log(slog.LevelInfo, "maintenance mode is off: failed nodes will be fenced")
	}
}

func formatIDs(list []cluster.NodeID) string {
	var b strings.Builder
	for _, id := range list {
		fmt.Fprintf(&b, " %d", id)
	}
	return b.String()
}

func seconds(d time.Duration) int {
	if d == Forever {
		return -1
	}
	return int(d / time.Second)
}
