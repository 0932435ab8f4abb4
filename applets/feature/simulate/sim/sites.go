package sim

import (
	"path"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/qdiskd/disksim"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/cluster"
)

// This file models data centres (sites) and the links between them. Each site can block each kind of traffic on its
// own, so that a link can fail for corosync and still carry replication. The arbiter is the quorum disk or quorum
// device. It is in one of the sites, or at a third place.

// traffic is a set of the things that cross the border of a site.
type traffic uint8

const (
	// ringTraffic is that of corosync.
	ringTraffic traffic = 1 << iota
	// dataTraffic is the replication of databases.
	dataTraffic
	// fenceTraffic goes to z/VM and to other fence devices that stand beside their nodes.
	fenceTraffic
	// voteTraffic goes to a quorum disk or device that is in another site.
	voteTraffic
	// arbiterTraffic goes from the site to the quorum disk or device, wherever that is.
	arbiterTraffic

	// linkTraffic is all that the link between two sites carries.
	linkTraffic = ringTraffic | dataTraffic | fenceTraffic | voteTraffic
)

// trafficNames has the name of each kind of traffic, in the order of their bits.
var trafficNames = []string{"corosync", "replication", "fence devices", "votes of other sites", "all votes"}

// site is a data centre.
type site struct {
	w     *world
	name  string
	hosts []*host
	// systems are the addresses of the z/VM systems that have no guests elsewhere.
	systems []string
	// blocked is the traffic that does not pass now.
	blocked traffic
}

// geography has the sites of a run. In its zero value, everything reaches everything.
type geography struct {
	sites []*site
	// arbiterSite has the quorum disk or device. It is nil for a third place.
	arbiterSite *site
	// lostPath is what becomes of calls to a disk that is out of reach.
	lostPath disksim.Path
	// delay and fullTimeout go into clustersim.Config. delay is the latency of a message. fullTimeout says that no
	// silent node is dropped before corosync's timeouts have expired.
	delay       time.Duration
	fullTimeout bool
}

// buildSites creates the hosts of a run, and puts them into their sites. A disk or device whose site is unknown is at
// a third place.
func (w *world) buildSites() {
	c := w.cfg.Conf
	w.spread = true // The guests of an SSI cluster run on different z/VM systems.
	w.fullTimeout = true
	if c.Qdevice != nil {
		w.qnetd = &qnetd{w: w}
	}
	w.build()
	w.qnetd.start() // It does nothing if qnetd is nil.
	w.lostPath = pick(w, []disksim.Path{disksim.PathSevered, disksim.PathHangs})
	for _, x := range c.Sites() {
		s := &site{w: w, name: x.Name}
		for _, n := range x.Nodes {
			h := w.host(cluster.NodeID(n.ID))
			h.site, s.hosts = s, append(s.hosts, h)
		}
		w.sites = append(w.sites, s)
		hasDisk := c.Quorumd != nil && c.Quorumd.Site == s.name
		hasDevice := c.Qdevice != nil && c.Qdevice.Site == s.name
		if hasDisk || hasDevice {
			w.arbiterSite = s
		}
	}
	for _, h := range w.hosts {
		shared := slices.ContainsFunc(w.hosts, func(o *host) bool {
			return o.site != h.site && o.system() == h.system()
		})
		s := h.site
		if s == nil || h.guest == "" {
			continue
		}
		if !shared && !slices.Contains(s.systems, h.system()) {
			s.systems = append(s.systems, h.system())
		}
	}
}

// system returns the address of the host's z/VM system, or "".
func (h *host) system() string {
	if h.guest == "" {
		return ""
	}
	return h.w.fences.hv.AddressOf(h.guest)
}

func (s *site) blocks(t traffic) bool { return s != nil && s.blocked&t != 0 }

// reaches reports whether traffic passes between two sites. Either may be nil.
func (s *site) reaches(o *site, t traffic) bool {
	if s == o {
		return true
	}
	return !s.blocks(t) && !o.blocks(t)
}

// reachesSystem reports whether the host can talk to the z/VM system at an address.
func (h *host) reachesSystem(address string) bool {
	return !slices.ContainsFunc(h.w.sites, func(s *site) bool {
		return slices.Contains(s.systems, address) && !h.site.reaches(s, fenceTraffic)
	})
}

// fencedByStorage reports whether an agent of the host works through shared disks, which are taken to be in reach.
func (h *host) fencedByStorage(agent string) bool {
	return slices.ContainsFunc(h.w.cfg.Conf.Layout().Nodes, func(n whatif.Node) bool {
		return n.Name == h.name && slices.ContainsFunc(n.Methods, func(m whatif.Method) bool {
			return path.Base(m.Agent) == path.Base(agent) && slices.Contains(m.Needs, whatif.NeedsStorage)
		})
	})
}

// reachesArbiter reports whether the host can talk to the quorum disk or device.
func (h *host) reachesArbiter() bool {
	if h.site.blocks(arbiterTraffic) {
		return false
	}
	at := h.w.arbiterSite
	return at == nil || h.site.reaches(at, voteTraffic)
}

func (s *site) block(t traffic)   { s.setBlocked(s.blocked | t) }
func (s *site) unblock(t traffic) { s.setBlocked(s.blocked &^ t) }

func (s *site) setBlocked(t traffic) {
	w, changed := s.w, s.blocked^t
	if changed == 0 {
		return
	}
	w.replicateData() // The databases commit once more while the old links are in force.
	s.blocked = t
	var names []string
	for i, name := range trafficNames {
		if s.blocks(1 << i) {
			names = append(names, name)
		}
	}
	w.note("site %s is cut off from: %q", s.name, names)
	if changed&ringTraffic != 0 {
		w.partitionSites()
	}
	if w.disk == nil {
		return
	}
	for _, h := range w.hosts {
		path := w.lostPath
		if h.reachesArbiter() {
			path = disksim.PathGood
		}
		w.disk.Member(h.id).Port.SetPath(path)
	}
}

// partitionSites tells the engine which sites are cut off.
func (w *world) partitionSites() {
	var parts [][]cluster.NodeID
	for _, s := range w.sites {
		if !s.blocks(ringTraffic) {
			continue
		}
		var ids []cluster.NodeID
		for _, h := range s.hosts {
			ids = append(ids, h.id)
		}
		parts = append(parts, ids)
	}
	w.partitioned = parts != nil
	if w.partitioned {
		w.sim.Partition(parts...)
		return
	}
	w.healedAt = w.sim.Now()
	w.sim.Heal()
}

// These say whether the HMC (the Hardware Management Console) and the other members of an SSI cluster know that a
// site's machines are lost.
const lossSeen, lossUnseen = true, false

// loseMachines switches the nodes and the z/VM systems of the site off for good. seen is lossSeen or lossUnseen.
func (s *site) loseMachines(seen bool) {
	for _, h := range s.hosts {
		// The host cannot boot, its z/VM system is gone, and the HMC may show the LPAR of that system as deactivated.
		h.unplugged, h.systemLost, h.lparOff = true, true, seen
		h.off("its site has no power")
	}
	how := zvmsim.MemberCrashed
	if seen {
		how = zvmsim.MemberDown
	}
	for _, address := range s.systems {
		s.w.fences.hv.SetSystem(address, how)
	}
}

// lose ends everything in the site at once.
func (s *site) lose(seen bool) {
	s.block(linkTraffic)
	s.loseMachines(seen)
}

// restorePower starts the machines of the site, and leaves its links as they are.
func (s *site) restorePower() {
	for _, address := range s.systems {
		s.w.fences.hv.SetSystem(address, zvmsim.MemberUp)
	}
	for _, h := range s.hosts {
		h.unplugged, h.systemLost, h.lparOff = false, false, false
		s.w.sim.After(s.w.upTo(rebootTime), h.boot)
	}
}
