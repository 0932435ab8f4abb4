package compare

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cib"
)

// haobox is our side of the comparison with Pacemaker. It says where the imported resources would run after an event,
// by running the code with which rgmanager decides. Its answers name Pacemaker's primitives (single resources), so
// that both sides can be compared.
type haobox struct {
	// members says for the ID of each primitive which service and which resource of cluster.conf it has become.
	members map[string]convert.Member
	// primitives has the IDs of the primitives in each service.
	primitives map[string][]string
	// ids has the ID of the primitive for each resource of cluster.conf.
	ids  map[string]string
	conf *config.Config
	// scene describes Pacemaker's cluster at the moment when haobox takes over.
	scene state.Scenario
	// rest is the state in which the cluster comes to rest after that, before any event.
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
	set, _ := conf.Services(resource.Builtin()) // A service with a fault does not run, as the answers will show.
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
	here := func(p cib.Place) bool { return p.Node == node }
	promotedHere := func(p cib.Place) bool { return p.Node == node && p.Promoted }
	for _, id := range h.primitives[s.BaseName()] {
		if !slices.ContainsFunc(running[id], here) {
			return false
		}
	}
	for _, role := range s.Roles {
		for _, id := range h.primitives[role.Of] {
			if !slices.ContainsFunc(running[id], promotedHere) {
				return false
			}
		}
	}
	return true
}

// answer returns what runs where after an event. For the loss or the standby of a node, a forecast from the cluster's
// shared state is enough. What follows a failed action also depends on the node that runs it, so that needs a
// simulation of all nodes.
func (h *haobox) answer(e event) (answer, error) {
	var planEvent string // It has the syntax of "haobox plan".
	switch {
	case len(e.faults) > 0:
		r, err := h.newSimulation()
		defer r.close() // It has to be closed after an error, too.
		if err != nil {
			return answer{}, err
		}
		return r.simulate(e)
	case e.down != "":
		planEvent = "kill " + e.down
	case e.standby != "":
		planEvent = "standby " + e.standby
	default:
		return answer{runs: h.placement(h.rest)}, nil
	}
	const askedByAnyNode = 0
	forecast, err := h.rest.Forecast(planEvent, askedByAnyNode, h.now)
	if err != nil {
		return answer{}, err
	}
	return answer{runs: h.placement(forecast.After)}, nil
}

// placement returns the nodes on which each primitive runs in a state.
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
