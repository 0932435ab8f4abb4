// This file classifies changes of the quorum disk and of the votes. It protects two things:
//
//   - The members keep quorum during and after the change, because all services stop without it.
//   - The change does not let two parts of the cluster have quorum at once.
//
// "Disk votes" are those of the quorum disk or of the quorum device on the network. In the mode master-wins, only the
// node that is the master of the disk gets them.
//
// Config.Quorum takes the votes that are present, because more votes than expected raise the quorum. Quorum(0) is thus
// the quorum that follows from the file alone.
//
// A comparison has the two files, old and next, and the running cluster, live. Each difference is refused, or added as
// Live (activating the file is enough) or as Steps (the activation has to carry out c.Steps in order). live.Alone says
// that a daemon reloads the file by itself, so that nobody could carry out steps.

package confchange

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/conf/config"
)

const regainQuorum = `start the other nodes, or see "haobox status" for how to continue without them`

// disk compares the quorum disks, with the values that follow from the token and the nodes.
func (c *comparison) disk() {
	was, now := c.old.Quorumd, c.next.Quorumd
	if now != nil && c.live.DiskFault != nil {
		c.Refuse("qdiskd would not start", c.live.DiskFault.Error())
		return
	}
	if was == nil && now == nil {
		return
	}
	switch {
	case was == nil:
		// These steps replace the usual ones. The daemons take the new file (Take) only after corosync has loaded it
		// (Reload). While corosync still has two_node, both sides of a split have quorum, and fenced needs the rule of
		// the old file for which side fences first.
		c.Steps = []Step{StartDisk, AwaitDisk, Write, Reload, Take, Settle}
		c.addQdiskdSteps("the quorum disk is added",
			"qdiskd starts on all members, and the votes change when it has a master")
	case now == nil:
		c.addSteps("the quorum disk is removed", "the votes change, and qdiskd stops on all members")
	case !sameDisk(was, now):
		c.Refuse("the quorum disk is replaced by another one", inTwoChanges)
	case timing(was) != timing(now):
		c.Refuse(fmt.Sprintf("the timing of the quorum disk changes from %s to %s", timing(was), timing(now)),
			"all nodes must use the same timing, and the defaults depend on the token timeout; "+
				"write the old values into <quorumd>, or "+inTwoChanges)
	case c.defersRestart(was, now):
		// This is safe, because fence_qdisk waits by the timeout that its victim has announced.
		c.add(Live, "the default timeout of the watchdog changes", "each qdiskd applies it at its next restart")
	case needsRestart(was, now):
		c.restartDisk()
	case was.Reboot != now.Reboot: // Switching it on needs a restart, so it is being switched off.
		c.add(Live, "reboot of <quorumd> is switched off", "")
	}
}

// sameDisk reports whether two settings lead to the same disk. The device counts only without a label.
func sameDisk(was, now *config.Quorumd) bool {
	if was.Label != now.Label {
		return false
	}
	return now.Label != "" || was.Device == now.Device
}

func timing(q *config.Quorumd) string {
	return fmt.Sprintf("interval=%.0f tko=%d tko_up=%d upgrade_wait=%d master_wait=%d",
		q.Interval.Seconds(), q.TKO, q.TKOUp, q.UpgradeWait, q.MasterWait)
}

// MasterWinsEnds reports whether a running qdiskd leaves the mode master-wins by itself. It does if the mode was only
// a default, and the votes of the disk change (qdisk(5)). Both arguments may be nil.
func MasterWinsEnds(was, now *config.Quorumd) bool {
	if was == nil || now == nil {
		return false
	}
	automatic := was.MasterWins && !was.MasterWinsSet
	return automatic && was.Votes != now.Votes
}

// needsRestart reports whether a running qdiskd would keep an old value (qdisk(5)).
func needsRestart(was, now *config.Quorumd) bool {
	sameHeuristic := func(a, b config.Heuristic) bool {
		a.Elem = b.Elem // The XML elements belong to different files, and must not count.
		return a == b
	}
	switch {
	case !slices.EqualFunc(was.Heuristics, now.Heuristics, sameHeuristic), was.MinScore != now.MinScore:
		return true
	case was.MasterWins != now.MasterWins && !MasterWinsEnds(was, now):
		return true
	case now.Reboot && !was.Reboot: // A running qdiskd can only switch it off.
		return true
	case was.Elem.Get("cman_label") != now.Elem.Get("cman_label"):
		return true
	case was.Fencing != now.Fencing, was.Watchdog != now.Watchdog:
		return true
	}
	return now.Watchdog != "" && was.WatchdogTimeout != now.WatchdogTimeout
}

// defersRestart reports whether a restart of qdiskd would cost the members their quorum, and can wait.
func (c *comparison) defersRestart(was, now *config.Quorumd) bool {
	return needsRestart(was, now) && c.needsDiskVotes() && onlyDefaultTimeout(was, now)
}

// onlyDefaultTimeout reports whether the only reason for a restart of qdiskd is a new default of watchdog_timeout. The
// default grows when a third node is added. That node cannot be a member yet, so the members may need the votes of the
// disk just then.
func onlyDefaultTimeout(was, now *config.Quorumd) bool {
	same := *now
	same.WatchdogTimeout = was.WatchdogTimeout
	return !now.Elem.Has("watchdog_timeout") && !needsRestart(was, &same)
}

// needsDiskVotes reports whether the members would lose quorum without the disk after the change.
func (c *comparison) needsDiskVotes() bool {
	return c.live.Quorate && c.memberVotes(c.next) < c.next.Quorum(0)
}

func (c *comparison) restartDisk() {
	const what = "the change affects quorum disk settings that qdiskd reads only at startup"
	if c.needsDiskVotes() {
		c.Refuse(what+", and the members have no quorum without it", "start the other nodes first")
		return
	}
	c.Steps = append(c.Steps, RestartDisk)
	c.addQdiskdSteps(what, "qdiskd restarts on one member at a time")
}

// addSteps adds a difference that needs steps. It refuses the difference if the node takes the file alone.
func (c *comparison) addSteps(what, how string) {
	if c.live.Alone {
		c.Refuse(what+", which one node cannot do by itself", `on corosync, run "cman_tool version -r"; or `+stopAll)
		return
	}
	c.add(Steps, what, how)
}

// addQdiskdSteps is addSteps for steps that start qdiskd, which needs systemd.
func (c *comparison) addQdiskdSteps(what, how string) {
	if !c.live.Alone && !c.live.Systemd {
		c.Refuse(what+", and systemd is not running here to start qdiskd", stopAll)
		return
	}
	c.addSteps(what, how)
}

// memberVotes is the sum of the votes that a file gives the members.
func (c *comparison) memberVotes(conf *config.Config) (sum int) {
	for _, id := range c.live.Members {
		sum += votesOf(conf, id)
	}
	return sum
}

func votesOf(conf *config.Config, id int) int {
	if n := conf.NodeByID(id); n != nil {
		return n.Votes
	}
	return 0
}

// diskVotes is what the quorum disk or quorum device of a file gives each of so many members. conf is c.old or
// c.next. The number of members matters only in the mode master-wins, where just a sole member is sure of the votes.
func (c *comparison) diskVotes(conf *config.Config, members int) int {
	if conf.Qdevice != nil {
		startedByChange := conf == c.next && c.ChangesQdevice()
		if c.live.DiskAlive || startedByChange {
			return conf.DeviceVotes()
		}
	}
	switch {
	case conf.Quorumd == nil:
		return 0
	case conf.Quorumd.MasterWins && members > 1: // Only the master gets them.
		return 0
	case c.old.Quorumd != nil && !c.live.DiskAlive: // qdiskd should be alive, and is not.
		return 0
	}
	return conf.DeviceVotes()
}

// canLoseNode reports whether the members keep quorum without any one of them.
func (c *comparison) canLoseNode(conf *config.Config) bool {
	left := len(c.live.Members) - 1
	return left > 0 && !slices.ContainsFunc(c.live.Members, func(id int) bool {
		return c.memberVotes(conf)-votesOf(conf, id)+c.diskVotes(conf, left) < conf.Quorum(0)
	})
}

func totalVotes(conf *config.Config) int { return conf.NodeVotes() + conf.DeviceVotes() }

// surplus returns how many votes there are too many to rule out a second quorate part: with 4 votes and a quorum of 2,
// it is 1. It is 0 for a safe configuration. It is also 0 with two_node, where both nodes have quorum on purpose, and
// the one that fences first goes on.
func surplus(conf *config.Config) int {
	if conf.Cman.TwoNode {
		return 0
	}
	// Two parts can both have quorum if there are at least twice as many votes as the quorum.
	return max(0, totalVotes(conf)-2*conf.Quorum(0)+1)
}

// changesVotes reports whether the files differ in a member's votes, or in anything from which the quorum follows.
func (c *comparison) changesVotes() bool {
	old, next := c.old, c.next
	switch {
	case totalVotes(old) != totalVotes(next), old.ExpectedVotes() != next.ExpectedVotes():
		return true
	case old.Cman.TwoNode != next.Cman.TwoNode:
		return true
	}
	return slices.ContainsFunc(c.live.Members, func(id int) bool { return votesOf(old, id) != votesOf(next, id) })
}

// leastVotes returns the lowest sum of the members' votes while the change is under way. The members learn each
// other's new votes one by one, so each member may count with its old or its new votes.
func (c *comparison) leastVotes() int {
	least := c.diskVotes(c.next, len(c.live.Members))
	if c.old.Quorumd != nil && !c.old.Quorumd.MasterWins {
		// master-wins begins only with the restart of qdiskd, which comes last. Until then, each member gets the votes
		// of the disk, as a sole member always does.
		const soleMember = 1
		least = c.diskVotes(c.next, soleMember)
	}
	for _, id := range c.live.Members {
		least += min(votesOf(c.old, id), votesOf(c.next, id))
	}
	return least
}

// votes checks quorum during and after the change.
func (c *comparison) votes() {
	if c.Err() != nil {
		return // The change is already refused, so its votes do not matter.
	}
	old, next := c.old, c.next
	// after is the sum of the members' votes when the change is complete.
	after := c.diskVotes(next, len(c.live.Members)) + c.memberVotes(next)
	needed := next.Quorum(after)
	what := fmt.Sprintf("the members would have %d of %d votes, and quorum would be %d",
		after, totalVotes(next), needed)
	if surplus(next) > surplus(old) { // A configuration that is already unsafe may change, but must not get worse.
		c.Refuse(fmt.Sprintf("two parts of the cluster could both have quorum, with %d of %d votes",
			next.Quorum(0), totalVotes(next)),
			fmt.Sprintf("set expected_votes of <cman> to %d", totalVotes(next)))
		return
	}
	// Even with unchanged votes, the reload of corosync can cost quorum, because it forgets the expected votes that an
	// administrator has lowered with "cman_tool expected".
	reloadEndsQuorum := !c.live.Alone && c.live.Quorate && after < needed
	if !c.changesVotes() && !reloadEndsQuorum {
		return
	}
	// corosync lowers the quorum last, so the votes must reach both the old and the new quorum at all times.
	dipsBelowQuorum := !next.Cman.TwoNode && c.leastVotes() < max(needed, c.live.Needed)
	switch {
	case !c.live.Quorate && after >= needed:
		c.Refuse("the new votes would give quorum to nodes that have none, while others may have it", regainQuorum)
	case c.live.Quorate && after < needed:
		c.Refuse(what, "start the missing nodes first, add one node at a time, or correct expected_votes and two_node")
	case c.live.Quorate && dipsBelowQuorum:
		c.Refuse("the members could lose quorum for a moment while the votes change",
			"start the missing nodes, or take smaller steps")
	case c.canLoseNode(old) && !c.canLoseNode(next):
		c.add(Live, what, "the cluster can no longer survive the loss of a node")
	default:
		c.add(Live, what, "")
	}
}

// CheckReload fails if the members would lose quorum when corosync loads next in place of old, as one of steps. That
// can happen with an unchanged file too, because a reload forgets expected votes that were lowered by hand.
func CheckReload(old, next *config.Config, steps []Step, live Cluster) error {
	c := &comparison{Plan: Plan{Steps: steps}, old: old, next: next, live: live}
	votes := c.diskVotes(next, len(live.Members)) + c.memberVotes(next)
	if needed := next.Quorum(votes); live.Quorate && votes < needed {
		return fmt.Errorf("a reload of corosync would stop all services, because the members would have %d of %d "+
			`votes, and quorum would be %d: start the missing nodes first, or remove them with "haobox node remove"`,
			votes, totalVotes(next), needed)
	}
	return nil
}
