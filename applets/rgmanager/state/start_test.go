package state

import (
	"fmt"
	"testing"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

func TestStart_Why(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		w.stopped()
		w.recount()
		w.st.lifecycle.startIfPossible(w.web)
		return fmt.Sprint(w.web.State, ": ", lastDecision(w))
	}, []rule{
		{"without a domain", story(), "starting: best node (it has no failover domain)"},
		{"with one", inDomain(2), "starting: best node of its failover domain"},
		{"with conditions", prefersNode2, "starting: best node"},
		{"an instance", isInstance, "starting: the node of this instance"},
		{"one of some instances", func(w *world) { w.web = w.instances(1, 0)[3] },
			"starting: best node without an instance"},
		{"no node", onStandby(1, 2, 3), "stopped: no node may run it"},
		{"no dependency", needsDisabled, "stopped: needs service:db, which is not started"},
		{"no autostart", story(isNew, func(w *world) { w.pol().Autostart, w.web.LocationKnown = false, false }),
			"disabled: autostart is off"},
		{"a node is in doubt", story(isStopped, nodeFails(2)),
			"stopped: it may be running on lnx2, which is offline but not confirmed to be off"},
		{"another service comes first", story(asks("restart", 0), func(w *world) {
			after := resource.Constraints{After: []string{"service:web"}}
			w.web = w.add("app", 0, ServicePolicy{Relations: Relations{Constraints: after}})
		}), "stopped: waiting for service:web"},
	})
}

func TestStart_WhereTheApplicationRan(t *testing.T) {
	checkAnswers(t, func(w *world) any {
		w.st.Attributes.set(SetAttribute{Attribute: api.Attribute{
			Node: "lnx1", Name: api.FirstStartAttribute(w.web.Name), Value: "1", Lifetime: api.UntilReboot,
		}})
		w.stopped()
		w.recount()
		w.st.lifecycle.startIfPossible(w.web)
		return fmt.Sprint("node ", w.web.Owner)
	}, []rule{
		{"a new service", isNew, "node 1"},
		{"that was held back for a change",
			story(isNew, func(w *world) { w.web.LastOwner, w.web.KeepsNode = 0, true }), "node 1"},
		{"one that has run", story(), "node 3"},
		{"another node is preferred", story(isNew, inDomain(2, 1)), "node 2"},
		{"the node is on standby", story(isNew, onStandby(1)), "node 3"},
		{"it lacks the configuration", story(isNew, func(w *world) { w.st.Node(1).ConfigVersion = 0 }), "node 0"},
	})
}

func TestStart_MoveAway(t *testing.T) {
	stops := relates(Relations{StopsOnStandby: true})
	checkAnswers(t, func(w *world) any {
		w.standby(1)
		w.st.lifecycle.moveAway(w.web)
		return fmt.Sprint(w, ", decisions: ", len(w.st.history))
	}, []rule{
		{"an instance never moves", isInstance, webRuns + ", decisions: 0"},
		{"no node is left", onStandby(2, 3), webRuns + ", decisions: 1 | no other node may run it: it stays on lnx1"},
		{"for one that is to stop", story(stops, onStandby(2, 3)), webRuns + ", decisions: 0"},
		{"the last node is not ready", story(onStandby(2), unreadyOn(3)), webRuns + ", decisions: 1 | no disk"},
		{"one that is to stop tries it", story(stops, onStandby(2), unreadyOn(3)),
			webRuns + "; move service:web, decisions: 0"},
		{"a guest", isGuest, "web migrating on 1, to 3, decisions: 1 | lnx1 is on standby"},
	})
}

func TestStart_FailBack(t *testing.T) {
	better, validated := inDomain(2, 1), orders(Failback{"service:web", 2})
	unmet := requires(onNode("lnx1"))
	const moves = "web stopping on 1, from 1, to 2 | "
	checkRules(t, []rule{
		{"it waits until the node is ready", story(better, unreadyOn(2), node2Comes), webRuns + ", awaits 2"},
		{"or meets the conditions", story(better, unmet, node2Comes), webRuns + ", awaits 2"},
		{"not for a worse node", story(inDomain(1, 2), unmet, node2Comes), webRuns},
		{"the move ends the wait", story(better, awaits(2), moveIn(3), validated),
			moves + "Relocating service:web to better node lnx2"},
		{"for its conditions", story(prefersNode2, validated), moves + "its conditions prefer lnx2"},
		{"for its domain", story(better, constrained(resource.Constraints{Prefer: beside("db")}), validated),
			moves + "its failover domain prefers lnx2"},
	})
}
