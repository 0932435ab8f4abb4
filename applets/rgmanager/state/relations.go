package state

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// This file derives from cluster.conf how the services relate to each other, and in which order they choose their
// nodes. A clone is a service that runs on several nodes. The policy has one service for each of those nodes, which is
// called an instance. A role is a service that promotes the instance on its node. "Central processing" is the mode of
// rgmanager 3.2 in which event scripts place the services.

// Relations is the part of a ServicePolicy that rgmanager 3.2 did not have. It stays zero for a service whose only
// relation is a depend on one ordinary service.
type Relations struct {
	// InstanceOf is the service of cluster.conf that this one is an instance of, or "". InstanceOn is the node of the
	// instance.
	InstanceOf string         `cbor:"1,keyasint,omitempty"`
	InstanceOn cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// Instances is how many instances of InstanceOf run, or resource.AllInstances.
	Instances int `cbor:"3,keyasint,omitempty"`
	// Constraints.Require begins with a condition for each clone in <promote> or depend.
	resource.Constraints `cbor:"4,keyasint,omitempty"`
	// StopsFirst says that the services in Depend do not stop until this one has stopped. It is set if depend names
	// several services, and with depend_mode="ordered".
	StopsFirst bool `cbor:"5,keyasint,omitempty"`
	// Ordered stands for depend_mode="ordered": while an instance that the service needs is restarting, the service
	// waits for it, and then starts on the same node again.
	Ordered bool `cbor:"6,keyasint,omitempty"`
	// StopsOnStandby stands for on_standby="stop".
	StopsOnStandby bool `cbor:"7,keyasint,omitempty"`
	// Roles has an entry for each <promote>.
	Roles []Role `cbor:"8,keyasint,omitempty"`
	// Notifies says that agents of InstanceOf want to hear of the changes of its instances.
	Notifies bool `cbor:"9,keyasint,omitempty"`
	// Sensor says that the service has only ping resources. Its failure is no fault, and it is retried often.
	Sensor bool `cbor:"10,keyasint,omitempty"`
}

// Role is what decisions need to know of a <promote>.
type Role struct {
	// Of is the clone.
	Of string `cbor:"1,keyasint,omitempty"`
	// Synchronous says that the clone's Pair, which names its last primary and synchronous standby, decides which
	// instance may be promoted. Otherwise the node attributes in Scores do.
	Synchronous bool     `cbor:"2,keyasint,omitempty"`
	Scores      []string `cbor:"3,keyasint,omitempty"`
	// Remote are the nodes whose instances are never synchronous.
	Remote []string `cbor:"4,keyasint,omitempty"`
	// NeedsStandby says that commits wait while there is no standby. Only forecasts use it.
	NeedsStandby bool `cbor:"5,keyasint,omitempty"`
}

// hasRelations reports whether the service is an instance, or has any of the attributes in Relations that tie it to
// other services, to node attributes, to capacity or to standby. Most services have none, and callers use this to skip
// work for them.
func (p *Relations) hasRelations() bool {
	switch {
	case p.InstanceOf != "", p.StopsFirst, p.StopsOnStandby:
		return true
	case len(p.Require) > 0, len(p.Prefer) > 0, len(p.PreferAtStart) > 0:
		return true
	}
	return len(p.After) > 0 || len(p.Uses) > 0 || len(p.Roles) > 0
}

// BaseName returns the name of the service in cluster.conf.
func (p *ServicePolicy) BaseName() string {
	if p.InstanceOf != "" {
		return p.InstanceOf
	}
	return p.Name
}

// Synchronous returns the service whose synchronous resource this one promotes, or "".
func (p *Relations) Synchronous() string {
	for _, role := range p.Roles {
		if role.Synchronous {
			return role.Of
		}
	}
	return ""
}

// Required returns the services that must be started on the same node, and those that must not run there. It
// leaves out conditions on attributes, and soft ones, which have to hold only for a start.
func (p *Relations) Required() (together, apart []string) {
	for _, c := range p.Require {
		switch {
		case c.Service == "" || c.Soft:
			continue
		case c.Not:
			apart = append(apart, c.Service)
		default:
			together = append(together, c.Service)
		}
	}
	return together, apart
}

// prerequisites returns the services that choose their nodes before this one.
func (p *ServicePolicy) prerequisites() []string {
	names := slices.Concat(p.Depend, p.After)
	for _, c := range slices.Concat(p.Require, p.Prefer) {
		if c.Service != "" {
			names = append(names, c.Service)
		}
	}
	return names
}

// relate fills in Depend and Relations of a service. n is its resource tree, rel has its attributes from cluster.conf,
// and trees has all services by their names. A dependency on a clone, and each <promote>, becomes a condition in
// Require, because the service needs the instance on its own node.
func (p *ServicePolicy) relate(n *resource.Node, rel resource.Relations, trees map[string]*resource.Node) {
	var implied []resource.Condition
	for _, name := range rel.Promotes {
		role := Role{Of: name}
		if tree := trees[name]; tree != nil {
			for _, x := range tree.Promotables() {
				role.Synchronous = role.Synchronous || x.Synchronous()
				role.Remote = append(role.Remote, x.Remote()...)
				role.NeedsStandby = role.NeedsStandby || x.NeedsStandby()
				if !x.Synchronous() {
					role.Scores = append(role.Scores, x.ScoreAttribute())
				}
			}
		}
		p.Roles = append(p.Roles, role)
		implied = append(implied, resource.Condition{Service: name})
	}
	for _, name := range rel.Depend {
		if tree := trees[name]; tree != nil && tree.Instances() != 0 {
			implied = append(implied, resource.Condition{Service: name, Soft: p.DependSoft})
		} else {
			p.Depend = append(p.Depend, name)
		}
	}
	p.Instances, p.Constraints = rel.Instances, rel.Constraints
	p.Require = append(implied, p.Require...)
	p.StopsFirst = len(rel.Depend) > 1 || p.Ordered
	if rel.Instances == 0 { // The rest applies only to clones.
		return
	}
	p.Notifies = len(n.Notified()) > 0
	p.Sensor = n.HasChildren()
	n.All(func(x *resource.Node) {
		if x != n && x.Resource.Rule.Type != "ping" {
			p.Sensor = false
		}
	})
}

// expand returns a service, or its instances on the nodes that its failover domain allows. An instance is tied to its
// node, so it is never exclusive and never migrates.
func (p *Policy) expand(s ServicePolicy) (all []ServicePolicy) {
	if s.Instances == 0 {
		return []ServicePolicy{s}
	}
	for _, n := range p.Nodes {
		if p.Domain(s.Domain).Allows(n.ID) {
			x := s
			x.Name, x.InstanceOf, x.InstanceOn = resource.InstanceName(s.Name, n.Name), s.Name, n.ID
			x.Exclusive, x.Migratory = 0, false
			all = append(all, x)
		}
	}
	return all
}

// sortServices puts each service that has Relations after those that it names. Services that use capacity and have
// a priority come first. All others keep the order of the file, as in rgmanager. In a cycle, which the validator
// refuses, one relation is ignored.
func (p *Policy) sortServices() {
	all := p.Services
	rank := func(s *ServicePolicy) int {
		if len(s.Uses) == 0 || s.Priority <= 0 {
			return math.MaxInt
		}
		return s.Priority
	}
	slices.SortStableFunc(all, func(a, b ServicePolicy) int { return cmp.Compare(rank(&a), rank(&b)) })
	bases := map[string][]ServicePolicy{}
	for i := range all {
		bases[all[i].BaseName()] = append(bases[all[i].BaseName()], all[i])
	}
	p.Services = make([]ServicePolicy, 0, len(all))
	var add func(name string)
	// add appends a service, or all instances of a clone, after its prerequisites. It removes the name from bases
	// first, so each is added once and a cycle ends the recursion.
	add = func(name string) {
		members := bases[name]
		if len(members) == 0 {
			return
		}
		delete(bases, name)
		if members[0].hasRelations() { // All instances of a clone have the same relations.
			for _, leader := range members[0].prerequisites() {
				add(leader)
			}
		}
		p.Services = append(p.Services, members...)
	}
	for i := range all {
		add(all[i].BaseName())
	}
}

// startOrder returns the services in the order in which they start. Central processing sorts them by priority.
func (p *Policy) startOrder() []*ServicePolicy {
	all := make([]*ServicePolicy, len(p.Services))
	for i := range all {
		all[i] = &p.Services[i]
	}
	if p.Central {
		slices.SortStableFunc(all, func(a, b *ServicePolicy) int { return cmp.Compare(a.Priority, b.Priority) })
	}
	return all
}

// These are subjects of relationIndex.namedBy besides the names of services.
const (
	capacitySubject  = "capacity"
	attributeSubject = "attribute "
)

// relationIndex is derived from a policy.
type relationIndex struct {
	// instances has the names of the instances of each clone.
	instances map[string][]string
	// namedBy has, for a service of cluster.conf or another subject, the services that name it, in their order.
	namedBy map[string][]string
	// promotedBy has, for a clone, the services that promote it.
	promotedBy map[string][]string
	// promoted has the keys of promotedBy, sorted.
	promoted []string
}

func newRelationIndex(p *Policy) relationIndex {
	x := relationIndex{map[string][]string{}, map[string][]string{}, map[string][]string{}, nil}
	for _, s := range p.startOrder() {
		if s.InstanceOf != "" {
			x.instances[s.InstanceOf] = append(x.instances[s.InstanceOf], s.Name)
		}
		subjects := s.prerequisites()
		for _, c := range slices.Concat(s.Require, s.Prefer) {
			for _, name := range c.Attributes() {
				subjects = append(subjects, attributeSubject+name)
			}
		}
		for _, role := range s.Roles {
			x.promotedBy[role.Of] = append(x.promotedBy[role.Of], s.Name)
			for _, score := range role.Scores {
				subjects = append(subjects, attributeSubject+score)
			}
		}
		if len(s.Uses) > 0 {
			subjects = append(subjects, capacitySubject)
		}
		slices.Sort(subjects)
		for _, subject := range slices.Compact(subjects) {
			x.namedBy[subject] = append(x.namedBy[subject], s.Name)
		}
	}
	x.promoted = slices.Sorted(maps.Keys(x.promotedBy))
	return x
}
