package sim

import (
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file has the stories in which the whole network fails, so that every node loses all others. If z/VM is cut off
// too, no node can be fenced, and the nodes must rejoin without fencing when the network returns. An order is a
// request to z/VM to switch a node off; a permit is fenced's consent to send one.
//
// A story is a random sequence of faults. w.chance(n) is true in n percent of the calls, and w.upTo(d) is a random
// time of up to d. s.await(rule, limit, problem) runs the simulation until problem returns "", and reports a violation
// of the rule if that takes longer than limit. w.count only keeps statistics, by which tests see that a case was
// reached.

// Outages says which outages of the whole network a [Story] consists of.
type Outages uint8

const (
	// NoOutages is a story of another kind.
	NoOutages Outages = iota
	// CleanOutages cut z/VM off too, and are the only fault. They must get nobody fenced.
	CleanOutages
	// RoughOutages may leave z/VM in reach, begin and end node by node, and come with other faults.
	RoughOutages
)

// outages is the story of a switch that restarts again and again.
func (s *story) outages() {
	w := s.w
	for _, h := range w.hosts {
		// A node that uses DLM must be fenced before it rejoins, so clean outages have no such nodes.
		h.usesDLM = s.Outages == RoughOutages && w.chance(8)
	}
	s.awaitCalm()
	for range s.Steps {
		if w.violated() {
			return
		}
		w.faults++
		if s.Outages == CleanOutages {
			s.cleanOutage()
		} else {
			s.roughOutage()
		}
	}
	s.repair()
	s.awaitCalm()
}

// awaitCalm waits until the cluster is well, and has had time to prove its fencing.
func (s *story) awaitCalm() {
	s.await("well again", 20*time.Minute, s.fencingProblem)
	if s.w.disk != nil {
		s.await("quorum disk", 5*time.Minute, s.w.disk.Settled)
	}
	if s.Services {
		s.await("runs again", 5*time.Minute, s.serviceProblem)
	}
	s.advance(15 * time.Second)
}

// isolate cuts each of the hosts off from all others. The remaining hosts stay connected with each other.
func (w *world) isolate(hosts []*host) {
	var parts [][]cluster.NodeID
	for _, h := range hosts {
		parts = append(parts, []cluster.NodeID{h.id})
	}
	w.partitioned = true
	w.sim.Partition(parts...)
}

// heal ends all partitions.
func (w *world) heal() {
	w.partitioned, w.healedAt = false, w.sim.Now()
	w.sim.Heal()
}

// cleanOutage lasts until the nodes have found z/VM silent. z/VM answers again before corosync has merged.
func (s *story) cleanOutage() {
	w, hv := s.w, s.w.fences.hv
	boots, outages := w.totals()
	w.note("the whole network is down")
	hv.Unreachable = true
	w.isolate(w.hosts)
	s.advance(2*s.token + 2*time.Second + w.upTo(time.Minute))
	var stopped *host
	if s.Services && w.chance(30) {
		stopped = w.anyHost()
		stopped.stopRgmanager()
		s.advance(time.Minute)
	}
	w.note("z/VM is in reach again")
	hv.Unreachable = false
	s.advance(w.upTo(time.Second))
	w.note("the network is whole again")
	w.heal()
	s.await("rejoin", 5*time.Second+s.token, s.fencingProblem)
	if stopped != nil {
		w.count("rejoins without rgmanager")
		s.await("runs again", time.Minute, w.serviceDown)
		stopped.resumeRgmanager()
	}
	s.awaitCalm()
	w.count("clean outages")
	// With two_node, each node keeps quorum alone, so it has no reason to stop its services.
	mustKeepServices := stopped == nil && w.cfg.Conf.Cman.TwoNode
	bootsAfter, outagesAfter := w.totals()
	switch {
	case bootsAfter != boots:
		w.violation("rejoin", "a node was fenced after an outage of the whole network")
	case outagesAfter != outages && mustKeepServices:
		w.violation("rejoin", "a pair has stopped a service because of an outage of the whole network")
	}
}

// stopRgmanager simulates a person who stops rgmanager. It stays off until resumeRgmanager.
func (h *host) stopRgmanager() {
	if h.running() && h.rgmanager != nil {
		h.note("an administrator stops rgmanager on %s", h.name)
		h.rgmanagerOff = true
		h.rgmanager.Shutdown(false)
	}
}

func (h *host) resumeRgmanager() {
	if h.rgmanagerOff {
		h.rgmanagerOff = false
		h.startRgmanager(h.bootCount)
	}
}

// serviceDown names a service that runs nowhere, or returns "".
func (w *world) serviceDown() string {
	for _, s := range w.services {
		if s.node == 0 {
			return s.name + " is not running"
		}
	}
	return ""
}

// totals returns how often the hosts have gone off and on, and how often services were interrupted.
func (w *world) totals() (boots, outages int) {
	for _, h := range w.hosts {
		boots += h.bootCount
	}
	for _, s := range w.services {
		outages += s.stats.Outages
	}
	return boots, outages
}

// roughOutage takes the nodes off the network one by one, and brings them back in another order.
func (s *story) roughOutage() {
	w, hv := s.w, s.w.fences.hv
	hv.Unreachable = w.chance(50)
	if hv.Unreachable {
		w.count("outages without z/VM")
	} else {
		w.count("outages with z/VM")
	}
	w.note("the network goes down; z/VM is cut off: %v", hv.Unreachable)
	s.splitsAtPermit = w.chance(30)
	if w.chance(50) {
		hv.Do(faultOfOrders("not-executed")) // The victims then survive, and can rejoin.
	}
	away := s.shuffledHosts()
	for i := range away {
		w.isolate(away[:i+1])
		s.duringOutage()
	}
	s.advance(w.upTo(30 * time.Second))
	s.duringOutage()
	w.note("the network comes back")
	hv.Unreachable = hv.Unreachable && w.chance(30)
	// Two nodes find each other first, and then the others join them one by one.
	for away = s.shuffledHosts()[2:]; len(away) > 0; away = away[1:] {
		w.isolate(away)
		s.duringOutage()
	}
	s.splitsAtPermit, hv.Unreachable = false, false
	w.heal()
	s.advance(w.upTo(30 * time.Second))
	hv.Do(zvmsim.RemoveFault{})
	for _, h := range w.hosts {
		s.start(h)
		h.resumeRgmanager()
	}
	s.advance(w.upTo(time.Minute))
}

// faultOfOrders returns the fault with which z/VM mishandles each order. do is a constant in the syntax of
// zvmsim.ParseFault, so an error is a bug.
func faultOfOrders(do string) zvmsim.AddFault {
	fault, err := zvmsim.ParseFault("function=Image_Deactivate,do=" + do)
	if err != nil {
		panic(err)
	}
	return zvmsim.AddFault{Fault: fault}
}

// refuseOrders makes z/VM answer orders with an internal error (return code 396), until both sides of a split may have
// sent one. Often the link comes back just as z/VM recovers.
func (s *story) refuseOrders() {
	w, hv := s.w, s.w.fences.hv
	hv.Do(faultOfOrders("code,rc=396,rs=0"))
	s.await("an order", 2*time.Minute, func() string {
		if len(w.fences.orders) == 0 {
			return "neither side has sent an order"
		}
		return ""
	})
	s.advance(w.upTo(time.Minute))
	if w.chance(70) {
		w.count("merges after refused orders")
		w.sim.After(w.upTo(4*time.Second), w.heal)
	}
	s.advance(time.Second)
	w.note("z/VM accepts orders again")
	hv.Do(zvmsim.RemoveFault{})
}

func (s *story) shuffledHosts() (all []*host) {
	for _, i := range s.w.rng.Perm(len(s.w.hosts)) {
		all = append(all, s.w.hosts[i])
	}
	return all
}

// duringOutage may make one more thing go wrong, and may let some time pass.
func (s *story) duringOutage() {
	w, h := s.w, s.w.anyHost()
	switch w.rng.IntN(16) { // The numbers without a case do nothing, so most calls add no fault.
	case 0:
		w.count("reboots in an outage")
		h.crash()
	case 1:
		w.note("z/VM wrongly reports a panic of %s", h.name)
		h.reportedFailed = true
		for _, o := range w.hosts {
			if o.fenced.running() {
				o.fenced.Vote(fencing.Vote{Verb: api.VoteFailed, Node: h.id, Voter: "z/VM"})
			}
		}
	case 2:
		s.ackBlindly(h)
	case 3:
		h.stopRgmanager()
	case 4:
		h.resumeRgmanager()
	}
	if w.chance(50) {
		s.advance(w.upTo(4 * s.token))
	}
}

// ackBlindly simulates a person who confirms that a victim is off, and does not check.
func (s *story) ackBlindly(at *host) {
	w := s.w
	if !at.fenced.running() || len(at.fenced.Core().Info().Victims) == 0 {
		return
	}
	if s.Services {
		return // The rules for services cannot hold after that.
	}
	victim := w.host(at.fenced.Core().Info().Victims[0])
	w.note("an administrator at %s vouches for %s (it runs: %v)", at.name, victim.name, victim.poweredOn)
	w.count("overrides")
	if victim.poweredOn {
		victim.wronglyAckedBoot = victim.bootCount // The checks must not blame fenced for this.
	}
	at.fenced.Ack(victim.name)
}

// permitted is called when the fenced on a host permits an order. If the story asks for it, that host is cut off at
// this very moment, so that the other nodes do not learn of the order.
func (s *story) permitted(by *host) {
	if !s.splitsAtPermit {
		return
	}
	s.splitsAtPermit = false
	s.w.count("splits at a permit")
	s.w.note("%s is cut off as it permits an order, and the others find each other", by.name)
	s.w.isolate([]*host{by})
}
