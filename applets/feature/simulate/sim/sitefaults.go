package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/whatif"
)

// This file has the faults of a cluster in two sites. Each one tests a promise: what "haobox status" has forecast for
// that kind of event. The arbiter is the quorum disk or quorum device; ideally it is at a third place, outside both
// sites. A loss is "seen" if the HMC and the other z/VM systems know of it.
//
// A story (siteStory) is one simulated run with many faults, and a trial is one fault with the check of its promise.
// The link is the network between the sites. A host that is unplugged cannot be booted, not even by fencing.

// arbiterLoss is the event in which sites cannot use the quorum disk or device. Status has no answer for it.
const arbiterLoss whatif.Kind = "third place"

// siteFault is a fault of a member, or of its site.
type siteFault struct {
	name string
	// weight is its share of all faults.
	weight int
	// kind is the event whose promise it tests.
	kind whatif.Kind
	// covers is how much of that promise must hold: all of it, only that the services run, or nothing but safety.
	covers coverage
	// seen says that the HMC and the other z/VM systems know of the loss, which some promises depend on.
	seen bool
	// do causes the fault at a host, or at its site.
	do func(*siteStory, *host)
}

// siteFaults are the faults of the stories. Result.Counts has them by name.
var siteFaults = []siteFault{
	{"node logged off", 4, whatif.NodeLoss, coversAll, lossUnseen, logOffForGood},
	{"node halted", 3, whatif.NodeLoss, coversAll, lossUnseen, haltForGood},
	{"node hung", 2, whatif.NodeLoss, coversAll, lossUnseen, hangForGood},
	{"node drained", 3, whatif.Standby, coversAll, lossUnseen, drain},
	{"node shut down", 2, whatif.Leave, coversAll, lossUnseen, shutDown},

	{"site lost", 6, whatif.SiteLoss, coversAll, lossUnseen, loseSite},
	{"site deactivated", 4, whatif.SiteLoss, coversAll, lossSeen, deactivateSite},
	{"site frozen and thawed", 2, whatif.SiteLoss, coversServices, lossUnseen, freezeSite},
	{"site lost piece by piece", 2, whatif.SiteLoss, coversNothing, lossSeen, loseInPieces},

	{"link cut", 6, whatif.LinkLoss, coversAll, lossUnseen, cutLink},
	{"link cut for corosync", 1, whatif.LinkLoss, coversServices, lossUnseen, cutRing},
	{"link cut for replication", 1, whatif.LinkLoss, coversServices, lossUnseen, cutReplication},
	{"link healed during the wait", 2, whatif.LinkLoss, coversServices, lossUnseen, flap(1, 90*time.Second)},
	{"link flapping", 1, whatif.LinkLoss, coversServices, lossUnseen, flap(4, 30*time.Second)},

	{"third place away", 3, arbiterLoss, coversAll, lossUnseen, loseArbiter},
	{"disk back blank or old", 1, arbiterLoss, coversNothing, lossUnseen, replaceDisk},
}

// randomFault returns a fault that can happen now. If all members are in one site, there is no link to cut, and the
// loss of that site is made rarer.
func (s *siteStory) randomFault() siteFault {
	members := s.members()
	alone := !slices.ContainsFunc(members, func(h *host) bool { return h.site != members[0].site })
	var all []siteFault
	for _, f := range siteFaults {
		switch {
		case f.kind == arbiterLoss && s.layout.arbiter == noArbiter, f.kind == whatif.LinkLoss && alone:
			continue
		case f.kind == whatif.SiteLoss && alone:
			f.weight /= 4
		}
		all = append(all, slices.Repeat([]siteFault{f}, f.weight)...)
	}
	return pick(s.world, all)
}

// later lets a part of the present fault happen after d.
func (s *siteStory) later(d time.Duration, do func()) { s.sim.After(s.noteFaultDuration(d), do) }

func logOffForGood(_ *siteStory, h *host) {
	h.unplugged = true
	h.logOff()
}

func haltForGood(_ *siteStory, h *host) {
	h.unplugged = true
	h.panics()
}

func hangForGood(_ *siteStory, h *host) {
	h.unplugged = true
	h.freeze()
}

func drain(s *siteStory, h *host) {
	s.sendRequest(h, state.Standby{Node: h.id})
	s.repairs = append(s.repairs, func() {
		if by := s.anyMember(); by != nil {
			s.sendRequest(by, state.EndStandby{Node: h.id})
		}
	})
}

// shutDown stops the daemons of a host in the order of their units, and then the host.
func shutDown(s *siteStory, h *host) {
	h.halted, h.unplugged = true, true
	s.fences.toldToLeave[h.fenced.Self()] = true
	h.fenced.Terminate()
	// next looks at the host every 200 ms, and stops the first thing that still runs. fenced has been told already.
	// The loop ends with the power, because h.After does nothing on a host that is off.
	var next func()
	next = func() {
		h.After(s.noteFaultDuration(200*time.Millisecond), next)
		switch {
		case h.fenced != nil:
			return
		case h.qdiskd != nil:
			h.qdiskd.core.Deliver(quorumdisk.Stop{})
		case h.engineUp:
			diskHost{h}.LeaveCluster()
		default:
			h.logOff()
		}
	}
	next()
}

// freezeSite pauses the z/VM system of a site, until before or after the takeover.
func freezeSite(s *siteStory, at *host) {
	d := s.upTo(pick(s.world, []time.Duration{30 * time.Second, 2 * time.Minute}))
	at.site.blockFor(fenceTraffic, d)
	for _, h := range at.site.hosts {
		if h.running() {
			h.freeze()
			h.thawIn(d)
		}
	}
}

// blockFor blocks kinds of traffic for a time. The kinds that are blocked already stay blocked after that time.
func (s *site) blockFor(t traffic, d time.Duration) {
	t &^= s.blocked
	s.block(t)
	s.w.sim.After(s.w.noteFaultDuration(d), func() { s.unblock(t) })
}

// loseInPieces takes the link, SMAPI, the path to the disk and the machines of a site away in any order.
func loseInPieces(s *siteStory, h *host) {
	pieces := []func(){
		func() { h.site.block(linkTraffic &^ fenceTraffic) },
		func() { h.site.block(fenceTraffic) },
		func() { h.site.block(arbiterTraffic) },
		func() { haltForGood(s, h) },
		func() { h.site.loseMachines(lossSeen) },
	}
	at, longest := time.Duration(0), pick(s.world, []time.Duration{5 * time.Second, 20 * time.Second, time.Minute})
	for _, i := range s.rng.Perm(len(pieces)) {
		s.later(at, pieces[i])
		at += s.between(time.Second, longest)
	}
}

func loseSite(_ *siteStory, h *host) { h.site.lose(lossUnseen) }

func deactivateSite(_ *siteStory, h *host) { h.site.lose(lossSeen) }

func cutLink(_ *siteStory, h *host) { h.site.block(linkTraffic) }

func cutRing(_ *siteStory, h *host) { h.site.block(ringTraffic) }

// cutReplication cuts only the traffic of the databases. That fences nobody, so each primary stays where it is. If one
// has min_copies="2" and no standby in its site, its commits must wait. The promise about the link is for the side
// that wins a split, and does not cover that.
func cutReplication(s *siteStory, at *host) {
	at.site.block(dataTraffic)
	for _, h := range s.hosts {
		for _, r := range h.replicas {
			strictPrimary := r.promoted && r.db.needsStandby
			if strictPrimary && len(r.followers()) == 0 {
				s.unseen = true // Status cannot know of this, so no promise binds. (It is not siteFault.seen.)
			}
		}
	}
}

// flap cuts the link several times. Each cut and each pause lasts up to longest.
func flap(times int, longest time.Duration) func(*siteStory, *host) {
	return func(s *siteStory, h *host) {
		var at time.Duration
		for range times {
			d := s.upTo(longest)
			s.later(at, func() { h.site.blockFor(linkTraffic, d) })
			at += d + s.upTo(longest)
		}
	}
}

// promiseWithoutArbiter returns the promise for arbiterLoss. It is what docs/guides/quorum.md says:
// a complete cluster does not need its third place.
func (s *siteStory) promiseWithoutArbiter() whatif.Answer {
	a := whatif.Answer{Event: whatif.Event{Kind: arbiterLoss}, Subject: "the third place"}
	for _, h := range s.members() {
		a.Survivors = append(a.Survivors, h.name)
	}
	// If the quorum disk is on the same storage as the data, it is not at a third place, and nothing is promised.
	diskBesideData := s.disk != nil && !s.cfg.Conf.RemoteDisk()
	a.Survives = len(a.Survivors) == len(s.hosts) && !diskBesideData
	if !a.Survives {
		a.Gaps = []whatif.Gap{{Topic: whatif.OfQuorum, Text: "a node is missing, or the disk is beside the data"}}
	}
	return a
}

// loseArbiter keeps one site or both from the quorum disk or device, for 3 s to an hour.
func loseArbiter(s *siteStory, h *host) {
	longest := pick(s.world, []time.Duration{15 * time.Second, 90 * time.Second})
	if s.chance(1) {
		longest = time.Hour
	}
	d, both := s.between(3*time.Second, longest), s.chance(40)
	for _, x := range s.sites {
		if x == h.site || both {
			x.blockFor(arbiterTraffic, d)
		}
	}
}

// replaceDisk takes the quorum disk away, and brings it back blank or from a snapshot.
func replaceDisk(s *siteStory, _ *host) {
	d := s.between(3*time.Second, 40*time.Second)
	if s.disk != nil {
		s.later(d, pick(s.world, []func(){s.disk.Disk.Erase, s.oldDisk}))
	}
	for _, x := range s.sites {
		x.blockFor(arbiterTraffic, d)
	}
}
