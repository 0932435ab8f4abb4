package state

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/cluster"
)

// insists is asks for any client but clusvcadm.
func insists(action string, id cluster.NodeID) step {
	return func(w *world) { w.request(NewServiceRequest(action, w.web.Name, Options{Node: id})) }
}

func byScript(q Request) step { return func(w *world) { w.st.requests.request(record.Requester{}, q) } }

func TestRefusal_FailedStop(t *testing.T) {
	const (
		web, stays = "service:web", "web disabled, may run on 1"
		refused    = "; = Failure | may still be running on lnx1"
		warned     = "; = Warning; see system logs"
	)
	stuck, force := story(isFailed, isDisabled), orders(Disable{Service: web, Force: true})
	safe := func(left bool) step { return sends(3, SafeMsg{Node: 1, Ring: 99, Left: left}) }
	checkRules(t, []rule{
		{"enable", story(stuck, insists("enable", 2)), stays + refused},
		{"with force", story(stuck, orders(NewServiceRequest("enable", web, Options{Force: true}))), stays + refused},
		{"an instance", story(isInstance, stuck, insists("enable", 0)), stays + refused},
		{"restart", story(stuck, insists("restart", 0)), stays + refused},
		{"an event script", story(stuck, byScript(Enable{Service: web})), stays},
		{"behind a stop that fails", story(isFailed, asks("disable", 0), insists("enable", 2), ends(false)),
			stays + warned + refused},
		{"behind one that works", story(isFailed, asks("disable", 0), insists("enable", 2), ends(true)),
			"web starting on 2; = Success"},
		{"clusvcadm", story(stuck, asks("enable", 2)), "web starting on 2"},
		{"a person's word", story(stuck, force, ends(false), insists("enable", 2)), "web starting on 2" + warned},
		{"about a node that has left", story(stuck, nodeLeft(1), force), "web disabled" + warned},
		{"a node that has left", story(isFailed, nodeLeft(1), safe(true)), "web failed, may run on 1"},
		{"and is fenced later", story(isFailed, nodeLeft(1), safe(true), safe(false)), "web starting on 3"},
		{"a start that no request has allowed", story(isFailed, isStopped, node2Comes),
			"web stopped, may run on 1, again in 60 | it may still be running on lnx1"},
		{"it is fenced while it repeats the stop", story(isFailed, asks("disable", 0), nodeFails(1), safe(false)),
			"web disabled"},
		{"another owner is fenced", story(func(w *world) { w.web.StopFailedOn = 2 }, nodeFails(1), safe(false)),
			"web stopped, may run on 2, again in 60"},
		{"a removed service takes no other request", story(stuck, isRemoved, asks("enable", 2)),
			stays + "; = Service does not exist"},
		{"a removal", story(stuck, isRemoved, timerFires), stays},
		{"ends with the stop", story(stuck, isRemoved, asks("disable", 0), ends(true)), "= Success"},
	})
}

func TestRefusal_Target(t *testing.T) {
	const noNode, depend = "; = Target node dead / nonexistent | ", "; = Operation violates dependency rule | "
	move := insists("relocate", 2)
	checkRules(t, []rule{
		{"it fits", move, "web stopping on 1, from 1, to 2"},
		{"standby", story(onStandby(2), move), webRuns + noNode + "lnx2 is on standby"},
		{"offline", story(nodeLeft(2), move), webRuns + noNode + "rgmanager is not running there"},
		{"unknown", insists("relocate", 7), webRuns + noNode + "node7 takes no services"},
		{"another configuration", story(outdated(2), move),
			webRuns + noNode + "does not have the current configuration yet"},
		{"outside the domain", story(onlyOn(1, 3), move), webRuns + depend + "web may run only on lnx1, lnx3"},
		{"a condition", story(requires(onNode("lnx1")), move),
			webRuns + depend + "lnx2 does not meet the condition"},
		{"a person may lift a bar", story(barredFrom(2), move), "web stopping on 1, from 1, to 2"},
		{"it is there already", story(onStandby(1), insists("relocate", 1)), webRuns + "; = Success"},
		{"a restart ignores the node", story(onStandby(2), insists("restart", 2)), "web stopping on 1"},
		{"unless it is a start", story(isStopped, onStandby(2), insists("restart", 2)), "web stopped" + noNode},
		{"enable", story(isDisabled, onStandby(2), insists("enable", 2)), "web disabled" + noNode},
		{"an instance", story(isInstance, isDisabled, onStandby(1), insists("enable", 1)), "web disabled" + noNode},
		{"migrate", story(isGuest, onStandby(2), insists("migrate", 2)), webRuns + noNode + "lnx2 is on standby"},
		{"clusvcadm", story(onStandby(2), asks("relocate", 2)), "web stopping on 1, from 1"},
		{"an event script", story(isStopped, onStandby(2), byScript(Start{Service: "service:web", Node: 2})),
			"web starting on 3"},
	})
}

func TestRefusal_ForceLeavesNothingBehind(t *testing.T) {
	type traces struct {
		confirmed []ConfirmedStop
		reason    string
		failedOn  []record.NodeFailures
		told      bool
	}
	checkFields(t, func(w *world) traces {
		return traces{
			confirmed: w.st.out.Confirmed, reason: w.web.FailureReason, failedOn: w.web.FailedOn,
			told: strings.Contains(w.said(), "an administrator has confirmed"),
		}
	}, []ruleOf[traces]{{
		"after another failed stop",
		story(isFailed, orders(Disable{Service: "service:web", Force: true}),
			reports(ReportDone, ReportMsg{Reason: "busy"})),
		traces{confirmed: []ConfirmedStop{{Service: "service:web", Node: 1}}, told: true},
	}})
}

// The nodes send a report about a safe node for as long as it is news.
func TestAcceptsSafe_OnlyNews(t *testing.T) {
	left, off := SafeMsg{Node: 2, Ring: 99, Left: true}, SafeMsg{Node: 2, Ring: 99}
	type accepted struct{ left, off bool }
	checkFields(t, func(w *world) accepted {
		return accepted{left: w.st.AcceptsSafe(left), off: w.st.AcceptsSafe(off)}
	}, []ruleOf[accepted]{
		{"it has left", story(nodeLeft(2), sends(3, left)), accepted{off: true}},
		{"it is off", story(nodeLeft(2), sends(3, off)), accepted{}},
	})
}
