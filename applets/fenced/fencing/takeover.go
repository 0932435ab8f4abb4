// The domain is the group of the fence daemons of all nodes. A victim is a node that has to be fenced, and the master
// is the one member that fences. All members, including the sender, receive each command in the same order. A change
// is the step in which they agree on the members and the master. In a fence race, both sides of a split try to fence
// each other, and take turns.

package fencing

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/internal/cluster"
)

// rollCall lets the domain go on without a member whose fence daemon hangs, and is not restarted. Every change waits
// for all members, so that daemon would otherwise hold up all fencing.
//
// Once a victim has waited for a while, each member sends kindPresent again and again. A member that sends nothing
// while several of those return to their sender is marked as unresponsive. That is a change of the domain, which does
// not wait for that member, and has another master.
//
//   - It counts messages and not time, so a pause of this node or of the ring makes nobody unresponsive.
//   - The member is not fenced, and no victim ends. The new master repeats the attempts, as after a master's failure.
//   - The member reads of the change before it can take part in it, so there are never two masters of one change.
//   - Nobody is marked while a fence race may be under way, because a new master would shift the turns of its side.
type rollCall struct {
	*link

	// nextAt is when this node sends its next kindPresent. It is zero while there is no need.
	nextAt time.Time
	// missed counts, for each other member, this node's kindPresent that have returned since its last command.
	missed map[cluster.Member]int
}

const (
	// presenceDelay is how long a victim waits before the first kindPresent. Our choice: most are off by then.
	presenceDelay = 5 * time.Second
	// presencePause is between two of them, and missedLimit is how many a member may miss. Our choice: together they
	// take as long as the default token timeout.
	presencePause = 2 * time.Second
	missedLimit   = 5
)

// advance sends kindPresent if it is due, and if the previous one has come back (sent.present). An unresponsive member
// also sends it to end its mark.
func (rc *rollCall) advance() {
	mine := rc.localMember()
	if mine == nil || !rc.isNeeded(mine) {
		rc.nextAt, rc.missed = time.Time{}, nil
		return
	}
	if rc.nextAt.IsZero() {
		rc.nextAt, rc.missed = rc.now.Add(presenceDelay), map[cluster.Member]int{}
	}
	nobodyToCall := len(rc.state.Members) < 2 && !mine.Unresponsive
	if rc.sent.present || nobodyToCall {
		return
	}
	if rc.now.Before(rc.nextAt) {
		rc.wakeAt(rc.nextAt)
		return
	}
	rc.sent.present, rc.nextAt = true, rc.now.Add(presencePause)
	rc.send(presentMsg{Unresponsive: rc.findUnresponsive(mine)})
}

// isNeeded reports whether a victim is waiting, or this node has a mark to end.
func (rc *rollCall) isNeeded(mine *member) bool {
	return len(rc.state.Victims) > 0 || mine.Unresponsive
}

// detectStall notes that this node's kindPresent has not come back by the time of the next one. The ring is standing
// still then, so a daemon that is restarting gets more time before its node is fenced.
func (rc *rollCall) detectStall() {
	overdue := !rc.nextAt.IsZero() && rc.now.After(rc.nextAt)
	if rc.sent.present && overdue {
		rc.stalledAt = rc.now
	}
}

// findUnresponsive returns a member that is to be marked as unresponsive, and logs that. It returns the zero Member
// if there is none. If this node is marked itself, it also names a member that is marked already. applyPresent then
// ends this node's mark, so that a working daemon takes the place of the one that hangs.
func (rc *rollCall) findUnresponsive(mine *member) cluster.Member {
	racing := slices.ContainsFunc(rc.state.Victims, func(v victim) bool { return rc.cfg.isRace(&v) })
	if racing || !rc.engine.quorate() {
		return cluster.Member{}
	}
	for _, m := range rc.state.Members {
		daemon := cluster.Member{Node: m.Node, Instance: m.Instance}
		worthNaming := !m.Unresponsive || mine.Unresponsive
		if rc.missed[daemon] >= missedLimit && worthNaming {
			rc.log(slog.LevelWarn, "fenced on %s does not answer; fencing continues without it", rc.nodeName(m.Node))
			return daemon
		}
	}
	return cluster.Member{}
}

// received takes each command of the group. Any command shows that its sender is alive. The return of this node's own
// kindPresent counts as one miss for every other member.
func (rc *rollCall) received(from cluster.Member, m message) {
	delete(rc.missed, from)
	if from != rc.self || m.kind() != kindPresent {
		return
	}
	rc.sent.present = false
	for _, x := range rc.state.Members {
		if x.Node != rc.self.Node && rc.missed != nil {
			rc.missed[cluster.Member{Node: x.Node, Instance: x.Instance}]++
		}
	}
}

// applyPresent applies a kindPresent to the shared state. self is the member that has sent it, which need not be this
// node. It marks the member that the command names, unless that daemon has been restarted since. The sender's own mark
// ends when that interrupts no master: there is no victim, or the sender is needed in the place of another member.
func (s *state) applyPresent(self *member, c presentMsg) {
	changed := false
	other := s.member(c.Unresponsive.Node)
	named := other != nil && other.Instance == c.Unresponsive.Instance
	if named && !other.Unresponsive {
		s.noteLostMaster([]cluster.NodeID{other.Node})
		other.Unresponsive, changed = true, true
	}
	interruptsNoMaster := named || len(s.Victims) == 0
	if self.Unresponsive && interruptsNoMaster {
		self.Unresponsive, changed = false, true
	}
	if changed {
		s.ChangeSeq++
	}
}

// responsiveMembers returns the members that a change waits for, and among which it chooses the master. If all are
// marked, it returns all.
func (s *state) responsiveMembers() []member {
	marked := func(m member) bool { return m.Unresponsive }
	if !slices.ContainsFunc(s.Members, marked) {
		return s.Members // That is the rule, and each step of a change asks.
	}
	some := slices.DeleteFunc(slices.Clone(s.Members), marked)
	if len(some) == 0 {
		return s.Members
	}
	return some
}
