package state

import (
	"hash/fnv"
	"strings"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// recovery is what follows a failure of a service.
type recovery uint8

const (
	recoverRestart recovery = iota
	recoverRelocate
	recoverDisable
	recoverRestartDisable
)

func (r recovery) String() string {
	return [...]string{"restart", "relocate", "disable", "restart-disable"}[r&3]
}

func parseRecovery(s string) recovery {
	switch strings.ToLower(s) {
	case "relocate":
		return recoverRelocate
	case "disable":
		return recoverDisable
	case "restart-disable":
		return recoverRestartDisable
	}
	return recoverRestart
}

// ServicePolicy is what decisions need to know of a service. Each field comes from the attribute of the same name.
type ServicePolicy struct {
	// Name is "type:name". It is unique in a Policy, and never "".
	Name string
	// Autostart says that a new service starts without being enabled.
	Autostart bool
	// Exclusive is 0 for a service that shares its node. With central processing, a lower number is a stronger claim.
	Exclusive int
	// Migratory says that the service has no children, and that its agent has the action migrate.
	Migratory bool
	// Recovery says what follows a failure.
	Recovery recovery
	// Depend is the service that must be started first, as "type:name", or "".
	Depend string
	// DependSoft says that the service runs on when that one stops.
	DependSoft bool
	// MaxRestarts is how often it is restarted in place within RestartExpire. It is 0 for no limit.
	MaxRestarts int
	// RestartExpire is how many seconds a restart counts. It is 0 for forever.
	RestartExpire int
	// Priority orders the starts of central processing, the lowest number first. It is 0 if it is not set.
	Priority int
	// Domain is the name of the failover domain, or "". A domain that does not exist counts as none.
	Domain string
}

type policyNode struct {
	ID   cluster.NodeID
	Name string
}

// Policy is the part of a cluster.conf on which decisions are made. It is replicated, and replaced only as a whole by
// one with a higher Version. Members that have loaded another file get nothing to start.
type Policy struct {
	// Version is config_version.
	Version uint64
	// Sum is a checksum of the whole file. It tells files of one version apart.
	Sum uint64
	// Central says that central processing is on.
	Central bool
	// Nodes are the nodes that have an ID, in the order of the file. It is empty only before the first ConfigMsg.
	Nodes []policyNode
	// Domains are the failover domains.
	Domains []scheduler.Domain
	// Services are the services and virtual machines, in the order of the file.
	Services []ServicePolicy
	// Triggers are the event scripts, in the order of their priorities. They run only if Central is set.
	Triggers []trigger
}

// Domain returns a failover domain by its name, in any case, or nil.
func (p *Policy) Domain(name string) *scheduler.Domain {
	for i := range p.Domains {
		if strings.EqualFold(p.Domains[i].Name, name) {
			return &p.Domains[i]
		}
	}
	return nil
}

// NewPolicy returns the policy of a configuration.
func NewPolicy(cfg *config.Config, set *resource.Set) *Policy {
	p := &Policy{Version: uint64(max(cfg.Version, 0)), Central: cfg.RM.CentralProcessing}
	if cfg.Doc != nil {
		h := fnv.New64a()
		h.Write(config.Dump(cfg.Doc))
		p.Sum = h.Sum64()
	}
	for _, n := range cfg.Nodes {
		if n.ID > 0 {
			p.Nodes = append(p.Nodes, policyNode{cluster.NodeID(n.ID), n.Name})
		}
	}
	for _, d := range set.Domains {
		x := scheduler.Domain{Name: d.Name, Ordered: d.Ordered, Restricted: d.Restricted, NoFailback: d.NoFailback}
		for _, n := range d.Nodes {
			if n.ID > 0 {
				x.Nodes = append(x.Nodes, scheduler.DomainNode{ID: cluster.NodeID(n.ID), Priority: n.Priority})
			}
		}
		p.Domains = append(p.Domains, x)
	}
	for _, n := range set.Tree {
		get := func(name string) string { v, _ := n.Value(name); return v }
		s := ServicePolicy{
			Name: n.ID(), Autostart: resource.Autostart(get("autostart")), Recovery: parseRecovery(get("recovery")),
			Depend: get("depend"), DependSoft: strings.EqualFold(get("depend_mode"), "soft"),
			MaxRestarts:   max(resource.Atoi(get("max_restarts")), 0),
			RestartExpire: resource.ParseTime(get("restart_expire_time")),
			Priority:      resource.Atoi(get("priority")), Exclusive: resource.Exclusive(get("exclusive")),
			Domain:    get("domain"),
			Migratory: !n.HasChildren() && n.Resource.Rule.HasAction("migrate"),
		}
		if s.Depend != "" && !strings.Contains(s.Depend, ":") {
			s.Depend = "service:" + s.Depend
		}
		p.Services = append(p.Services, s)
	}
	p.Triggers = newTriggers(set, p)
	return p
}

func (w *writer) policy(p *Policy) {
	w.U64(p.Version)
	w.U64(p.Sum)
	w.Bool(p.Central)
	w.Count(len(p.Nodes))
	for _, n := range p.Nodes {
		w.Node(n.ID)
		w.Text(n.Name)
	}
	w.Count(len(p.Domains))
	for _, d := range p.Domains {
		w.Text(d.Name)
		w.Bool(d.Ordered)
		w.Bool(d.Restricted)
		w.Bool(d.NoFailback)
		w.Count(len(d.Nodes))
		for _, n := range d.Nodes {
			w.Node(n.ID)
			w.U8(uint8(n.Priority))
		}
	}
	w.Count(len(p.Services))
	for _, s := range p.Services {
		w.Text(s.Name)
		w.Bool(s.Autostart)
		w.U32(uint32(s.Exclusive))
		w.Bool(s.Migratory)
		w.U8(uint8(s.Recovery))
		w.Text(s.Depend)
		w.Bool(s.DependSoft)
		w.U32(uint32(s.MaxRestarts))
		w.U32(uint32(s.RestartExpire))
		w.U32(uint32(int32(s.Priority)))
		w.Text(s.Domain)
	}
	w.triggers(p.Triggers)
}

func (r *reader) policy() *Policy {
	p := &Policy{Version: r.U64(), Sum: r.U64(), Central: r.Bool()}
	for range r.Count(maxNodes, 6) {
		p.Nodes = append(p.Nodes, policyNode{r.Node(), r.Text()})
	}
	for range r.Count(maxServices, 9) {
		d := scheduler.Domain{Name: r.Text(), Ordered: r.Bool(), Restricted: r.Bool(), NoFailback: r.Bool()}
		for range r.Count(maxNodes, 5) {
			d.Nodes = append(d.Nodes, scheduler.DomainNode{ID: r.Node(), Priority: int(r.U8())})
		}
		p.Domains = append(p.Domains, d)
	}
	seen := map[string]bool{}
	for range r.Count(maxServices, 26) {
		s := ServicePolicy{
			Name: r.Text(), Autostart: r.Bool(), Exclusive: int(r.U32()), Migratory: r.Bool(),
			Recovery: recovery(r.U8()),
			Depend:   r.Text(), DependSoft: r.Bool(), MaxRestarts: int(r.U32()), RestartExpire: int(r.U32()),
			Priority: int(int32(r.U32())), Domain: r.Text(),
		}
		if s.Name == "" || seen[s.Name] || s.Recovery > recoverRestartDisable {
			r.Fail("service %q", s.Name)
		}
		seen[s.Name] = true
		p.Services = append(p.Services, s)
	}
	p.Triggers = r.triggers()
	return p
}
