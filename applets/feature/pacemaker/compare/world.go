// This file simulates the resource agents and their failures, so that Pacemaker and haobox can be compared on the same
// events. A primitive is one resource in Pacemaker's sense. A role is lost if the agent reports a successful
// promotion, but the instance stays unpromoted.

package compare

import (
	"maps"
	"slices"

	"github.com/haobox/haobox/applets/feature/pacemaker/convert"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
)

// maxLostRoles is after how many promotions without effect a cluster is assumed to repeat them forever. Our choice:
// the failure thresholds in the guides of vendors are either at most 10, or in the thousands.
const maxLostRoles = 10

// exitFailure is the exit status of an agent whose action has failed.
const exitFailure = 1

// instance is a primitive on one node.
type instance struct{ resource, node string }

// fault is something that goes wrong with an instance. A failed check happens once, and the other faults last.
// convert.StartsNowhere is a failed start on all nodes, so its node is "".
type fault struct {
	convert.Trouble
	instance
}

// event is what happens to a cluster at one time. down names a node that loses power, standby one that goes on
// standby, and resumes one that comes back from it. Each may be "".
type event struct {
	down, standby, resumes string
	faults                 []fault
}

// answer is the state of a cluster when it has finished reacting to an event.
type answer struct {
	runs cib.Placement
	// restarted has what runs in its old place, but was stopped or demoted in between.
	restarted map[instance]bool
	// tried has what was started or promoted, with success or without.
	tried map[instance]bool
	// fenced has the names of the nodes that were fenced.
	fenced []string
}

// world plays the agents of all primitives, for Pacemaker and for haobox alike. It knows what really runs.
type world struct {
	// roles has no entry for what is stopped.
	roles map[instance]cib.Role
	// lasting has the faults of all events so far that are still in effect.
	lasting []fault
	// The rest is about the last event. before has the roles at its beginning.
	before map[instance]cib.Role
	// interrupted has what was stopped, or demoted from the role that it had before.
	interrupted map[instance]bool
	// tried and fenced are as in answer.
	tried  map[instance]bool
	fenced []string
	// lostRoles counts the promotions without effect.
	lostRoles map[instance]int
}

func newWorld(runs cib.Placement) *world {
	w := &world{roles: map[instance]cib.Role{}}
	w.begin(event{}) // The empty event only makes the maps.
	for id, places := range runs {
		for _, at := range places {
			role := cib.Started
			if at.Promoted {
				role = cib.Promoted
			}
			w.roles[instance{id, at.Node}] = role
		}
	}
	return w
}

// begin lets the faults of an event happen.
func (w *world) begin(e event) {
	w.before, w.fenced = maps.Clone(w.roles), nil
	w.interrupted, w.tried, w.lostRoles = map[instance]bool{}, map[instance]bool{}, map[instance]int{}
	for _, f := range e.faults {
		if f.Trouble == convert.FailedCheck {
			delete(w.roles, f.instance)
			delete(w.before, f.instance) // Its restart is expected, so it does not count in answer.restarted.
			continue
		}
		w.lasting = append(w.lasting, f)
		if f.Trouble == convert.LostRole && w.roles[f.instance] == cib.Promoted {
			w.roles[f.instance] = cib.Started
			delete(w.before, f.instance)
		}
	}
	w.lose(e.down)
}

// lose takes the power from a node.
func (w *world) lose(node string) {
	maps.DeleteFunc(w.roles, func(s instance, _ cib.Role) bool { return s.node == node })
}

func (w *world) fence(node string) {
	w.lose(node)
	w.fenced = append(w.fenced, node)
}

// endless reports whether an instance has been promoted in vain so often that there is no point in going on.
func (w *world) endless() bool {
	for _, n := range w.lostRoles {
		if n > maxLostRoles {
			return true
		}
	}
	return false
}

// has reports whether an instance has a lasting fault. StartsNowhere counts as a FailedStart on each node.
func (w *world) has(t convert.Trouble, s instance) bool {
	if slices.Contains(w.lasting, fault{t, s}) {
		return true
	}
	startsNowhere := fault{convert.StartsNowhere, instance{resource: s.resource}}
	return t == convert.FailedStart && slices.Contains(w.lasting, startsNowhere)
}

// do runs an action of an agent, and returns its exit status. An action that has nothing to do succeeds.
func (w *world) do(action string, s instance) int {
	role, runs := w.roles[s]
	if action == "start" || action == "promote" {
		w.tried[s] = true
	}
	switch {
	case action == "start" && w.has(convert.FailedStart, s), action == "stop" && w.has(convert.FailedStop, s),
		action == "promote" && !runs, action == "promote" && w.has(convert.FailedPromotion, s):
		return exitFailure
	case action == "promote" && w.has(convert.LostRole, s):
		w.lostRoles[s]++
	case action == "promote":
		w.roles[s] = cib.Promoted
	case action == "start" && !runs:
		w.roles[s] = cib.Started
	case action == "stop" && runs:
		delete(w.roles, s)
		w.interrupted[s] = true
	case action == "demote" && role == cib.Promoted:
		w.roles[s] = cib.Started
		if w.before[s] == cib.Promoted {
			w.interrupted[s] = true
		}
	case action == "monitor":
		return checkResult(role, runs)
	}
	return 0
}

// checkResult returns the exit status of a check.
func checkResult(role cib.Role, runs bool) int {
	switch {
	case !runs:
		return resource.ExitNotRunning
	case role == cib.Promoted:
		return resource.ExitPromoted
	}
	return 0
}

// answer returns what has become of the last event.
func (w *world) answer() answer {
	a := answer{runs: cib.Placement{}, restarted: map[instance]bool{}, tried: maps.Clone(w.tried)}
	a.fenced = slices.Sorted(slices.Values(w.fenced))
	for s, role := range w.roles {
		a.runs.Add(s.resource, cib.Place{Node: s.node, Promoted: role == cib.Promoted})
		was, ran := w.before[s]
		asBefore := ran && was == role
		if asBefore && w.interrupted[s] {
			a.restarted[s] = true
		}
	}
	return a
}
