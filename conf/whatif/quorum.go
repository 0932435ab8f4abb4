// This file works out which members would have quorum after an event. The Arbiter is the quorum disk or the quorum
// device, whose votes break a tie. Members can count on those votes only if they still reach the Arbiter's site, and
// if the Arbiter does not prefer the other side of a split. "left" are always the members that remain.
//
// A question is a cluster together with an event. An Answer collects gaps (Answer.lack), which are reasons why the
// cluster would not survive, and conditions (Answer.assume), on which its survival depends. HostLoss and SiteLoss are
// failures of the place in Event.Name. LinkLoss cuts that site off, and Split cuts some nodes off; both sides of such
// a cut keep running.

package whatif

import (
	"fmt"
	"slices"
)

// addDisk is the remedy for most gaps in a layout.
const addDisk = `add a quorum disk at a third site with "haobox quorum disk add"`

// isSite reports whether a name is that of a site with nodes.
func (q question) isSite(name string) bool { return slices.Contains(group(q.Nodes).sites(), name) }

// reach says whether some members would still reach the place of the Arbiter, and on what condition. left must not
// be empty. The Arbiter is out of reach if it is in the place that the event names, unless a case below says more.
func (q question) reach(left group) (reached bool, condition string) {
	e, at := q.event, q.Arbiter.Site
	switch {
	// Only a host is lost, and not its site. An Arbiter whose place is unknown is taken to be elsewhere.
	case e.Kind == HostLoss && !q.wholeSite():
		return at != e.Name, ""
	case !slices.Contains([]Kind{SiteLoss, LinkLoss, HostLoss}, e.Kind): // The event affects only nodes.
		return true, ""
	case at == "" && q.Arbiter.Disk: // cluster.conf does not say where the Arbiter is.
		return true, "the disk is at a third site"
	case at == "":
		return true, "the quorum device is at a third site"
	case q.sparesArbiter: // The question is about a cut after which both sides still reach it.
		return true, ""
	// The side that is cut off reaches an Arbiter in its own site, or at a place without nodes. left is one side of
	// the cut, so any of its nodes tells which.
	case e.Kind == LinkLoss && left[0].Site == e.Name:
		return at == e.Name || !q.isSite(at), ""
	}
	return at != e.Name, ""
}

// wholeSite reports whether the host of the event stands for a site: a node that can run on only one host has the name
// of the lost host as its site.
func (q question) wholeSite() bool {
	return slices.ContainsFunc(q.Nodes, func(n Node) bool { return n.Site == q.event.Name && len(n.Hosts) == 1 })
}

// allUseArbiter reports whether each of some members could get the Arbiter's votes. Each node counts the votes for
// itself, so one that does not get them has no quorum even if the others do.
func (q question) allUseArbiter(g group) bool {
	return !slices.ContainsFunc(g, func(n Node) bool { return q.States[n.Name].NoArbiter })
}

// checkQuorum reports whether some members would have quorum, if no others compete for the Arbiter. It adds the gap or
// the condition to a.
func (q question) checkQuorum(a *Answer, left group) bool {
	arbiter, votes := q.Arbiter, left.votes()
	if votes >= q.Quorum {
		return true
	}
	// With the algorithm ffsplit, a quorum device votes only for at least half of the nodes.
	if !arbiter.NeedsHalf || 2*len(left) >= len(q.Nodes) {
		votes += arbiter.Votes
	}
	switch reached, condition := q.reach(left); {
	case votes < q.Quorum:
		a.lack(OfQuorum, q.tooFew(votes), q.moreVotes())
	case !reached:
		a.lack(OfQuorum, "the others need "+arbiter.noun()+", which is in site "+arbiter.Site,
			"move it to a third site")
	case !q.allUseArbiter(left) && arbiter.Disk:
		a.lack(OfQuorum, "the others need the quorum disk, and it does not work on every node", "")
	case !q.allUseArbiter(left):
		a.lack(OfQuorum, "the others need the quorum device, and it is not voting on all of them", "")
	default:
		a.assume(condition, q.unrivalled(left))
		return true
	}
	return false
}

// IfNoRival is the condition of survivors that a quorum device would not prefer to the nodes that are missing already.
const IfNoRival = "no missing node is running behind a broken link"

// unrivalled returns IfNoRival if the quorum device might give its votes to the nodes that are offline now, and
// otherwise "". Such a node may be running behind a broken link, for example because it was fenced and has booted
// since. corosync-qnetd still counts it, and chooses a side again whenever the members change.
func (q question) unrivalled(left group) (condition string) {
	offline := group(q.Nodes).where(func(n Node) bool { return q.States[n.Name].Offline })
	if q.Arbiter.Disk || q.favours(left, offline) {
		return ""
	}
	return IfNoRival
}

func (q question) tooFew(votes int) string {
	if q.event.Kind == LinkLoss || q.event.Kind == Split {
		return fmt.Sprintf("neither side has the %d votes for quorum", q.Quorum)
	}
	return fmt.Sprintf("the others have only %d of the %d votes for quorum", votes, q.Quorum)
}

// moreVotes returns the remedy for too few votes.
func (q question) moreVotes() string {
	switch offline := group(q.Nodes).where(func(n Node) bool { return q.States[n.Name].Offline }); {
	case len(offline) > 0:
		return "bring " + list(offline.names()) + " back"
	case q.Arbiter.Disk:
		return "give the quorum disk one vote less than all nodes have together"
	case q.Arbiter.Votes > 0:
		return "spread the nodes evenly"
	}
	return addDisk
}

// winners returns the sides of a cut that may go on. If neither can, it returns one of them.
func (q question) winners(x, y group) []group {
	sides := slices.DeleteFunc([]group{x, y}, func(g group) bool { return len(g) == 0 })
	quorate := slices.DeleteFunc(slices.Clone(sides), func(g group) bool { return g.votes() < q.Quorum })
	if len(quorate) > 0 {
		return quorate // With two_node these are both, and the fence race decides.
	}
	// The Arbiter decides. near has the sides that reach it, and have a node that can get its votes.
	near := slices.DeleteFunc(slices.Clone(sides), func(g group) bool {
		reached, _ := q.reach(g)
		return !reached || !slices.ContainsFunc(g, func(n Node) bool { return !q.States[n.Name].NoArbiter })
	})
	switch {
	case len(near) == 0 || q.Arbiter.Votes == 0: // Neither can. checkQuorum says why for the side that is returned.
		return sides[:1]
	case len(near) == 1:
		return near
	case q.favours(x, y):
		return []group{x}
	case q.favours(y, x):
		return []group{y}
	}
	return sides // The Arbiter may choose either.
}

// favours reports whether the Arbiter is sure to vote for one side when both reach it.
func (q question) favours(side, other group) bool {
	if q.Arbiter.Disk {
		// The side with the master qdiskd keeps the disk, unless the cut makes the master's heuristics fail. Those are
		// the programs that decide whether a node may use the disk.
		return side.has(q.Master) && !q.Arbiter.Heuristics
	}
	if len(side) == len(other) {
		return side.has(q.Arbiter.TieBreaker)
	}
	return len(side) > len(other)
}

// DiskDecides reports whether the others would need the quorum disk's votes if one of the members were cut off.
func (c Cluster) DiskDecides() bool {
	members := c.members()
	needed := func(n Node) bool { return members.votes()-n.Votes < c.Quorum }
	if !c.Arbiter.Disk || len(members) < 2 {
		return false
	}
	return slices.ContainsFunc(members, needed)
}

// StandbyCaution warns if the members on standby, with some more that are about to be, cannot all shut down without a
// loss of quorum. It returns a sentence without its full stop, or "".
func (c Cluster) StandbyCaution(more ...string) string {
	q := question{Cluster: c, event: Event{Kind: Leave}}
	idle := c.members().where(func(n Node) bool { return c.States[n.Name].Standby || slices.Contains(more, n.Name) })
	left := q.others(idle)
	if len(idle) == 0 || len(left) == 0 {
		return ""
	}
	if !q.checkQuorum(new(Answer), c.members()) {
		return "" // There is no quorum to lose.
	}
	var a Answer
	if q.checkQuorum(&a, left) {
		return ""
	}
	return "shutting down " + list(idle.names()) + " would stop all services, because " + a.Why() +
		`; "haobox node stop" checks quorum before it stops a node`
}
