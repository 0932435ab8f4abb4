package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// diskWorks reports whether this node can count on the quorum disk. d may be nil.
func diskWorks(d *api.DiskStatus) bool { return d != nil && (d.Vote || d.NextInLine) }

// judgeLosses says of each member whether the cluster would survive its sudden loss: with quorum,
// and with all its services running again without a person.
func (p *Page) judgeLosses(f Facts) {
	all := p.cannotLoseAny(f)
	for i := range p.Nodes {
		row := &p.Nodes[i]
		row.Proven = !f.sketch && f.proven(row.Name) && !f.reported(KindUnguarded, row.Name)
		if row.State != "online" {
			continue
		}
		row.CannotLose = cmp.Or(all, f.cannotLose(f.Status.Node(row.Name)))
		if row.CannotLose == "" {
			p.CanLose = append(p.CanLose, row.Name)
		}
	}
}

// cannotLoseAny returns a reason that holds for all nodes, or "".
func (p *Page) cannotLoseAny(f Facts) string {
	st := f.Status
	switch {
	case !st.Quorate:
		return "there is no quorum"
	case !p.Complete || st.Quorum == 0:
		return "rgmanager does not say what would happen"
	case f.Fenced != nil || f.Domain.Stale || !f.Domain.Joined:
		return "fenced is not working on this node"
	case !st.DisarmedUntil.IsZero() || !f.Domain.DisarmedUntil.IsZero():
		return "the cluster is disarmed"
	case st.Locked:
		return "services are locked"
	}
	for _, x := range p.Problems {
		if x.Kind == KindSSIMemberAway && x.Level == api.LevelBad { // the last proof does not know of that yet
			return "fence device " + x.Object + " may fail without a member of its SSI cluster"
		}
	}
	for _, n := range f.Nodes {
		if n.State == api.NodeVictim {
			return n.Name + " is not fenced yet"
		}
		if n.ProvenOffAt != 0 {
			return n.Name + " has just failed"
		}
	}
	for _, n := range st.Nodes {
		if n.QDisk || !n.Online {
			continue
		}
		switch {
		case !n.RGManager:
			return "rgmanager is not working on " + n.Name
		case f.fenceState(n.Name) != api.NodeMember:
			return n.Name + " is not in the fence domain"
		}
	}
	return p.silence()
}

// cannotLose returns a reason that concerns one member, or "".
func (f Facts) cannotLose(lost *api.Node) string {
	switch why := f.quorumWithout([]string{lost.Name}); {
	case f.othersOf([]string{lost.Name}) == 0:
		return "it is the only member"
	case why != "":
		return why
	case f.reported(KindUnguarded, lost.Name):
		return "sbd does not guard it"
	case f.outOfReach(lost.Name) != "":
		return f.outOfReach(lost.Name)
	case !f.proven(lost.Name):
		return "fencing is not proven"
	}
	for _, g := range f.Status.Services {
		switch data := g.Replication; {
		case data == nil || !data.Synchronous || g.Owner != lost.ID:
			continue
		case data.SyncStandby == "":
			return shortName(g.Name) + " has no synchronous standby"
		case unfit(data.On(data.SyncStandby)) != "":
			return "the synchronous standby of " + shortName(g.Name) + " could not be promoted"
		}
	}
	return lost.StrandedOnLoss
}

// othersOf counts the members beside some nodes.
func (f Facts) othersOf(lost []string) (others int) {
	for _, n := range f.Status.Nodes {
		if n.Online && !n.QDisk && !slices.Contains(lost, n.Name) {
			others++
		}
	}
	return others
}

// quorumWithout says why the members beside some nodes would have no quorum, or returns "".
func (f Facts) quorumWithout(lost []string) string {
	votes, disk, reach := 0, 0, diskWorks(f.Disk)
	qdevice, allHaveIt := 0, true
	for _, n := range f.Status.Nodes {
		if n.Qnetd != "" {
			qdevice = n.Votes
			continue
		}
		if !n.Online || slices.Contains(lost, n.Name) {
			continue
		}
		if n.QDisk {
			disk = n.Votes
		} else {
			votes += n.Votes
			allHaveIt = allHaveIt && n.DeviceVote && !f.reported(KindQdeviceNotVoting, n.Name)
			reach = reach && (n.Local || slices.Contains(f.Disk.Visible, int(n.ID)))
		}
	}
	switch needed := f.Status.Quorum; {
	case votes+disk+qdevice < needed:
		return fmt.Sprintf("the others have only %d of the %d votes for quorum", votes+disk+qdevice, needed)
	case votes < needed && qdevice > 0 && !allHaveIt:
		return "the others need the quorum device, and it does not vote on all of them"
	case votes < needed && qdevice == 0 && !reach:
		return "the others need the quorum disk, and it does not work on every node"
	}
	return ""
}

// CheckLoss checks that the cluster would survive the sudden loss of a node.
func (p *Page) CheckLoss(node string) error {
	if slices.Contains(p.CanLose, node) {
		return nil
	}
	why := "it is not online"
	for _, n := range p.Nodes {
		if n.Name == node {
			why = cmp.Or(n.CannotLose, why)
		}
	}
	return fmt.Errorf("the cluster cannot lose %s: %s", node, why)
}
