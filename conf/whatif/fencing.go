// This file works out whether the members that are left after an event could still fence the lost nodes, the
// "victims". No service moves until they have. Each fence device has a Need, such as the victim's hypervisor, and the
// event may have destroyed that too. A method is "proven" if a test has shown that it works. An SSI cluster is a group
// of z/VM systems between which guests can move, and the HMC is the console that controls the partitions (LPARs) of a
// mainframe.

package whatif

import (
	"fmt"
	"slices"
)

// Some devices can show that a victim is off only under a condition, which the answer then names. These texts follow
// the word "if" (docs/guides/fencing.md).
const (
	ifSeenDown    = "the other members of the SSI cluster see it go down"
	ifDeactivated = "the HMC shows its LPAR as deactivated"
	ifStorage     = "the disks that are used for fencing stay reachable"
)

// checkFencing adds to the answer how the surviving members, left, would fence a victim. If they could not, it adds a
// gap instead, with a remedy if one is known. Of the proven methods that would still work, it prefers the first that
// does not depend on the way in which the victim has failed.
func (q question) checkFencing(a *Answer, victim Node, left group) {
	state := q.States[victim.Name]
	if state.Unfenceable != "" {
		a.lack(OfFencing, state.Unfenceable, "")
		return
	}
	possible := slices.DeleteFunc(slices.Clone(victim.Methods), func(m Method) bool {
		works, _ := q.methodWorks(m, victim, left)
		return !works
	})
	proven := slices.DeleteFunc(slices.Clone(possible), func(m Method) bool {
		return slices.Contains(state.Unproven, m.Name)
	})
	switch {
	case len(possible) == 0:
		text, remedy := q.noMethod(victim, left)
		a.lack(OfFencing, text, remedy)
	case len(proven) == 0:
		a.lack(OfFencing, fmt.Sprintf("the fence method %s of %s is not proven", possible[0].Name, victim.Name), "")
	default:
		coversAnyFailure := func(m Method) bool {
			_, conditions := q.methodWorks(m, victim, left)
			return !slices.Contains(conditions, ifSeenDown) && !slices.Contains(conditions, ifDeactivated)
		}
		best := proven[0]
		if i := slices.IndexFunc(proven, coversAnyFailure); i >= 0 {
			best = proven[i]
		}
		_, conditions := q.methodWorks(best, victim, left)
		a.assume(conditions...)
		a.Fencings = append(a.Fencings, Fencing{victim.Name, best.Name, best.Agent})
	}
}

// methodWorks says whether all devices of a method could succeed after the event. A method without devices fences
// nothing. conditions has an entry for each device, which is "" if there is none; Answer.assume ignores those.
func (q question) methodWorks(m Method, victim Node, left group) (works bool, conditions []string) {
	for _, need := range m.Needs {
		met, condition := q.meets(need, victim, left)
		if !met {
			return false, nil
		}
		conditions = append(conditions, condition)
	}
	return len(m.Needs) > 0, conditions
}

// meets says whether a fence device would have what it needs after the event, and on what condition. The first case
// that applies decides. The needs are:
//
//   - NeedsHost: the hypervisor that runs the victim.
//   - NeedsSSI: any member of the victim's SSI cluster.
//   - NeedsHMC: the HMC, to switch the victim's own partition off.
//   - NeedsHostOff: the HMC, only to read that the victim's hypervisor is off.
//   - NeedsQuorumDisk and NeedsStorage: the quorum disk, or other shared disks.
//   - NeedsHelp: a person or a crash dump.
//   - NeedsSite: any other device, which is taken to be in the victim's site.
func (q question) meets(need Need, victim Node, left group) (met bool, condition string) {
	kind := q.event.Kind
	switch {
	case need == NeedsQuorumDisk: // After any event, all members that are left must still be able to use the disk.
		met, condition = q.reach(left)
		usable := q.Arbiter.Disk && q.allUseArbiter(left) // The Arbiter is the quorum disk or the quorum device.
		return met && usable, condition
	case kind == NodeLoss || kind == Split:
		// All devices are left. But the victim's host is still on, and the cluster cannot count on a person or a dump.
		return need != NeedsHostOff && need != NeedsHelp, ""
	case need == NeedsStorage && kind != HostLoss: // cluster.conf does not say in which site these disks are.
		return true, ifStorage
	case kind == LinkLoss: // The victim and its host are running, and its devices are behind the cut.
		return false, ""
	// From here on, a host or a whole site is lost.
	case need == NeedsSSI: // Another member of the SSI cluster must be left, which a surviving guest of it proves.
		sameCluster := func(n Node) bool { return slices.Equal(n.Hosts, victim.Hosts) }
		return kind == HostLoss || slices.ContainsFunc(left, sameCluster), ifSeenDown
	case need == NeedsHostOff, need == NeedsHMC && kind == SiteLoss:
		return true, ifDeactivated // The HMC is taken to be left, but it can only report that the LPAR is off.
	}
	// The other devices are lost with the victim's site. If only its host is lost, those beside the host still work.
	outlivesHost := need != NeedsHost && need != NeedsHelp
	return kind == HostLoss && outlivesHost, ""
}

// noMethod says why none of a victim's methods would work, and what the administrator can do about that.
func (q question) noMethod(victim Node, left group) (text, remedy string) {
	byDisk := q.Arbiter.Disk &&
		slices.ContainsFunc(victim.Methods, func(m Method) bool { return slices.Contains(m.Needs, NeedsQuorumDisk) })
	remedy = addDisk
	if q.Arbiter.Disk {
		remedy = "add a fence method with fence_qdisk"
	} else if q.Arbiter.Votes > 0 {
		remedy = "replace the quorum device with a quorum disk at a third site, with fence_qdisk"
	}
	diskReached, _ := q.reach(left) // Its condition matters only if a method works.
	switch {
	case len(victim.Methods) == 0:
		return victim.Name + " has no fence method", `add a fence device with "haobox fence add"`
	case byDisk && !diskReached:
		return "fencing needs the quorum disk, which is in site " + q.Arbiter.Site, "move it to a third site"
	case byDisk && !q.allUseArbiter(left):
		return "fencing needs the quorum disk, and it does not work on every node", ""
	case q.event.Kind == HostLoss:
		return "only that system can prove that its nodes are off", remedy
	case q.event.Kind == SiteLoss:
		return "only devices in that site can prove that its nodes are off", remedy
	case q.event.Kind == LinkLoss:
		return "no fence method works across the split, so services wait for an administrator", remedy
	}
	return "no fence method of " + victim.Name + " can switch it off", `add a fence device with "haobox fence add"`
}
