package sim

import (
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file tracks where each service really runs, and checks the central rules. checkStart has the safety rules, such
// as that a service never runs on two nodes. checkRecovered has the rules for the end of a run, such as that every
// service runs again. A part is one resource of a service. Each instance of a clone counts as a service.

// service is the true state of a simulated service.
type service struct {
	resource.Relations
	name         string
	confName     string         // its name in cluster.conf
	instanceNode cluster.NodeID // the node of an instance of a clone, or 0
	parts        []string       // resources with a start action
	keys         []string       // the keys of those parts in host.parts, "SERVICE/PART"
	checked      []string       // the parts that have a status action
	domain       *resource.Domain
	autostart    bool
	exclusive    int                     // 0 if it is not exclusive; a smaller number is stronger
	mayRunOn     map[cluster.NodeID]bool // the nodes that have started it, and are not known to have stopped it

	members      []string      // the resources that can have a defect
	vital        []string      // the keys of the resources that its clients need
	noticeLimit  time.Duration // how long its checks need to find a failure
	server       string        // its first server, or ""
	extras       []string      // the members that the server can run without
	hardRecovery bool
	disables     bool // one of its recovery policies may disable it
	sensor       bool // its start is a measurement, which is repeated on purpose
	clients      clients

	node       cluster.NodeID // where it runs wholly, 0 for nowhere
	last       cluster.NodeID // where it last ran wholly
	since      time.Duration  // when node last changed
	everRan    bool
	firstRanAt time.Duration
	stats      ServiceStats
	keepOnAdd  bool // not stopped when rgmanager starts
	userStop   bool // a person has asked to stop it
	// userDisable says that a person has asked to disable it.
	userDisable bool
	// leftToPeople says that it was frozen or in maintenance mode, or that a stop of it has failed. Nobody waits for
	// it then.
	leftToPeople bool
	// stopFailedInOutage says that some node was not a working member when a defect last made its stop fail.
	stopFailedInOutage bool
}

// serviceIndex finds the services of a world.
type serviceIndex struct {
	named map[string]*service
	// withKey has the service of each key in service.keys.
	withKey map[string]*service
	// allObserved says that world.observe has run since the last change of the configuration, and without defects.
	allObserved bool
}

// condition is the state of one resource on a host.
type condition uint8

const (
	down   condition = iota
	partly           // neither fully started nor fully stopped
	up
	broken // runs, but a check fails
)

// staleLag is how long the engine may take to tell a node what others know
// already: some of clustersim's delays of 1 ms.
const staleLag = 20 * time.Millisecond

// loadServices adds the services of a configuration to the simulation. Each instance of a clone is one.
func (w *world) loadServices(c *config.Config) {
	set := c.Set(w.cfg.Rules)
	var promoted []string
	for _, n := range set.Tree {
		promoted = append(promoted, set.Relations(n).Promotes...)
		if n.Instances() == 0 {
			w.loadService(set, n, n.ID())
			continue
		}
		for _, h := range w.hosts {
			w.loadService(set, n, resource.InstanceName(n.ID(), h.name)).instanceNode = h.id
		}
	}
	for _, n := range set.Tree {
		if n.Instances() != 0 && slices.Contains(promoted, n.ID()) {
			for _, x := range n.Promotables() {
				w.addDatabase(n.ID(), x)
			}
		}
	}
}

// loadService adds one service. If an earlier configuration had it, it is updated, and keeps its state.
func (w *world) loadService(set *resource.Set, n *resource.Node, name string) *service {
	s := w.service(name)
	if s == nil {
		s = &service{name: name, confName: n.ID(), mayRunOn: map[cluster.NodeID]bool{}}
		s.stats.Name = name
		w.services, w.named[name] = append(w.services, s), s
	}
	s.parts, s.keys, s.checked, s.keepOnAdd, s.Relations = nil, nil, nil, n.KeepOnAdd(), set.Relations(n)
	n.All(func(x *resource.Node) {
		if x.Resource.Rule.HasAction("start") && !slices.Contains(s.parts, x.ID()) {
			s.parts, s.keys = append(s.parts, x.ID()), append(s.keys, name+"/"+x.ID())
			if x.Resource.Rule.HasAction("status") && x.Promotes() == "" {
				s.checked = append(s.checked, x.ID())
			}
		}
	})
	for _, key := range s.keys {
		w.withKey[key] = s
	}
	w.allObserved = false
	s.loadMembers(n)
	own := n.Service()
	s.domain, s.autostart, s.exclusive = set.DomainOf(n), own.Autostart, own.Exclusive
	s.disables = s.disables || own.Recovery.Disables()
	return s
}

// canExistOn reports whether the service is an ordinary one, or the instance of a clone on a node.
func (s *service) canExistOn(id cluster.NodeID) bool {
	return s.instanceNode == 0 || s.instanceNode == id
}

// allows reports whether the failover domain lets the service run on a node.
func (s *service) allows(id cluster.NodeID) bool {
	if !s.canExistOn(id) {
		return false
	}
	return s.domain == nil || !s.domain.Restricted ||
		slices.ContainsFunc(s.domain.Nodes, func(n resource.DomainNode) bool { return cluster.NodeID(n.ID) == id })
}

func (w *world) service(name string) *service { return w.named[name] }

// migrated moves all resources of a service from h to the host named target, and reports whether it did. It does
// nothing if that host is not running.
func (h *host) migrated(s *service, target string) bool {
	for _, o := range h.w.hosts {
		if o.name != target || !o.running() {
			continue
		}
		for _, part := range s.parts {
			h.set(s.name+"/"+part, down)
			o.set(s.name+"/"+part, up)
		}
		s.mayRunOn[o.id] = true
		s.forgetIfStopped(h)
		return true
	}
	return false
}

// set changes the condition of a part.
func (h *host) set(key string, c condition) {
	h.w.replicateData()
	was := h.parts[key]
	if was == broken {
		h.brokenParts--
	}
	if c == broken {
		h.brokenParts++
	}
	if c == down {
		delete(h.parts, key)
	} else {
		h.parts[key] = c
	}
	if r := h.replica(key); r != nil {
		r.changed(c)
	}
	switch s := h.w.withKey[key]; {
	case h.w.mayAllHaveChanged():
		h.w.observe()
	case s != nil && c != was:
		h.w.locate(s)
	}
}

// forgetIfStopped forgets that a service may run on a host where all of it was stopped.
func (s *service) forgetIfStopped(h *host) {
	for _, key := range s.keys {
		if h.parts[key] != down {
			return
		}
	}
	delete(s.mayRunOn, h.id)
	for _, key := range s.keys {
		delete(h.starts, key)
	}
}

// checkStart checks the rules that must hold whenever a resource of a service starts.
func (ck *checker) checkStart(p *rgmanagerProcess, s *service) {
	h := p.h
	for id := range s.mayRunOn {
		if id == h.id {
			continue
		}
		o := ck.w.host(id)
		if o.wronglyAckedBoot == o.bootCount {
			continue // A person has wrongly confirmed that this host is off, so the cluster is not to blame.
		}
		for _, part := range s.parts {
			if o.poweredOn && o.parts[s.name+"/"+part] != down {
				ck.w.violation("two nodes", "%s is started on %s while %s of it runs on %s", s.name, h.name, part,
					o.name)
			}
		}
		ck.w.violation("before fencing", "%s is started on %s while it is not known that %s does not run it",
			s.name, h.name, o.name)
	}
	ck.checkDisabled(h, s)
	ck.checkRelations(h, s)
	if !p.quorate {
		ck.w.violation("without quorum", "%s is started on %s", s.name, h.name)
	}
	if !s.allows(h.id) {
		ck.w.violation("restricted domain", "%s is started on %s", s.name, h.name)
	}
	ck.checkNotCutOff(h, s)
}

// checkNotCutOff checks that a host which starts a service has not been left out of a newer ring with quorum.
// A ring is one membership of the engine.
func (ck *checker) checkNotCutOff(h *host, s *service) {
	mine, ok := ck.w.ringOf(h)
	if !ok || ck.w.cfg.Conf.Cman.TwoNode { // With two_node, both sides of a split go on.
		return
	}
	// A pause below the limit cannot be noticed. The simulated engine leaves a node out at once when another one boots
	// meanwhile, where corosync waits for its consensus timeout.
	justThawed := h.thawedAt != 0 && ck.w.elapsed()-h.thawedAt < staleLag
	if justThawed && h.thawedAt-h.frozenSince <= ck.w.pauseLimit() {
		return
	}
	for _, o := range ck.w.hosts {
		r, ok := ck.w.ringOf(o)
		if !ok || o == h {
			continue
		}
		supersedes := r.seq > mine.seq && ck.w.sim.Now()-r.since > staleLag
		if supersedes && r.mayFence(h) {
			ck.w.violation("stale node", "%s starts something of %s after it was cut off from the cluster",
				h.name, s.name)
		}
	}
}

// checkRecovered checks that the cluster has recovered from all faults.
func (ck *checker) checkRecovered() {
	if ck.w.disk != nil {
		if why := ck.w.disk.Settled(); why != "" {
			ck.w.violation("quorum disk", "%v after the faults ended %s", ck.w.cfg.Settle, why)
		}
	}
	var st *executor.Status // This is the status of the first working host. All others must agree with it.
	for _, h := range ck.w.hosts {
		switch {
		case !h.poweredOn || !h.hasWorkingRgmanager():
			ck.w.violation("back again", "%s is not a working member %v after the faults ended", h.name,
				ck.w.cfg.Settle)
		case st == nil:
			x := h.rgmanager.Core().Status()
			st = &x
		default:
			x := h.rgmanager.Core().Status()
			for i := range x.Services {
				agree := i < len(st.Services) && x.Services[i].State == st.Services[i].State &&
					x.Services[i].Owner == st.Services[i].Owner
				if !agree {
					ck.w.violation("one state", "%s and %s differ about %s", h.name, ck.w.hosts[0].name,
						x.Services[i].Name)
				}
			}
		}
	}
	if st != nil {
		ck.checkLiveness(st, ck.w.cfg.Settle)
		ck.checkData(st)
	}
}

// checkLiveness checks that every service that can run does so. limit is the time since the last fault.
func (ck *checker) checkLiveness(st *executor.Status, limit time.Duration) {
	for _, x := range st.Services {
		s := ck.w.service(x.Name)
		if s == nil || !s.autostart {
			continue
		}
		if x.State == api.ServiceStarted {
			if s.node != x.Owner {
				ck.w.violation("runs again", "%s is called started on %s, but does not run there", x.Name, x.OwnerName)
			}
			ck.checkRequired(st, s)
			continue
		}
		if x.State != api.ServiceFailed && ck.hasEligibleNode(st, s) {
			ck.w.violation("runs again", "%s is %s %v after the faults ended", x.Name, x.StateName, limit)
		}
	}
}

// hasEligibleNode reports whether some node may run a stopped service.
func (ck *checker) hasEligibleNode(st *executor.Status, s *service) bool {
	return slices.ContainsFunc(ck.w.hosts, func(h *host) bool { return ck.eligible(st, s, h) })
}

// eligible reports whether a node may run a service. An exclusive service needs a node for itself. With central
// processing it may take the node of a weaker one, which has a larger number.
func (ck *checker) eligible(st *executor.Status, s *service, h *host) bool {
	if !s.allows(h.id) {
		return false
	}
	if !ck.fits(st, s, h) || !ck.w.mayPromote(st, s, h.id) {
		return false
	}
	return !slices.ContainsFunc(st.Services, func(x api.Service) bool {
		o := ck.w.service(x.Name)
		if o == nil || o == s {
			return false
		}
		if o.instanceNode != 0 || s.instanceNode != 0 {
			return false // Clones run beside exclusive services.
		}
		if x.State != api.ServiceStarted || x.Owner != h.id {
			return false
		}
		if s.exclusive > 0 {
			weaker := ck.w.cfg.Conf.RM.CentralProcessing && o.exclusive > s.exclusive
			return !weaker
		}
		return s.exclusive == 0 && o.exclusive > 0
	})
}

// mayAllHaveChanged reports whether anything but parts may have changed since the last call of observe.
func (w *world) mayAllHaveChanged() bool {
	if !w.allObserved || w.cfg.hasDefects() {
		return true
	}
	return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.running() != h.seenRunning })
}

// observe updates where each service runs, and its statistics.
func (w *world) observe() {
	w.allObserved = !w.cfg.hasDefects()
	for _, h := range w.hosts {
		h.seenRunning = h.running()
	}
	for _, s := range w.services {
		if w.cfg.hasDefects() {
			w.check.observeClients(s)
		} else {
			s.clients.servedOn = 0 // A story can repair its defects.
		}
		w.locate(s)
	}
}

// locate updates where one service runs, and its statistics.
func (w *world) locate(s *service) {
	var at cluster.NodeID
	for _, h := range w.hosts {
		if h.seenRunning && s.runsWhollyOn(h) {
			at = h.id
		}
	}
	if at == s.node {
		return
	}
	now := w.elapsed()
	w.accountTime(s, now)
	if s.node != 0 && w.cfg.Trace {
		w.res.Spans = append(w.res.Spans, Span{s.node, s.name, s.since, now})
	}
	s.node = at
	if at != 0 {
		if s.last != 0 && s.last != at {
			s.stats.Moves++
		}
		if !s.everRan {
			s.everRan, s.firstRanAt = true, now
		}
		s.last = at
	} else if s.everRan {
		s.stats.Outages++
	}
	s.since = now
}

// runsWhollyOn reports whether all parts of a service are up on a host.
func (s *service) runsWhollyOn(h *host) bool {
	for i, key := range s.keys {
		if h.parts[key] == up {
			continue
		}
		// A <service> runs nothing itself. It stays stopped when its resources are repaired after a demotion.
		// The first part is the top of the tree, and members never includes a <service>.
		isContainer := i == 0 && len(s.members) > 0 && s.members[0] != s.parts[0]
		if !isContainer {
			return false
		}
	}
	return len(s.parts) > 0
}

// accountTime books the time since the last change of a service as uptime, or as an outage.
func (w *world) accountTime(s *service, now time.Duration) {
	if !s.everRan {
		return
	}
	if d := now - s.since; s.node != 0 {
		s.stats.Up += d
	} else {
		s.stats.Longest = max(s.stats.Longest, d)
	}
}
