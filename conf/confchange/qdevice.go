// This file classifies a change of the quorum device on the network, and orders its steps. corosync-qdevice runs on
// each member, and gets its votes from a corosync-qnetd outside the cluster.
//
// All members finish a step before the next one begins. Write generates corosync.conf, Reload makes corosync read it,
// Take hands the new cluster.conf to haobox's daemons, and Settle waits until they use it.

package confchange

import "github.com/haobox/haobox/conf/config"

// qdevice compares the quorum devices on the network. corosync-qdevice ignores a reload, so each change restarts it.
func (c *comparison) qdevice() {
	was, now := c.old.Qdevice, c.next.Qdevice
	if config.SameQdevice(was, now) {
		return
	}
	// The old and the new corosync-qnetd could each vote for another side of a split. So corosync-qdevice stops on all
	// members before it starts again on any of them.
	what, how := "the quorum device changes", "corosync-qdevice stops on all members, and then starts again"
	steps := []Step{StopQdevice, InstallCertificate, Write, Take, Reload, StartQdevice, Settle}
	// The order of Take and Reload matters in a cluster of two nodes, which has two_node while it has no quorum
	// device. With two_node, both sides of a split have quorum, and fenced needs its rule for which side fences first.
	// So the daemons take a file that drops two_node after corosync, and a file that adds two_node before corosync.
	switch {
	case was == nil:
		what, how = "the quorum device is added", "the votes change, and corosync-qdevice starts on all members"
		steps = []Step{InstallCertificate, Write, Reload, Take, StartQdevice, Settle}
	case now == nil:
		what, how = "the quorum device is removed", "the votes change, and corosync-qdevice stops on all members"
		steps = []Step{InstallCertificate, Write, Take, Reload, StopQdevice, Settle}
	}
	// Quorum(0) is the quorum that follows from the expected votes alone.
	switch {
	case c.live.Kept: // The administrator maintains corosync.conf by hand, so there are no steps.
		c.add(Live, what, "restart or stop corosync-qdevice yourself, because you maintain corosync.conf")
	case c.old.Quorumd != nil || c.next.Quorumd != nil:
		c.Refuse("the change switches between a quorum disk and a quorum device", inTwoChanges)
	case was != nil && totalVotes(c.old)-c.memberVotes(c.old) >= c.old.Quorum(0):
		c.Refuse(what+", but the nodes that are not members could still get quorum from the old one",
			"start them first")
	case now != nil && c.memberVotes(c.next) < c.next.Quorum(0):
		c.Refuse(what+", and the members would have no quorum until it votes", "start the other nodes first")
	case c.live.Alone:
		// A daemon is reloading the file without the other members, so nobody would carry out the steps. In that
		// case, addSteps refuses the change.
		c.addSteps(what, how)
	case !c.live.Systemd:
		c.Refuse(what+", and systemd is not running here to start and stop corosync-qdevice", stopAll)
	default:
		c.Steps = steps
		c.addSteps(what, how)
	}
}
