package api

import (
	"cmp"
	"slices"
	"strings"
)

// ConfiguredName returns the full name that cluster.conf has for the service, which may be a copy.
func (g *Service) ConfiguredName() string { return cmp.Or(g.InstanceOf, g.Name) }

// Instances returns the copies of the service with a full name, or nil if it has none.
func (s *Status) Instances(name string) (all []Service) {
	for i := range s.Services {
		if name != "" && s.Services[i].InstanceOf == name {
			all = append(all, s.Services[i])
		}
	}
	return all
}

// Unneeded reports whether g is a copy that is stopped for no fault of its own: enough others run, its node takes no
// services, or a condition rules that node out.
func (s *Status) Unneeded(g *Service) bool {
	if g.InstanceOf == "" || g.State != ServiceStopped || g.Owner != 0 || g.Wait.For == WaitForQuorum {
		return false
	}
	n := s.Node(g.InstanceOn)
	return g.Wait.For == WaitForVacancy || g.Wait.For == WaitForCondition ||
		n == nil || !n.Online || !n.RGManager || n.Standby
}

// Summary is Service, but also knows the name of a service with copies. The result then stands for all copies. It has
// the state of one that is changing, or else of one that is failed, started, stopped or disabled, in this order. Its
// OwnerName lists the nodes of all copies that have an owner, and its Health is the worst of theirs.
func (s *Status) Summary(name string) *Service {
	all := s.Instances(name)
	if all == nil {
		return s.Service(name)
	}
	rank := func(g Service) int {
		if s.Unneeded(&g) {
			return 3
		}
		if g.Wait.For == WaitForAgent {
			return -1
		}
		return slices.Index([]ServiceState{ServiceFailed, ServiceStarted, ServiceStopped, 0, ServiceDisabled}, g.State)
	}
	sum := slices.MinFunc(all, func(a, b Service) int { return rank(a) - rank(b) })
	sum.Health = worstHealth(all)
	var owners []string
	for _, g := range all {
		sum.Flags |= g.Flags
		if g.Owner != 0 {
			owners = append(owners, g.InstanceOn)
		}
	}
	sum.Name, sum.OwnerName, sum.InstanceOf, sum.InstanceOn, sum.Role = name, strings.Join(owners, ", "), "", "", ""
	return &sum
}
