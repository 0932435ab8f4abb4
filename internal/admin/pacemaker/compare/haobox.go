package compare

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/admin/pacemaker/cib"
	"github.com/haobox/haobox/internal/admin/pacemaker/convert"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// haobox answers with the code that rgmanager decides with.
type haobox struct {
	members map[string]convert.Member
	// primitives has the IDs in each service, and resources the nodes of the tree.
	primitives map[string][]string
	resources  map[convert.Member]*resource.Node
	// rest is the state after haobox has taken over.
	rest *state.State
	now  int64
}

// newHaobox lets haobox take over what runs. now is a Unix time.
func newHaobox(nodes []*cib.Node, imported *convert.Result, running cib.Placement, now int64) (*haobox, error) {
	doc, err := config.Parse("cluster.conf", imported.Conf)
	if err != nil {
		return nil, err
	}
	conf := config.Decode(doc)
	set, _ := conf.Services(resource.Builtin()) // one with a fault does not run, and the table shows that
	h := &haobox{
		members: imported.Members, primitives: map[string][]string{}, resources: map[convert.Member]*resource.Node{},
		now: now,
	}
	for id, m := range h.members {
		h.primitives[m.Service] = append(h.primitives[m.Service], id)
	}
	for _, top := range set.Tree {
		top.All(func(n *resource.Node) { h.resources[convert.Member{Service: top.ID(), Resource: n.ID()}] = n })
	}
	policy := state.NewPolicy(conf, set)
	scene := state.Scene{Running: map[string][]string{}, Standby: imported.Standby, Frozen: imported.Frozen}
	for _, n := range nodes {
		for _, name := range slices.Sorted(maps.Keys(n.Transient)) {
			scene.Attributes = append(scene.Attributes,
				api.Attribute{Node: n.Name, Name: name, Value: n.Transient[name], Lifetime: api.UntilReboot})
		}
		for i := range policy.Services {
			s := &policy.Services[i]
			if (s.CopyOf == "" || s.Name == resource.CopyName(s.CopyOf, n.Name)) && h.runs(s, n.Name, running) {
				scene.Running[n.Name] = append(scene.Running[n.Name], s.Name)
			}
		}
	}
	h.rest, err = state.Imagine(policy, scene, now)
	return h, err
}

// runs reports whether all of a service is on a node.
func (h *haobox) runs(s *state.ServicePolicy, node string, running cib.Placement) bool {
	missing := func(family string, promoted bool) bool {
		return slices.ContainsFunc(h.primitives[family], func(id string) bool {
			return !slices.ContainsFunc(running[id], func(p cib.Place) bool {
				return p.Node == node && (p.Promoted || !promoted)
			})
		})
	}
	return !missing(s.Family(), false) &&
		!slices.ContainsFunc(s.Roles, func(role state.Role) bool { return missing(role.Of, true) })
}

// answer is what runs after an event.
type answer struct {
	runs cib.Placement
	// fenced says that a failed check has had its node fenced.
	fenced bool
}

func (h *haobox) answer(q question) (answer, error) {
	var event string
	switch {
	case q.down != "":
		event = "kill " + q.down
	case q.standby != "":
		event = "standby " + q.standby
	case q.fails != nil:
		member := h.members[q.fails.ID]
		r := h.rest.On(member.Service, h.rest.NodeNamed(q.at).ID)
		if r == nil || r.State != api.ServiceStarted || h.rest.Unmanaged(r) {
			break
		}
		if stopped, contained := contain(h.resources[member]); contained {
			return answer{runs: h.without(member.Service, stopped, q.at)}, nil
		}
		event = "fail " + r.Name
	}
	if event == "" {
		return answer{runs: h.placement(h.rest)}, nil
	}
	forecast, err := h.rest.Forecast(event, 0, h.now)
	if err != nil {
		return answer{}, err
	}
	return answer{h.placement(forecast.After), q.fails != nil && !forecast.After.NodeNamed(q.at).Joined}, nil
}

// contain reports whether the first failure of a resource is dealt with inside its service. stopped is the subtree
// that is then left stopped, or nil.
func contain(failed *resource.Node) (stopped *resource.Node, contained bool) {
	if failed != nil && failed.MaxFailures > 0 && failed.FailureWindow > 0 {
		return nil, true
	}
	for n := failed; n != nil; n = n.Parent {
		if n.NonCritical {
			return n, true
		}
		if n.Independent {
			return nil, true
		}
	}
	return nil, false
}

// without returns the placement at rest without a subtree of a service on a node. subtree may be nil.
func (h *haobox) without(service string, subtree *resource.Node, node string) cib.Placement {
	all := h.placement(h.rest)
	for _, id := range h.primitives[service] {
		for n := h.resources[h.members[id]]; n != nil; n = n.Parent {
			if n == subtree {
				all[id] = slices.DeleteFunc(all[id], func(p cib.Place) bool { return p.Node == node })
			}
		}
		if len(all[id]) == 0 {
			delete(all, id)
		}
	}
	return all
}

func (h *haobox) placement(s *state.State) cib.Placement {
	all := cib.Placement{}
	for _, r := range s.OrderedRecords() {
		if r.State != api.ServiceStarted {
			continue
		}
		at := cib.Place{Node: s.NodeName(r.Owner), Promoted: s.Role(r) == api.RolePromoted}
		for _, id := range h.primitives[s.PolicyOf(r).Family()] {
			all.Add(id, at)
		}
	}
	return all
}
