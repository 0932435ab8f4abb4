package state

import (
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// step is a part of a rule. It is about web unless it names something else.
type step = func(w *world)

// webRuns is a world in which nothing has happened.
const webRuns = "web started on 1"

func story(steps ...step) step {
	return func(w *world) {
		for _, do := range steps {
			do(w)
			w.recount()
		}
	}
}

// These steps send messages.

func asks(action string, id cluster.NodeID) step { return func(w *world) { w.ask(action, id) } }
func sends(id cluster.NodeID, m Message) step    { return func(w *world) { w.from(id, m.Encode) } }
func orders(q Request) step                      { return func(w *world) { w.request(q) } }
func ends(results ...bool) step                  { return func(w *world) { w.done(results...) } }
func nodeFails(id cluster.NodeID) step           { return func(w *world) { w.goes(id, cluster.Failed) } }
func nodeLeft(id cluster.NodeID) step            { return func(w *world) { w.goes(id, cluster.Left) } }
func node2Comes(w *world)                        { w.has(2) }
func checkFails(w *world)                        { w.checkFails() }
func timerFires(w *world)                        { w.from(3, RetryMsg{}.Encode) }
func reconfigured(w *world)                      { w.configure(2, w.st.Policy.Services...) }

func reports(kind ReportKind, m ReportMsg) step {
	return func(w *world) { w.says(w.web.Owner, kind, m) }
}

func joins(id cluster.NodeID, m JoinMsg) step {
	return func(w *world) {
		m.Serial, m.ConfigVersion = w.st.Node(id).JoinSerial+1, w.st.Policy.Version
		w.from(id, m.Encode)
	}
}

// These steps change the state by hand, so nothing follows from them yet.

func isStopped(w *world)  { w.stopped() }
func isDisabled(w *world) { w.web.State, w.web.Owner = api.ServiceDisabled, 0 }
func isFailed(w *world)   { w.web.State, w.web.Owner, w.web.StopFailedOn = api.ServiceFailed, 0, 1 }
func isFrozen(w *world)   { w.web.Flags |= api.FlagFrozen }
func isBusy(w *world)     { w.web.Task = record.TaskConvalesce }
func isLost(w *world)     { w.web.OwnerInstance++ }
func isRemoved(w *world)  { w.web.Removed = true }
func isNew(w *world)      { w.stopped(); w.web.StateChangedAt = 0 }
func isUndecided(w *world) {
	w.web.Refresh = record.RefreshState{Phase: record.RefreshUndecided, Doubt: "is in doubt", RetryAt: 1009}
}
func byHand(w *world)      { w.web.StoppedByHand = true }
func isGuest(w *world)     { w.guest() }
func isSensor(w *world)    { w.pol().Sensor = true }
func isExclusive(w *world) { w.pol().Exclusive = 1 }
func isInstance(w *world) {
	relates(Relations{InstanceOf: dns, InstanceOn: 1, Instances: resource.AllInstances})(w)
}
func needsDisabled(w *world) { w.needsDisabled() }
func underLock(w *world)     { w.st.Locked = true }
func inMaintenance(w *world) { w.beginMaintenance() }
func isAdopting(w *world)    { w.st.MaintenanceUntil = api.AdoptionEnd }
func isCentral(w *world)     { w.st.Policy.Central = true }
func hasNews(w *world)       { w.st.markDirty(inputsChanged, w.web) }

func onStandby(ids ...cluster.NodeID) step { return func(w *world) { w.standby(ids...) } }
func inDomain(ids ...cluster.NodeID) step  { return func(w *world) { w.prefers(ids...) } }
func retryIn(seconds int64) step           { return func(w *world) { w.web.RetryAt = w.now + seconds } }
func moveIn(seconds int64) step            { return func(w *world) { w.web.MoveAt = w.now + seconds } }
func awaits(id cluster.NodeID) step        { return func(w *world) { w.web.PendingFailback = id } }
func successorIs(id cluster.NodeID) step {
	return func(w *world) { w.web.Successor, w.web.AppointedBy = id, 1 }
}
func outdated(id cluster.NodeID) step  { return func(w *world) { w.st.Node(id).ConfigVersion = 0 } }
func notJoined(id cluster.NodeID) step { return func(w *world) { w.st.Node(id).Joined = false } }
func recovers(policy recovery) step    { return func(w *world) { w.pol().Recovery = policy } }
func hasSettings(all ...Setting) step  { return func(w *world) { w.st.Settings.Merge(all...) } }

func onlyOn(ids ...cluster.NodeID) step {
	return func(w *world) { w.prefers(ids...); w.st.Policy.Domains[0].Restricted = true }
}

func unreadyOn(id cluster.NodeID) step {
	return func(w *world) {
		w.st.Node(id).Readiness.Shortfalls = []api.Shortfall{{Service: w.web.Name, Text: "no disk"}}
	}
}

func brokenOn(ids ...cluster.NodeID) step {
	return func(w *world) {
		for _, id := range ids {
			w.web.FailedOn = append(w.web.FailedOn,
				record.NodeFailures{Node: id, Size: record.WholeService, Broken: true})
		}
	}
}

func barredFrom(id cluster.NodeID) step {
	return func(w *world) { w.web.Fencings = []record.Fencing{{Node: id, At: w.now, Again: true}} }
}

// subtree is a lack that is tried again.
func subtree(critical uint16) resource.Lack {
	return resource.Lack{Subtrees: "script:extra", Retried: true, Critical: critical}
}

func lacksSubtree(w *world) { w.web.Flags, w.web.Lack = api.FlagPartial, subtree(0) }

func relates(r Relations) step {
	return func(w *world) { w.pol().Relations = r; w.st.setPolicy(w.st.Policy) }
}

func constrained(c resource.Constraints) step { return relates(Relations{Constraints: c}) }

func requires(all []resource.Condition) step { return constrained(resource.Constraints{Require: all}) }

// slot is all the capacity that a node has after withSlots.
func slot() []resource.Amount { return []resource.Amount{{Name: "slots", Count: 1}} }

// withSlots gives each node one slot.
func withSlots(w *world) {
	for i := range w.st.Policy.Nodes {
		w.st.Policy.Nodes[i].Capacity = slot()
	}
	w.st.setPolicy(w.st.Policy)
}

func onNode(name string) []resource.Condition {
	return []resource.Condition{{Attribute: resource.NodeNameAttribute, Value: name}}
}

func beside(name string) []resource.Condition {
	return []resource.Condition{{Service: "service:" + name}}
}

func apartFrom(name string) []resource.Condition {
	return []resource.Condition{{Service: "service:" + name, Not: true}}
}

func prefersNode2(w *world) { constrained(resource.Constraints{Prefer: onNode("lnx2")})(w) }

// another adds a service as world.add does. The steps are about that service.
func another(name string, owner cluster.NodeID, steps ...step) step {
	return func(w *world) { story(steps...)(&world{w.planner, w.t, w.add(name, owner, ServicePolicy{})}) }
}

func needsWeb(w *world) { w.pol().Depend = []string{"service:web"}; w.st.setPolicy(w.st.Policy) }

// hasInstances is world.instances.
func hasInstances(number int, started cluster.NodeID) step {
	return func(w *world) { w.instances(number, started) }
}

// about makes some steps about another service.
func about(name string, steps ...step) step {
	return func(w *world) { story(steps...)(&world{w.planner, w.t, w.st.Records["service:"+name]}) }
}

// lastDecision is the question for the last line of "haobox why".
func lastDecision(w *world) any {
	if len(w.st.history) == 0 {
		return ""
	}
	return w.st.history[len(w.st.history)-1].Why
}

func isStarting(w *world)  { w.web.State, w.web.Task = api.ServiceStarting, record.TaskStart }
func isFinishing(w *world) { w.web.Finishing = true }

func isStopping(next record.AfterStop) step {
	return func(w *world) { w.web.State, w.web.Task, w.web.AfterStop = api.ServiceStopping, record.TaskStop, next }
}

// dnsEverywhere adds a clone that runs on all nodes.
func dnsEverywhere(w *world) { w.instances(resource.AllInstances, 3) }

// servicesWhere returns the question for which services something is true.
func servicesWhere(is func(*State, *Record) bool) func(*world) any {
	return func(w *world) any {
		var all []*Record
		for _, r := range w.st.OrderedRecords() {
			if is(w.st, r) {
				all = append(all, r)
			}
		}
		return namesOf(all)
	}
}
