package state

import (
	"hash/fnv"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/scheduler"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// recovery is what follows a failure of a service.
type recovery uint8

const (
	recoverRestart recovery = iota
	recoverRelocate
	recoverDisable
	recoverRestartDisable
	recoverFence
)

// recoveries maps each recovery to its word in cluster.conf. The members exchange the numbers, so their order must not
// change.
var recoveries = []resource.Recovery{
	recoverRestart: resource.RecoverRestart, recoverRelocate: resource.RecoverRelocate,
	recoverDisable: resource.RecoverDisable, recoverRestartDisable: resource.RecoverRestartDisable,
	recoverFence: resource.RecoverFence,
}

func (r recovery) String() string { return string(recoveries[min(r, recoverFence)]) }

// recoveryOf returns the number of a policy. r must come from resource.ParseRecovery, which returns only known ones.
func recoveryOf(r resource.Recovery) recovery { return recovery(slices.Index(recoveries, r)) }

// ServicePolicy is what decisions need to know of a service. Most fields come from the attribute of the same name in
// cluster.conf. A clone, which is a service with an instance on several nodes, has one ServicePolicy for each
// instance. The tag since gives the first version of the members' protocol that has a field.
type ServicePolicy struct {
	// Name is "type:name". It is unique in a Policy, and never "".
	Name string `cbor:"1,keyasint,omitempty"`
	// Autostart says that a new service starts without being enabled.
	Autostart bool `cbor:"2,keyasint,omitempty"`
	// Exclusive is 0 for a service that shares its node. With central processing, a lower number is a stronger claim.
	Exclusive int `cbor:"3,keyasint,omitempty"`
	// Migratory says that the service has no children, and that its agent has the action migrate.
	Migratory bool `cbor:"4,keyasint,omitempty"`
	// Recovery says what follows a failure.
	Recovery recovery `cbor:"5,keyasint,omitempty"`
	// Depend are the services that must be started first, as "type:name". Clones are in Constraints.Require instead.
	Depend []string `cbor:"6,keyasint,omitempty"`
	// DependSoft says that the service runs on when one of those stops.
	DependSoft bool `cbor:"7,keyasint,omitempty"`
	// MaxRestarts is how often it is restarted in place within RestartExpire. It is 0 for no limit.
	MaxRestarts int `cbor:"8,keyasint,omitempty"`
	// RestartExpire is how many seconds a restart counts. It is 0 for forever.
	RestartExpire int `cbor:"9,keyasint,omitempty"`
	// OwnRestarts is the highest __max_restarts of its subtrees.
	OwnRestarts int `cbor:"10,keyasint,omitempty"`
	// Priority orders the starts of central processing, the lowest number first. It is 0 if it is not set.
	Priority int `cbor:"11,keyasint,omitempty"`
	// Domain is the name of the failover domain, or "". A domain that does not exist counts as none.
	Domain    string `cbor:"12,keyasint,omitempty"`
	Relations `cbor:"13,keyasint,omitempty"`
	Health    HealthPolicy `cbor:"20,keyasint,omitempty"`
	// AttributeSum is a checksum of all attributes of the service itself. Health.Sum covers its resources.
	AttributeSum uint32 `cbor:"21,keyasint,omitempty"`
	// Fingerprint is resource.Node.Fingerprint. It is 0 unless Policy.Fingerprinted is set.
	Fingerprint uint64 `cbor:"22,keyasint,omitempty" since:"10"`
}

// FencesOnFailure reports whether a failed check is a reason to fence the node. own is the recovery policy of the
// failed resource itself, or "" if it has none.
func (p *ServicePolicy) FencesOnFailure(own string) bool { return p.recovery(own) == recoverFence }

// recovery returns the policy for a failure of a resource that has the policy own, which may be "".
func (p *ServicePolicy) recovery(own string) recovery {
	if own != "" {
		return recoveryOf(resource.ParseRecovery(own))
	}
	return p.Recovery
}

// policyNode is what decisions need to know of a node.
type policyNode struct {
	ID         cluster.NodeID    `cbor:"1,keyasint,omitempty"`
	Name       string            `cbor:"2,keyasint,omitempty"`
	Attributes []config.Arg      `cbor:"3,keyasint,omitempty"`
	Capacity   []resource.Amount `cbor:"4,keyasint,omitempty"`
	// Site is the name of its config.Site, or "" if it is in none.
	Site string `cbor:"5,keyasint,omitempty"`
}

// node returns a node of the policy, or the zero value.
func (p *Policy) node(id cluster.NodeID) policyNode {
	for _, n := range p.Nodes {
		if n.ID == id {
			return n
		}
	}
	return policyNode{}
}

// inOtherSite reports whether a node is in a site, and that is not the site of a second node.
func (p *Policy) inOtherSite(id, than cluster.NodeID) bool {
	site := p.node(id).Site
	return site != "" && site != p.node(than).Site
}

// Policy is the part of a cluster.conf on which decisions are made. It is replicated, and replaced only as a whole by
// one with a higher Version. Members that have loaded another file get nothing to start.
type Policy struct {
	// Version is config_version.
	Version uint64 `cbor:"1,keyasint,omitempty"`
	// Sum is a checksum of the whole file. It tells files of one version apart.
	Sum uint64 `cbor:"2,keyasint,omitempty"`
	// Central says that central processing is on: event scripts, and not the built-in rules, then place the services.
	Central bool `cbor:"3,keyasint,omitempty"`
	// Nodes are the nodes that have an ID, in the order of the file. It is empty only until a member has sent the
	// first configuration.
	Nodes []policyNode `cbor:"4,keyasint,omitempty"`
	// Domains are the failover domains.
	Domains []scheduler.Domain `cbor:"5,keyasint,omitempty"`
	// Services are the services, virtual machines and instances, in the order in which they choose their nodes.
	Services []ServicePolicy `cbor:"6,keyasint,omitempty"`
	// Triggers are the event scripts, in the order of their priorities. They run only if Central is set.
	Triggers []trigger `cbor:"7,keyasint,omitempty"`
	// Fingerprinted says that the policy has not lost ServicePolicy.Fingerprint to an older version of the protocol.
	Fingerprinted bool `cbor:"8,keyasint,omitempty" since:"10"`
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
	p := &Policy{Version: uint64(max(cfg.Version, 0)), Central: cfg.RM.CentralProcessing, Fingerprinted: true}
	if cfg.Doc != nil {
		h := fnv.New64a()
		h.Write(config.Dump(cfg.Doc))
		p.Sum = h.Sum64()
	}
	for _, n := range cfg.Nodes {
		if n.ID > 0 {
			capacity, _ := resource.ParseAmounts(n.Capacity) // The validator reports a malformed one.
			p.Nodes = append(p.Nodes,
				policyNode{cluster.NodeID(n.ID), n.Name, n.Attributes, capacity, cfg.SiteOf(n.Name)})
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
	trees := make(map[string]*resource.Node, len(set.Tree))
	for _, n := range set.Tree {
		trees[n.ID()] = n
	}
	for _, n := range set.Tree {
		own := n.Service()
		s := ServicePolicy{
			Name: n.ID(), Autostart: own.Autostart, Recovery: recoveryOf(own.Recovery), Domain: own.Domain,
			DependSoft: own.DependMode == resource.DependSoft, Priority: own.Priority, Exclusive: own.Exclusive,
			MaxRestarts: own.MaxRestarts, RestartExpire: own.RestartExpire,
			Migratory: !n.HasChildren() && n.Resource.Rule.HasAction("migrate"), Health: newHealthPolicy(n),
			AttributeSum: attributeSum(n), Fingerprint: n.Fingerprint(),
		}
		s.Ordered, s.StopsOnStandby = own.DependMode == resource.DependOrdered, own.StopsOnStandby
		n.All(func(x *resource.Node) { s.OwnRestarts = max(s.OwnRestarts, x.MaxRestarts) })
		s.relate(n, set.Relations(n), trees)
		for _, x := range p.expand(s) { // A clone expands to its instances, and any other service to itself.
			// An instance is left out if a service has its name, because names must be unique. The validator refuses
			// such a file.
			if x.InstanceOf == "" || trees[x.Name] == nil {
				p.Services = append(p.Services, x)
			}
		}
	}
	p.sortServices()
	p.Triggers = newTriggers(set, p)
	return p
}
