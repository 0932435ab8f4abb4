package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/statuspage"
)

// This file tests that "haobox status" promises no more than a cluster in two sites delivers. One round is:
//  1. Sometimes weaken the cluster, for example by putting a node on standby.
//  2. Ask status what would happen after the loss of a node, a site or a link. The answer is the promise.
//  3. Inject that fault, and compare the outcome with the promise (a trial).
//
// After the last round everything is repaired, and the cluster must recover. A complication is a second problem that
// comes on top of a fault. world.chance takes a percentage, and goesOn is false once a rule is broken.

// siteStory is a story of a cluster in two sites, in which each fault is a trial of what status has promised.
type siteStory struct {
	*world
	layout siteLayout
	// ask is promiseOf. Tests plant defects in it.
	ask func(statuspage.Facts, whatif.Event) whatif.Answer
	// unseen says that something is wrong that status cannot know of, so that no promise is binding. A fault or a
	// complication sets it, and mend clears it. It is unrelated to siteFault.seen, which is about the HMC.
	unseen bool
	// repairs end the weaknesses.
	repairs []func()
	// oldDisk brings back what was on the quorum disk after the first boot.
	oldDisk func()
}

// SiteStory runs the story of a seed: a random cluster of 1+1, 2+1 or 2+2 nodes loses nodes, sites and links. No
// outcome may be worse than status has promised. It does not panic: see Result.Failure.
func SiteStory(rules resource.Rules, seed uint64, trace bool) *Result {
	s := newSiteStory(rules, seed, trace)
	return s.runProtected(func(*world) { s.play() })
}

func newSiteStory(rules resource.Rules, seed uint64, trace bool) *siteStory {
	const randomStream = 0x73697465 // It spells "site". Any constant would do that no other kind of run uses.
	w := newWorld(Config{Rules: rules, Seed: seed, Trace: trace, Fencing: true, Hasty: true, Settle: DefaultSettle},
		randomStream)
	w.idleClients = true
	if w.chance(25) {
		w.cfg.Events = 1 // Any share above 0 makes z/VM send events. This story draws no such faults.
	}
	if w.chance(20) {
		w.delay = w.between(2*time.Millisecond, 10*time.Millisecond) // The sites are far apart.
	}
	return &siteStory{world: w, layout: randomLayout(w.rng), ask: promiseOf}
}

func (s *siteStory) play() {
	s.begin()
	for s.goesOn() && len(s.members()) > 0 {
		if s.chance(35) {
			s.weaken(pick(s.world, weaknesses))
		}
		s.strike(s.randomFault(), s.anyMember(), complications)
		if !s.chance(25) || !s.carryOn() {
			break
		}
	}
	s.end()
}

// begin boots the cluster, and moves the services anywhere.
func (s *siteStory) begin() {
	text := s.layout.clusterConf()
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		panic(err)
	}
	s.cfg.Conf = config.Decode(doc)
	s.note("%s", text)
	s.count("stories of " + s.layout.shape())
	s.buildSites()
	for _, h := range s.hosts {
		s.sim.After(s.upTo(3*time.Second), h.boot)
	}
	s.nameFirstPrimaries()
	if !s.within(DefaultSettle, s.whole) {
		s.violation("runs again", "the cluster does not come up")
	}
	if s.disk != nil {
		s.oldDisk = s.disk.Disk.Snapshot()
	}
	for _, x := range s.services {
		if x.instanceNode == 0 && s.chance(35) { // An instance of a clone is tied to its node.
			s.sendRequest(s.anyHost(), state.Relocate{Service: x.name, Node: s.anyHost().id})
		}
	}
	if s.layout.services == rivalServices {
		s.wait(noticeTime) // A move may displace the rival service. The first fault must not be blamed for that.
	}
	s.wait(s.upTo(20 * time.Second))
}

func (w *world) wait(d time.Duration) { w.run(w.elapsed() + d) }

// within runs until done returns true or a rule is broken. It returns false only if the limit comes first, so that the
// caller does not report a timeout on top of the broken rule.
func (w *world) within(limit time.Duration, done func() bool) bool {
	for end := w.elapsed() + limit; w.elapsed() < end; {
		w.wait(2 * lookEvery)
		if !w.goesOn() || done() {
			return true
		}
	}
	return false
}

// whole reports whether all nodes are members, and every service is running that can run.
func (w *world) whole() bool {
	if len(w.members()) != len(w.hosts) {
		return false
	}
	if w.disk != nil && w.disk.Faulty() {
		return false
	}
	if slices.ContainsFunc(w.hosts, func(h *host) bool { return h.whyNotFenceMember() != "" }) {
		return false
	}
	return w.passes(w.check.checkRecovered)
}

// anyMember returns a working member, or nil.
func (s *siteStory) anyMember() *host {
	if all := s.members(); len(all) > 0 {
		return pick(s.world, all)
	}
	return nil
}

// strike asks any member for its promise, lets a fault happen to a host or its site, and judges the outcome. One of
// extras may come on top. h must be a working member, or nil; strike does nothing if it is nil.
func (s *siteStory) strike(f siteFault, h *host, extras []trouble) {
	if h == nil || !s.goesOn() {
		return
	}
	facts := s.anyMember().facts()
	event := whatif.Event{Kind: f.kind, Nodes: []string{h.name}}
	if f.kind == whatif.SiteLoss || f.kind == whatif.LinkLoss {
		event, _ = facts.Cluster().SiteEvent(f.kind, h.site.name) // Each node has a site.
	}
	var t *trial
	if f.kind == arbiterLoss { // Status has no answer for the loss of the quorum disk or device.
		t = s.beginTrial(s.promiseWithoutArbiter())
	} else {
		t = s.beginTrial(s.bindingAnswer(facts, event))
	}
	// covers says how much of the promise must hold: all of it, only that the services run, or nothing but safety.
	t.covers, t.seen = f.covers, f.seen
	s.count("fault: " + f.name)
	h.note("FAULT at %s in site %s: %s", h.name, h.site.name, f.name)
	s.fences.lastFaultAt = s.elapsed()
	f.do(s, h)
	testsStatus := f.covers == coversAll && f.kind != arbiterLoss
	mayComplicate := testsStatus && extras != nil
	if mayComplicate && s.chance(15) {
		s.complicate(pick(s.world, extras))
	}
	if s.unseen {
		t.covers = coversNothing
	}
	t.awaitVerdict()
}

// bindingAnswer returns the promise that the cluster must keep. Usually that is the answer for the facts of one
// member. While a message has reached only some members, it is the answer with the most warnings of any member,
// because the fault may destroy all nodes that have the message.
func (s *siteStory) bindingAnswer(facts statuspage.Facts, e whatif.Event) whatif.Answer {
	a := s.ask(facts, e)
	if s.sim.Delivered() {
		return a
	}
	for _, h := range s.members() {
		if other := s.ask(h.facts(), e); len(other.Gaps) > len(a.Gaps) {
			a = other
		}
	}
	return a
}

// carryOn prepares the next fault, and reports whether there can be one. It may repair everything, or boot a lost site
// while its link is still cut, or leave things as they are.
func (s *siteStory) carryOn() bool {
	if !s.goesOn() {
		return false
	}
	mustMend := s.unseen || !s.atRest()
	switch {
	case mustMend || s.chance(25):
		s.mend()
		return s.within(RecoveryLimit, s.whole)
	case s.chance(75):
		s.bootBehindCut()
	}
	return true
}

// bootBehindCut gives the sites that are cut off their power back.
func (s *siteStory) bootBehindCut() {
	for _, x := range s.sites {
		if x.blocks(ringTraffic) && x.hosts[0].systemLost { // A power loss hits all hosts of a site together.
			s.count("boots behind the cut")
			x.restorePower()
			s.wait(s.upTo(40 * time.Second))
		}
	}
}

// mend ends all faults and weaknesses.
func (s *siteStory) mend() {
	s.note("everything is repaired")
	for _, repair := range s.repairs {
		repair()
	}
	s.repairs, s.unseen = nil, false
	for _, x := range s.sites {
		x.setBlocked(0)
		x.restorePower()
	}
	for _, h := range s.hosts {
		h.thaw()
	}
}

// end checks that the cluster recovers when everything is repaired.
func (s *siteStory) end() {
	if s.goesOn() {
		s.mend()
		s.repair()
		s.within(s.cfg.Settle, s.whole)
	}
	if s.goesOn() {
		s.check.checkRecovered()
	}
	if s.violated() {
		s.dump()
	}
	s.finish()
}
