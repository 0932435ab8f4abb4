package sim

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// This file checks the placement rules between services: the number of instances of a clone, the conditions in
// "require", and the capacity of nodes. It judges by what really runs on each host, independently of rgmanager's
// scheduler.
//
// Each instance of a clone is a service of its own here. The instances share a confName, which is the name in
// cluster.conf, and each is tied to its instanceNode. Instances is above 0 if the clone limits their number. In all
// loops, s is the service that is judged and o is another one.

// touches reports whether any resource of a service is not down on a host.
func (s *service) touches(h *host) bool {
	return h.poweredOn && slices.ContainsFunc(s.keys, func(key string) bool { return h.parts[key] != down })
}

// avoids reports whether a service must not run beside another one.
func (s *service) avoids(o *service) bool {
	return slices.Contains(s.Require, resource.Condition{Not: true, Service: o.confName})
}

// checkRelations checks a start against what else runs.
func (ck *checker) checkRelations(h *host, s *service) {
	if s.touches(h) {
		return // Part of it is here already, so this start does not choose a place.
	}
	instances := 1
	for _, o := range ck.w.services {
		if o == s {
			continue
		}
		// Nobody waits for o to give way if it is left to people, for example because it is frozen or could not stop.
		avoided := o.avoids(s) && !o.leftToPeople
		apart := s.avoids(o) || avoided
		if apart && o.touches(h) {
			ck.w.violation("apart", "%s is started on %s beside %s", s.name, h.name, o.name)
		}
		sameClone := s.Instances > 0 && o.confName == s.confName
		if sameClone && o.touches(ck.w.host(o.instanceNode)) {
			instances++
		}
	}
	if s.Instances > 0 && instances > s.Instances {
		ck.w.violation("too many copies", "%s is started as copy %d", s.name, instances)
	}
	if !ck.hasRoom(h, s, func(o *service) bool { return o.touches(h) }) {
		ck.w.violation("capacity", "%s is started on %s, where it does not fit", s.name, h.name)
	}
}

// hasRoom reports whether a host has the capacity for a service, beside the others for which there returns true.
func (ck *checker) hasRoom(h *host, s *service, there func(*service) bool) bool {
	amountOf := func(all []resource.Amount, name string) int64 {
		if i := slices.IndexFunc(all, func(a resource.Amount) bool { return a.Name == name }); i >= 0 {
			return all[i].Count
		}
		return 0
	}
	for _, use := range s.Uses {
		// A malformed capacity is an error of cluster.conf, which its validator reports.
		capacity, _ := resource.ParseAmounts(ck.w.conf().NodeByID(int(h.id)).Capacity)
		left := amountOf(capacity, use.Name)
		for _, o := range ck.w.services {
			if o != s && there(o) {
				left -= amountOf(o.Uses, use.Name)
			}
		}
		if use.Count > left {
			return false
		}
	}
	return true
}

// holds reports whether a condition is true on a host.
func (ck *checker) holds(c resource.Condition, h *host) bool {
	if c.Service != "" {
		runsHere := slices.ContainsFunc(ck.w.services, func(o *service) bool {
			here := o.node == h.id || o.clients.servedOn == h.id
			return o.confName == c.Service && here
		})
		return runsHere != c.Not
	}
	// The condition is about an attribute of the node.
	return c.Holds(func(name string) (string, bool) {
		if name == resource.NodeNameAttribute {
			return h.name, true
		}
		if h.rgmanager != nil {
			for _, a := range h.rgmanager.Core().Attributes() {
				if a.Name == name && a.Node == h.name {
					return a.Value, true
				}
			}
		}
		return "", false
	})
}

// fits reports whether the relations of a stopped service let it start on a host. A failed service may have left
// resources on any host, so it counts as being on all of them.
func (ck *checker) fits(st *executor.Status, s *service, h *host) bool {
	failed := func(o *service) bool { return stateOf(st, o.name) == api.ServiceFailed }
	instances := 0
	for _, o := range ck.w.services {
		needed := s.needs(o) && o.canExistOn(h.id)
		if needed && stateOf(st, o.name) != api.ServiceStarted {
			return false
		}
		if s.avoids(o) && failed(o) {
			return false
		}
		// What is broken, or could not be stopped, is still in the way.
		cannotGiveWay := o.avoids(s) && failed(o)
		apart := s.avoids(o) || cannotGiveWay
		if apart && o.touches(h) {
			return false
		}
		if o == s || o.confName != s.confName {
			continue
		}
		if o.node != 0 || failed(o) {
			instances++
		}
	}
	if s.Instances > 0 && instances >= s.Instances {
		return false
	}
	if slices.ContainsFunc(s.Require, func(c resource.Condition) bool { return !ck.holds(c, h) }) {
		return false
	}
	return ck.hasRoom(h, s, func(o *service) bool {
		if o.node == h.id || failed(o) {
			return true
		}
		// The successor of o is the node that stands by to take it over. The room that it keeps for o holds back only
		// the instances of clones.
		return s.instanceNode != 0 && slices.ContainsFunc(st.Services, func(x api.Service) bool {
			return x.Name == o.name && x.Successor == h.name
		})
	})
}

// checkRequired checks the conditions of a service that runs in a cluster at rest.
func (ck *checker) checkRequired(st *executor.Status, s *service) {
	h := ck.w.host(s.node)
	if h == nil {
		return
	}
	for _, c := range s.Require {
		// A condition on a failed service is not judged, because that service may be anywhere.
		if !ck.holds(c, h) && stateOf(st, c.Service) != api.ServiceFailed {
			ck.w.violation("required", "%s runs on %s without %s", s.name, h.name, c)
		}
	}
}

// stateOf returns the state of a service, or 0 if there is none.
func stateOf(st *executor.Status, name string) api.ServiceState {
	if i := slices.IndexFunc(st.Services, func(x api.Service) bool { return x.Name == name }); i >= 0 {
		return st.Services[i].State
	}
	return 0
}

// hasElement reports whether there is an element of a name anywhere below e, which may be nil.
func hasElement(e *xmldoc.Element, name string) bool {
	if e == nil {
		return false
	}
	return e.Child(name) != nil ||
		slices.ContainsFunc(e.Elements(), func(child *xmldoc.Element) bool { return hasElement(child, name) })
}
