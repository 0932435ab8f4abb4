// This file has what the status says about a clone, which is a service with an instance on each of several nodes.

package api

import (
	"cmp"
	"slices"
	"strings"
)

// ConfiguredName returns the full name that cluster.conf has for the service. For an instance, that is its clone's.
func (g *Service) ConfiguredName() string { return cmp.Or(g.InstanceOf, g.Name) }

// Instances returns the instances of the clone with a full name, or nil if there is no such clone.
func (s *Status) Instances(name string) (all []Service) {
	for i := range s.Services {
		if name != "" && s.Services[i].InstanceOf == name {
			all = append(all, s.Services[i])
		}
	}
	return all
}

// Unneeded reports whether g is an instance that is stopped for no fault of its own: enough others run, its node takes
// no services, or a condition rules that node out.
func (s *Status) Unneeded(g *Service) bool {
	stopped := g.State == ServiceStopped && g.Owner == 0
	if g.InstanceOf == "" || !stopped {
		return false
	}
	switch g.Wait.For {
	case WaitForQuorum:
		return false
	case WaitForVacancy, WaitForCondition:
		return true
	}
	n := s.Node(g.InstanceOn)
	if n == nil || !n.Online {
		return true
	}
	return !n.RGManager || n.Standby
}

// Summary is like Status.Service, but also accepts the name of a clone. The result then stands for all its instances.
// It has the state of one that is changing, or else of one that is failed, started, stopped or disabled, in this
// order. Its OwnerName lists the nodes of all instances that have an owner, and its Health is the worst of theirs.
func (s *Status) Summary(name string) *Service {
	all := s.Instances(name)
	if all == nil {
		return s.Service(name)
	}
	const unneeded ServiceState = 0 // No real state has this number.
	order := []ServiceState{ServiceFailed, ServiceStarted, ServiceStopped, unneeded, ServiceDisabled}
	rank := func(g Service) int {
		if s.Unneeded(&g) {
			return slices.Index(order, unneeded)
		}
		if g.Wait.For == WaitForAgent {
			return -1 // It is changing. Index also returns -1 for the states of a change, which order leaves out.
		}
		return slices.Index(order, g.State)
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
	sum.Name = name
	sum.OwnerName = strings.Join(owners, ", ")
	sum.InstanceOf, sum.InstanceOn, sum.Role = "", "", ""
	return &sum
}
