package api

import (
	"fmt"
	"net/url"
	"path"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/finding"
)

// EventKind says what an event is. The words are in the files of the history, so a kind keeps its word. Kinds of
// later releases are kept, and not shown.
type EventKind string

// These kinds are about a node. fenced publishes them, and the history keeps them. The fence domain is the group of
// nodes that are fenced when they fail.
const (
	// EventJoined says that the node entered the fence domain.
	EventJoined EventKind = "joined"
	// EventLeft says that the node left the fence domain in order.
	EventLeft EventKind = "left"
	// EventLost says that a member of the fence domain stopped answering.
	EventLost EventKind = "lost"
	// EventDaemonEnded says that the node's fenced ended without leaving.
	EventDaemonEnded EventKind = "daemon-ended"
	// EventReported says that a voter, such as the hypervisor, reported the node as failed or off.
	EventReported EventKind = "reported"
	// EventRefuted says that the node still answered after such a report.
	EventRefuted EventKind = "refuted"
	// EventSwitchedOff says that fencing began early, before the token timeout had expired.
	EventSwitchedOff EventKind = "switched-off"
	// EventFenced says that the node is known to be off, or needs no fencing. It has an Op.
	EventFenced EventKind = "fenced"
	// EventRequested says that an administrator has asked for something. Its Origin has the request. By and
	// Detail repeat the Requester and the Action.
	EventRequested EventKind = "requested"
	// EventFenceFailed says that attempts to fence the node failed. It has an Op.
	EventFenceFailed EventKind = "fence-failed"
	// EventUnreachable says that a node stopped answering, and the fence domain recorded no EventLost for it.
	EventUnreachable EventKind = "unreachable"
)

// EventAnswered says how a request or a long operation has ended. It has an Outcome, and the Origin of the request.
// rgmanager publishes it for a service, and fenced otherwise. The history keeps it.
const EventAnswered EventKind = "answered"

// These kinds are about the cluster. fenced publishes them, and the history keeps them.
const (
	// EventQuorumLost says that this node lost quorum. Detail lists the nodes of its part of the cluster.
	EventQuorumLost EventKind = "quorum-lost"
	// EventQuorumRegained says that this node has quorum again.
	EventQuorumRegained EventKind = "quorum-regained"
	// EventMaintenanceOn says that maintenance of the cluster began or was prolonged. It has MaintenanceUntil and By.
	EventMaintenanceOn EventKind = "disarmed"
	// EventMaintenanceOff says that the maintenance ended.
	EventMaintenanceOff EventKind = "armed"
)

// EventConfigured says that a new configuration came into force. It has a Version. By is the person, Node the node
// that led the activation, and Detail the command, as far as they are known. fenced publishes it, and the history
// keeps it.
const EventConfigured EventKind = "configured"

// These kinds are about a service. rgmanager publishes them, and the history keeps them.
const (
	// EventDecided says what the cluster decided about the service. It has a Decision. It has a Node only if
	// hardrecovery has that one fenced.
	EventDecided EventKind = "decided"
	// EventStarted says that a start on Node has ended well.
	EventStarted EventKind = "started"
	// EventFailed says that the service has failed on Node, and is being stopped there.
	EventFailed EventKind = "failed"
	// EventMoved says that a service of a node that had failed or was leaving runs again.
	EventMoved EventKind = "moved"
	// EventOutput has the Output of an application that has failed on Node. Detail is the reason.
	EventOutput EventKind = "output"
)

// These kinds are for alerts and metrics. The history does not keep them.
const (
	// EventAdmitted says that this node became a full member of the fence domain, and so may run services.
	EventAdmitted EventKind = "admitted"
	// EventDropped says that this node is no longer in the fence domain and may join it again, although no EventLeft
	// was recorded. That happens to a node that was cut off during maintenance mode.
	EventDropped EventKind = "dropped"
	// EventFenceAttempted says that this node ran the fence agents of a node. It has an Attempt.
	EventFenceAttempted EventKind = "fence-attempted"
	// EventServiceChanged says that a service has another state. It has a Transition.
	EventServiceChanged EventKind = "service-changed"
	// EventServicePassed says that a service has passed its health check for the first time since its start.
	EventServicePassed EventKind = "service-passed"
	// EventServiceRepaired says that a part of a started service has failed, and is put right in place.
	EventServiceRepaired EventKind = "service-repaired"
	// EventPromotionForced says that a person has had Service promoted on Node, and accepts the loss of data.
	EventPromotionForced EventKind = "promotion-forced"
	// EventProblemBegan says that a problem has needed a person for some time. It has a Problem.
	EventProblemBegan EventKind = "problem-began"
	// EventProblemEnded says that such a problem is over. It has a Problem.
	EventProblemEnded EventKind = "problem-ended"
)

// Event is something that has happened to a node, a service or the cluster. The daemon that finds it publishes it
// once. The history, the timeline, alerts and metrics are all made of these events, so that they agree.
type Event struct {
	// Time is when it happened, by the clock of the node that found it. It is in UTC if the history keeps the event.
	Time time.Time `json:"time"`
	// Kind is never empty, and says which of the other fields are set.
	Kind EventKind `json:"kind"`
	// ID is the same on all nodes that have seen the event, whatever their clocks say. It is empty for the kinds
	// that the history does not keep.
	ID string `json:"id"`
	// Node is the name of the node that it happened to, or "".
	Node string `json:"node,omitempty"`
	// Service is the full name of the service that it happened to, or "".
	Service string `json:"service,omitempty"`
	// By is the node that did it or saw it, the voter that reported it, or the person who asked for it.
	By string `json:"by,omitempty"`
	// To is the node where the service runs after EventMoved.
	To string `json:"to,omitempty"`
	// Detail says more, for people. It may be empty.
	Detail string `json:"detail,omitempty"`
	// Origin is its cause, as far as the daemon knows that. history.Link adds what only other events tell. That of
	// EventDecided is in Decision.
	Origin Origin `json:"origin,omitzero"`
	// Outcome is set for EventAnswered.
	Outcome *RequestOutcome `json:"outcome,omitempty"`
	// Version is the config_version of EventConfigured.
	Version int `json:"version,omitempty"`
	// Instance identifies the fenced process of EventJoined. It is 0 for other kinds.
	Instance uint32 `json:"instance,omitempty"`
	// LastHeardAt is about when the node of EventLost was last heard. It is zero if that is not known.
	LastHeardAt time.Time `json:"heard,omitzero"`
	// Method is the name that the method of Op had then, or "" if cluster.conf no longer fitted Op.
	Method string `json:"method,omitempty"`
	// Device is the name that the device of Op had then. It is empty if Method is.
	Device string `json:"device,omitempty"`
	// Op is set for EventFenced and EventFenceFailed.
	Op *FenceOp `json:"op,omitempty"`
	// Decision is set for EventDecided.
	Decision *Decision `json:"decision,omitempty"`
	// Output is set for EventOutput, and is as FailureOutput.Lines.
	Output []string `json:"output,omitempty"`
	// LastError may be set for EventOutput, and is as FailureOutput.LastError.
	LastError string `json:"last_error,omitempty"`

	// The other fields never leave the process that found the event.

	// Reporter is true on the one node that speaks for its part of the cluster. Only that node sends an alert.
	Reporter bool `json:"-"`
	// MaintenanceUntil is when the maintenance of EventMaintenanceOn ends.
	MaintenanceUntil time.Time `json:"-"`
	// Transition is set for EventServiceChanged.
	Transition Transition `json:"-"`
	// Failures is set for EventServiceChanged and EventServiceRepaired.
	Failures Failures `json:"-"`
	// Attempt is set for EventFenceAttempted.
	Attempt *FenceAttempt `json:"-"`
	// Problem is set for EventProblemBegan and EventProblemEnded.
	Problem *finding.Finding `json:"-"`
}

// RequestOutcome is the end of a request.
type RequestOutcome struct {
	OK bool `json:"ok"`
	// Text says what has gone wrong, or what a long operation has come to.
	Text string `json:"text,omitempty"`
	// Agent is the last fence agent that has run for ActionFence.
	Agent string `json:"agent,omitempty"`
	// Node is the one that has carried out a request about a node. fenced sets it.
	Node cluster.NodeID `json:"node,omitempty"`
}

// Transition is the change of a service between two different states. From is 0 if the service is new to this node,
// and To is 0 if it was removed.
type Transition struct{ From, To ServiceState }

// FenceAttempt is one attempt of this node to fence another one. Unlike a FenceOp, it is not replicated.
type FenceAttempt struct {
	// Node is the victim.
	Node cluster.NodeID
	// OK is true if the agents confirmed that the victim is off.
	OK bool
	// AgentTime is how long all agents of the attempt took.
	AgentTime time.Duration
}

// EventQuery selects events. An empty field selects all.
type EventQuery struct {
	Kind          EventKind
	Node, Service string
	// Until leaves out later events, and Last all but so many of the newest.
	Until time.Time
	Last  int
}

var eventQuery = &query[EventQuery]{
	encode: func(q EventQuery) url.Values {
		v := url.Values{"kind": {string(q.Kind)}, "node": {q.Node}, "service": {q.Service}}
		if !q.Until.IsZero() {
			v.Set("until", q.Until.Format(time.RFC3339Nano))
		}
		if q.Last != 0 {
			v.Set("last", strconv.Itoa(q.Last))
		}
		return v
	},
	decode: func(v url.Values) (q EventQuery, err error) {
		q = EventQuery{Kind: EventKind(v.Get("kind")), Node: v.Get("node"), Service: v.Get("service")}
		if v.Has("until") {
			q.Until, err = time.Parse(time.RFC3339Nano, v.Get("until"))
		}
		if v.Has("last") && err == nil {
			q.Last, err = strconv.Atoi(v.Get("last"))
		}
		return q, err
	},
}

// NodeName returns the name of a node in events. A node that has left the configuration is called "node ID".
func NodeName(conf *config.Config, id cluster.NodeID) string {
	if n := conf.NodeByID(int(id)); n != nil {
		return n.Name
	}
	return fmt.Sprint("node ", id)
}

// Event returns the event for the operation, with the names that conf has for its method and device, and for its
// master, the node that did the fencing.
func (op FenceOp) Event(conf *config.Config) Event {
	e := Event{
		Time: op.Start.UTC(), Kind: EventFenceFailed, ID: fmt.Sprint(op.Start.UnixNano(), "/", op.Master),
		Node: op.Name, Op: &op,
	}
	if op.OK {
		e.Kind = EventFenced
	}
	if op.Master != 0 {
		e.By = NodeName(conf, op.Master)
	}
	// The operation has only the indexes of its method and device, and cluster.conf may have changed since. So the
	// names are given only if the device at that place still has the same agent.
	n := conf.NodeByID(int(op.Node))
	if n == nil || !hasIndex(n.Methods, op.Method) {
		return e
	}
	m := n.Methods[op.Method]
	if !hasIndex(m.Devices, op.Device) {
		return e
	}
	d := conf.FenceDevice(m.Devices[op.Device].Name)
	if d != nil && path.Base(d.Agent) == path.Base(op.Agent) {
		e.Method, e.Device = m.Name, d.Name
	}
	return e
}

func hasIndex[T any](list []T, i int) bool { return i >= 0 && i < len(list) }

// Event returns the event for the decision. at is its replicated time, in Unix seconds.
func (d Decision) Event(at int64) Event {
	e := Event{Time: time.Unix(at, 0).UTC(), Kind: EventDecided, ID: fmt.Sprint(at, "/", d.Serial, "/", d.To),
		Service: d.Service, Decision: &d}
	// A failed stop leaves the state of its service as it is only if the node is fenced for it.
	if d.Origin.Cause == CauseStopFailed && d.Origin.Service == d.Service && d.From == d.To {
		e.Node = d.Origin.Node
	}
	return e
}

// AfterSplit is the Detail of an EventJoined for a node that has stayed in the fence domain, but that the losing side
// of a split had reported as lost.
const AfterSplit = "after a split"
