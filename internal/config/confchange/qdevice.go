// This file classifies a change of the quorum device on the network.

package confchange

import "github.com/haobox/haobox/internal/config"

// qdevice compares the quorum devices on the network. corosync-qdevice ignores a reload, so each change restarts it.
func (c *comparison) qdevice() {
	was, now := c.old.Qdevice, c.next.Qdevice
	if config.SameQdevice(was, now) {
		return
	}
	// Two corosync-qnetd could each vote for one side of a split, so all members stop before the first one starts.
	what, how := "the quorum device changes", "corosync-qdevice stops on all members, and then starts again"
	steps := []Step{StopQdevice, InstallCertificate, Write, Take, Reload, StartQdevice, Settle}
	// fenced must have its rule for a fence race for as long as corosync has two_node.
	switch {
	case was == nil:
		what, how = "the quorum device is added", "the votes change, and corosync-qdevice starts on all members"
		steps = []Step{InstallCertificate, Write, Reload, Take, StartQdevice, Settle}
	case now == nil:
		what, how = "the quorum device is removed", "the votes change, and corosync-qdevice stops on all members"
		steps = []Step{InstallCertificate, Write, Take, Reload, StopQdevice, Settle}
	}
	switch {
	case c.live.Kept:
		c.add(Live, what, "restart or stop corosync-qdevice yourself, because you maintain corosync.conf")
	case c.old.Quorumd != nil || c.next.Quorumd != nil:
		c.Refuse("the change switches between a quorum disk and a quorum device", inTwoChanges)
	case was != nil && totalVotes(c.old)-c.memberVotes(c.old) >= c.old.Quorum(0):
		c.Refuse(what+", but the nodes that are not members could still get quorum from the old one",
			"start them first")
	case now != nil && c.memberVotes(c.next) < c.next.Quorum(0):
		c.Refuse(what+", and the members would have no quorum until it votes", "start the other nodes first")
	case c.live.Alone:
		c.steps(what, how, false)
	case !c.live.Systemd:
		c.Refuse(what+", and systemd is not running here to start and stop corosync-qdevice", stopAll)
	default:
		c.Steps = steps
		c.steps(what, how, true)
	}
}
