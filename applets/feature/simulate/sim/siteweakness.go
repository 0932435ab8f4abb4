package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
)

// This file has the extra troubles of a story with two sites, in which a main fault tests a forecast (promise) of
// "haobox status". A weakness begins before status is asked, so the promise must allow for it. A complication comes
// after the promise, so only the safety rules are checked then. The "third place", or "arbiter", is the quorum disk or
// device.

// noticeTime is how long status has to learn of a weakness. Ours: three cycles of tko for the quorum disk.
const noticeTime = 15 * time.Second

// trouble is something that goes wrong on a host in addition to the main fault.
type trouble struct {
	name string
	// do returns false if the cluster has nothing that it applies to, and the trouble then does not count. It may
	// have acted all the same, for example by blocking traffic that this cluster does not have.
	do func(*siteStory, *host) bool
}

// weaknesses come before the promise, which must allow for them.
var weaknesses = []trouble{
	{"service crashes on a node", crashService},
	{"node lacks a disk or a subnet", lackSomething},
	{"node on standby", func(s *siteStory, h *host) bool { drain(s, h); return true }},
	{"site without the third place", blockArbiter},
	{"node without a hardware watchdog", loseWatchdog},
	{"replication stalls between the sites", stallSite},
	{"replication stalls to a node", stallNode},
	{"standby changes", changeStandby},
}

// complications come after the promise, which cannot allow for them.
var complications = []trouble{
	{"node boots during the wait", func(s *siteStory, h *host) bool { s.soon(time.Minute, h.crash); return true }},
	{"qdiskd restarts during the wait", func(s *siteStory, h *host) bool {
		s.soon(time.Minute, h.restartQdiskd)
		return s.disk != nil
	}},
	{"another site lost", func(s *siteStory, h *host) bool {
		s.soon(90*time.Second, func() { h.site.lose(lossUnseen) })
		return true
	}},
	{"third place lost too", func(s *siteStory, h *host) bool {
		s.soon(time.Minute, func() { loseArbiter(s, h) })
		return s.layout.arbiter != noArbiter
	}},
	{"stops and demotions hang", func(s *siteStory, h *host) bool { return s.breakAll(h.slowUntil) }},
	{"starts and promotions fail", func(s *siteStory, h *host) bool { return s.breakAll(h.startFailsUntil) }},
	{"damaged data or record", damageCopy},
}

// weaken applies a weakness to a random member, and gives status time to notice it. The caller has checked that there
// is a member.
func (s *siteStory) weaken(x trouble) {
	h := s.anyMember()
	h.note("WEAKNESS at %s: %s", h.name, x.name)
	if x.do(s, h) {
		s.count("weakness: " + x.name)
		s.wait(noticeTime + s.upTo(noticeTime))
	}
}

// complicate applies a complication to a random member, if the main fault has left one.
func (s *siteStory) complicate(x trouble) {
	if h := s.anyMember(); h != nil && x.do(s, h) {
		h.note("COMPLICATION at %s: %s", h.name, x.name)
		s.count("complication: " + x.name)
		s.unseen = true // Status could not know of it, so the promise is not binding.
	}
}

// crashService moves the service s1 to a node on which it fails to start, or ends soon after each start. It waits
// until the service has left that node again.
func crashService(s *siteStory, h *host) bool {
	x := s.service("service:s1")
	if x == nil || len(s.defects) > 0 {
		return false
	}
	d := Defect{Action: actionStart, Resource: "script:s1", Manner: DoesNotHold, Node: h.name}
	if s.chance(30) {
		d.Manner = Fails
	}
	s.cfg.Defects, s.defects = []Defect{d}, []*defect{{Defect: d, watched: true}}
	repair := func() { s.cfg.Defects, s.defects = nil, nil }
	s.repairs = append(s.repairs, repair)
	// The simulated agents count each time that they meet a defect, under this key.
	strikes := func() int { return s.res.Counts[d.Action+" "+string(d.Manner)] }
	before := strikes()
	s.sendRequest(h, state.Relocate{Service: x.name, Node: h.id})
	if !s.within(noticeTime, func() bool { return strikes() > before }) ||
		!s.within(RecoveryLimit, func() bool { return x.node != 0 && x.node != h.id }) {
		repair() // The cluster has not met the defect, or has no other place.
		return false
	}
	return true
}

// lackSomething makes a host unable to start a service, and has its readiness check report that to rgmanager.
func lackSomething(s *siteStory, h *host) bool {
	x := s.anyService()
	if x.instanceNode != 0 || x.touches(h) { // It is an instance of a clone, or is active on this host already.
		return false
	}
	h.lacks = append(h.lacks, api.Shortfall{Service: x.name, Text: "its disk is read-only"})
	h.checkReadiness()
	s.repairs = append(s.repairs, func() {
		h.lacks = nil
		h.run(h.checkReadiness)
	})
	return true
}

// checkReadiness tells rgmanager what the host lacks.
func (h *host) checkReadiness() {
	if h.rgmanager != nil {
		h.rgmanager.Step(executor.ReadinessChecked{Shortfalls: h.lacks})
	}
}

func blockArbiter(s *siteStory, h *host) bool {
	h.site.block(arbiterTraffic)
	return s.layout.arbiter != noArbiter
}

// loseWatchdog restarts qdiskd with a software watchdog, which does not prove that a silent node has been reset.
func loseWatchdog(s *siteStory, h *host) bool {
	if s.disk == nil {
		return false
	}
	m := s.disk.Member(h.id)
	m.Softdog = true
	s.repairs = append(s.repairs, func() { m.Softdog = false })
	h.restartQdiskd()
	return true
}

func (h *host) restartQdiskd() {
	if h.qdiskd != nil && h.running() {
		h.note("qdiskd of %s is restarted", h.name)
		h.qdiskd.core.Deliver(quorumdisk.Stop{})
	}
}

func stallSite(s *siteStory, h *host) bool {
	h.site.block(dataTraffic)
	return len(s.databases) > 0
}

func stallNode(s *siteStory, h *host) bool {
	s.replicateData()
	for _, r := range h.replicas {
		if !r.promoted {
			r.stalledUntil = wholeRun
			s.repairs = append(s.repairs, func() { r.stalledUntil = 0 })
		}
	}
	return slices.ContainsFunc(h.replicas, func(r *replica) bool { return !r.promoted })
}

// changeStandby stalls the replication between the sites until about the time of the fault, so that a database may be
// changing its synchronous standby just then.
func changeStandby(s *siteStory, h *host) bool {
	if len(s.databases) > 0 {
		h.site.blockFor(dataTraffic, noticeTime+s.upTo(noticeTime/2))
	}
	return len(s.databases) > 0
}

// breakAll lets the agents of all services on a host misbehave for a while. until is one of the host's maps that say,
// by service, when a kind of misbehavior ends.
func (s *siteStory) breakAll(until map[string]time.Duration) bool {
	end := s.sim.Now() + s.noteFaultDuration(s.upTo(90*time.Second))
	for _, x := range s.services {
		until[x.name] = end
	}
	return true
}

// damageCopy gives each replica on the host a random damage. The replica is also passed as the primary, so the damage
// hits this host.
func damageCopy(s *siteStory, h *host) bool {
	for _, r := range h.replicas {
		damage := pick(s.world, []func(r, primary *replica){loseRecord, restoreRecord, hideData})
		damage(r, r)
	}
	return len(h.replicas) > 0
}
