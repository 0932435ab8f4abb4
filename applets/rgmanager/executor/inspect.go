package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// An agent may find another node's mark on shared storage, such as a tag of LVM. Before it
// removes the mark, it asks rgmanager to confirm that the resource is not active on that node.
// The state cannot tell: it knows nothing of what administrators start by hand. So a member
// is asked, and its own agent answers.
//
// ip.st is rgmanager's replicated state. A ring is one membership of corosync; their numbers grow. The epoch of a
// service grows with each start and stop, and so identifies a start.

// inspector answers an agent that asks whether a resource is inactive on another node, and answers the same question
// from other members. It says yes only with a proof: the node is off, it has just stopped the service, or its own
// agent has found the resource stopped.
type inspector struct {
	*node
	services *serviceTable

	// inspections holds the questions of other members, by the ID of the agent run that answers each.
	inspections map[uint64]inspection
}

// handover is a stop on another node that has led straight to a start on this one.
type handover struct {
	from  cluster.NodeID
	epoch uint64 // of the start
}

// noteHandover remembers who has stopped a service, if the report of that stop has given it to this node.
func (ip *inspector) noteHandover(from cluster.Member, m state.Message, changes []state.ServiceChange) {
	report, ok := m.(state.ReportMsg)
	if !ok {
		return
	}
	if report.Kind != state.ReportDone || !report.OK {
		return
	}
	for _, x := range changes {
		s := x.New
		if s.Name != report.Service || s.LastOwner != from.Node {
			continue
		}
		if s.Owner == ip.self.Node && s.State == api.ServiceStarting {
			ip.services.get(s.Name).handover = handover{from.Node, ip.st.Records[s.Name].Epoch}
		}
	}
}

// inspection is another member's question whether a resource is inactive here.
type inspection struct {
	from cluster.Member
	state.ConfirmInactiveMsg
}

// confirmInactive answers a ConfirmInactive, or passes it on to the node that it is about.
func (ip *inspector) confirmInactive(ev ConfirmInactive) {
	say := func(res api.Result, reason string) { ip.do(Reply{ID: ev.ID, Result: res, Reason: reason}) }
	working := ip.MayAct() && ip.join.phase == phaseReady
	if !working || ip.me() == nil {
		say(api.ResultAgain, "this node is not an active member of a cluster with quorum")
		return
	}
	n := ip.st.Node(ev.Node)
	if n == nil {
		say(api.ResultNoNode, "no cluster node has that name")
		return
	}
	l := ip.starting(ev.Resource)
	if res, reason, known := ip.answerWithoutAsking(n, l); known {
		say(res, reason)
		return
	}
	ip.waitingClients[ev.ID] = true
	ip.broadcast(state.ConfirmInactiveMsg{ID: ev.ID, To: n.Process(), Service: l.Name(), Resource: ev.Resource})
}

// answerWithoutAsking returns what this node can say by itself about a resource on the node n. api.ResultOK means that
// it is inactive there. l is the service for which this node is starting the resource, or nil. known is false if n has
// to be asked.
func (ip *inspector) answerWithoutAsking(n *state.Node, l *localService) (res api.Result, reason string, known bool) {
	inCluster := slices.Contains(ip.engine.members, n.ID) // By contrast, n.Member is about its rgmanager.
	gone := !inCluster && !n.Member
	if gone && ip.provenGone(n) {
		return api.ResultOK, "it is not in the cluster", true
	}
	// A node that has stopped the service for this very start may be shutting down, and then cannot be asked. Its
	// report of that stop is the proof instead.
	canAnswer := n.Alive() && n.ConfigSum == ip.me().ConfigSum
	handedOver := l != nil && l.handover == (handover{n.ID, l.Epoch()})
	mayNotAnswer := !canAnswer || n.Leaving
	if handedOver && mayNotAnswer {
		return api.ResultOK, "it has just stopped " + l.Name(), true
	}
	// There is no proof, so the answer is no unless the node can be asked.
	leftCleanly := !n.Member && n.GoneReason != cluster.Failed
	switch {
	case !inCluster && !leftCleanly:
		return api.ResultFencePending, "it has failed and is not known to be off", true
	case !inCluster:
		return api.ResultFail, "it has left the cluster and may still be running; let it join again, or fence it", true
	case l == nil: // The question does not come from a start by rgmanager, so there is no service to ask about.
		return api.ResultFail, "it is a member of the cluster", true
	case !canAnswer:
		return api.ResultAgain,
			"it is a cluster member, but its rgmanager is not running, is older, or has a different cluster.conf", true
	}
	return 0, "", false
}

// provenGone reports whether a node outside the cluster has stopped using all shared storage. A node that has left
// cleanly does not count, because it is still running, and an administrator may be using the storage there.
func (ip *inspector) provenGone(n *state.Node) bool {
	// safeNodes has the last report of the local fenced that a node is off, or has left the fence domain (Left). A
	// report from a ring before the node went (GoneRing) is about an earlier absence.
	report, reported := ip.safeNodes[n.ID]
	provesOff := !report.Left && report.Ring >= n.GoneRing
	switch {
	case reported && provesOff:
		return true
	case n.GoneReason != cluster.Failed:
		return false
	case n.Safe: // The replicated state knows that the failed node is off.
		return true
	}
	// Nothing can ever prove that a failed node without a fence method is off. Such a node counts as gone once no
	// service names it as its owner, or as the place of a failed stop.
	configured := ip.conf.current.Config.NodeByID(int(n.ID))
	if configured == nil || len(configured.Methods) > 0 {
		return false
	}
	return !slices.ContainsFunc(ip.st.OrderedRecords(), func(r *state.Record) bool {
		return r.Owner == n.ID || r.StopFailedOn == n.ID
	})
}

// starting returns the service for which this node is starting a resource now, or nil.
func (ip *inspector) starting(resourceID string) *localService {
	starts := func(r *run) bool {
		running := r.id != 0
		return running && r.step.Action == "start" && r.step.Node.ID() == resourceID
	}
	for _, l := range ip.services.all() {
		if l.job != nil && slices.ContainsFunc(l.job.runs, starts) {
			return l
		}
	}
	return nil
}

// inspect runs the check of the resource that another member asks about. It answers at once that the resource may be
// active if this node may be running the service, or does not know the resource.
func (ip *inspector) inspect(m inspection) {
	var res *resource.Node
	if n := ip.conf.tree[m.Service]; n != nil && !ip.services.get(m.Service).PossiblyRunning() {
		n.All(func(x *resource.Node) {
			if x.ID() == m.Resource {
				res = x
			}
		})
	}
	if res == nil {
		ip.answerInspection(m, mayBeActive, "parts of "+m.Service+" may be running there")
		return
	}
	id := ip.newRunID()
	ip.inspections[id] = m
	ip.do(RunAgent{ID: id, Service: m.Service, Call: resource.Call{Node: res, Action: "status"},
		FailureExpected: true})
}

// notRunning is the status of an agent whose resource is cleanly stopped: OCF resource
// agent API 1.0, "Exit status codes".
const notRunning = 7

// inspectionEnded takes the end of an agent, if inspect began it.
func (ip *inspector) inspectionEnded(ev AgentEnded) {
	m, ok := ip.inspections[ev.ID]
	delete(ip.inspections, ev.ID)
	if !ok {
		return
	}
	switch {
	case ev.Exit == 0:
		ip.answerInspection(m, mayBeActive,
			m.Resource+" is active there, though rgmanager did not start it; stop it there")
	case ev.Exit == notRunning && !ev.Unknown:
		ip.answerInspection(m, provenInactive, "it has checked that "+m.Resource+" is not active there")
	default:
		ip.answerInspection(m, mayBeActive, "its check reports: "+state.OneLine(ev.Reason))
	}
}

// These are the answers to an inspection.
const provenInactive, mayBeActive = true, false

// answerInspection sends the answer to the member that has asked.
func (ip *inspector) answerInspection(m inspection, inactive bool, reason string) {
	ip.broadcast(state.ConfirmInactiveReplyMsg{ID: m.ID, To: m.from, Inactive: inactive, Reason: reason})
}

// takeInspected hands a member's answer to the agent that waits for it.
func (ip *inspector) takeInspected(m state.ConfirmInactiveReplyMsg) {
	if !ip.waitingClients[m.ID] {
		return
	}
	delete(ip.waitingClients, m.ID)
	res := api.ResultFail
	if m.Inactive {
		res = api.ResultOK
	}
	ip.do(Reply{ID: m.ID, Result: res, Reason: state.OneLine(m.Reason)})
}
