package compare

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/internal/admin/config/pacemaker/cib"
	"github.com/haobox/haobox/internal/admin/config/pacemaker/convert"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// haobox answers with the code that rgmanager decides with.
type haobox struct {
	members map[string]convert.Member
	// primitives has the IDs in each service, and ids the ID of each resource of cluster.conf.
	primitives map[string][]string
	ids        map[string]string
	conf       *config.Config
	scene      state.Scenario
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
		members: imported.Members, primitives: map[string][]string{}, ids: map[string]string{}, conf: conf, now: now,
	}
	for id, m := range h.members {
		h.primitives[m.Service] = append(h.primitives[m.Service], id)
		h.ids[m.Resource] = id
	}
	policy := state.NewPolicy(conf, set)
	scene := state.Scenario{Running: map[string][]string{}, Standby: imported.Standby, Frozen: imported.Frozen}
	for _, n := range nodes {
		for _, name := range slices.Sorted(maps.Keys(n.Transient)) {
			scene.Attributes = append(scene.Attributes,
				api.Attribute{Node: n.Name, Name: name, Value: n.Transient[name], Lifetime: api.UntilReboot})
		}
		for i := range policy.Services {
			s := &policy.Services[i]
			mayRunHere := s.InstanceOf == "" || s.Name == resource.InstanceName(s.InstanceOf, n.Name)
			if mayRunHere && h.runs(s, n.Name, running) {
				scene.Running[n.Name] = append(scene.Running[n.Name], s.Name)
			}
		}
	}
	h.scene = scene
	h.rest, err = state.Simulate(policy, scene, now)
	return h, err
}

// runs reports whether all primitives of a service are running on a node, and all that it promotes are promoted there.
func (h *haobox) runs(s *state.ServicePolicy, node string, running cib.Placement) bool {
	missing := func(clone string, promoted bool) bool {
		return slices.ContainsFunc(h.primitives[clone], func(id string) bool {
			return !slices.ContainsFunc(running[id], func(p cib.Place) bool {
				inRole := p.Promoted || !promoted
				return p.Node == node && inRole
			})
		})
	}
	const inAnyRole, asPromoted = false, true
	return !missing(s.BaseName(), inAnyRole) &&
		!slices.ContainsFunc(s.Roles, func(role state.Role) bool { return missing(role.Of, asPromoted) })
}

// answer returns what runs where after an event. For the loss or the standby of a node, a forecast from the cluster's
// shared state is enough. What follows a failed action also depends on the node that runs it, so that needs a
// simulation of all nodes.
func (h *haobox) answer(e event) (answer, error) {
	var words string
	switch {
	case len(e.faults) > 0:
		r, err := h.newSimulation()
		defer r.close()
		if err != nil {
			return answer{}, err
		}
		return r.simulate(e)
	case e.down != "":
		words = "kill " + e.down
	case e.standby != "":
		words = "standby " + e.standby
	default:
		return answer{runs: h.placement(h.rest)}, nil
	}
	forecast, err := h.rest.Forecast(words, 0, h.now)
	if err != nil {
		return answer{}, err
	}
	return answer{runs: h.placement(forecast.After)}, nil
}

func (h *haobox) placement(s *state.State) cib.Placement {
	all := cib.Placement{}
	for _, r := range s.OrderedRecords() {
		if r.State != api.ServiceStarted {
			continue
		}
		at := cib.Place{Node: s.NodeName(r.Owner), Promoted: s.Promotion.Role(r) == api.RolePromoted}
		for _, id := range h.primitives[s.PolicyOf(r).BaseName()] {
			all.Add(id, at)
		}
	}
	return all
}
