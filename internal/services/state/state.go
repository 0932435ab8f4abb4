package state

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// Task is what the owner of a service has to do with it.
type Task uint8

const (
	NoTask Task = iota
	TaskStart
	TaskStop
	TaskMigrate
	TaskConvalesce
	TaskProbe // of those in record.Look: does it run there?
	taskCount
)

// afterStop is what follows a stop.
type afterStop uint8

const (
	AfterStopStay     afterStop = iota // a person wanted it stopped
	afterStopDisable                   // or disabled
	afterStopEvaluate                  // it may run elsewhere, or here later
	afterStopRecover                   // the recovery policy decides
	afterStopRelocate                  // the next node of a walk
	afterStopRestart                   // the same node
	AfterStopRemove                    // it is no longer in the configuration
	afterStopCount
)

// Record is a service in the replicated state: the public part and the plan.
type Record struct {
	Service
	Appointment
	// OwnerInstance is the owner's process.
	OwnerInstance uint32
	// Epoch counts what the owner was told to do.
	Epoch     uint64
	Task      Task
	AfterStop afterStop
	// taskCause is why the owner was told: what follows from its answer has the same
	// cause.
	taskCause string
	// Target is the preferred node of a walk, or of a migration.
	Target cluster.NodeID
	// origin is where a relocation began; 0 for other walks.
	origin cluster.NodeID
	// backAtOrigin: the start on Origin after everything else failed.
	backAtOrigin bool
	// Tried are the nodes where this walk failed.
	Tried []cluster.NodeID
	// RetriesFailedStop: this stop is the disabling of a failed service.
	RetriesFailedStop bool
	// requester and Ask are the request that waits for the outcome; Asker 0 if
	// none does.
	requester   cluster.Member
	requestID   uint64
	requestKind Kind
	// StopFailedOn is where a failed service may still be running, also after it was
	// disabled and its stop failed once more.
	StopFailedOn cluster.NodeID
	// Removed: no longer in the configuration.
	Removed bool
	// LocationKnown: it runs nowhere without this state knowing. If not, it is not
	// started while there are nodes of which it is not known what they run.
	LocationKnown bool
	// RetryAt is when to try again what nobody could start, Unix seconds; 0
	// for never.
	RetryAt int64
	// displacing: a weaker exclusive service was stopped for it.
	displacing bool
	// startSerial orders starts, for dependencies. RestartTimes are those that
	// count against max_restarts.
	startSerial  uint64
	restartTimes []int64
	// PendingProbes are the members that have yet to say whether a guest runs there,
	// LookFor where it is to be started if not. Looked: nobody had it a moment
	// ago.
	PendingProbes    []cluster.NodeID
	startAfterProbes cluster.NodeID
	probed           bool
	Queue            []queued
	// FailureReason is why the service failed last, in the words of an agent, with the
	// node in front: "CNODE2: [fs] no such device". "" once it is started again,
	// or stopped by a person.
	FailureReason string

	// policyIndex is where state.pol last found the service in the policy. It is only a hint,
	// and no part of the state.
	policyIndex int
}

// queued is a request that waits for another one of its service.
type queued struct {
	From cluster.Member
	RequestMsg
}

// Node is a node in the replicated state.
type Node struct {
	ID       cluster.NodeID
	Name     string
	Instance uint32
	// JoinSerial is that of its last join.
	JoinSerial uint32
	// Member of the group. Joined: it is ready, and its part is quorate.
	Member, Joined, Quorate, Leaving bool
	// Standby: a person wants it to run no services.
	Standby bool
	// Leases says that its release takes over as an heir only with a lease.
	Leases bool
	// ServicesKnown: what it runs is known, or that it runs nothing. Of a node that
	// failed it is not: its part of the cluster may go on.
	ServicesKnown bool
	// For one that is not a member: the ring in which it went and why, and
	// whether it is known to be off since.
	GoneRing      uint64
	GoneReason    cluster.Reason
	Safe          bool
	ConfigVersion uint64
	ConfigSum     uint64
}

// State is the replicated machine. Everything in it is the same on all
// members. It implements cluster.Machine for a Core.
type State struct {
	Policy  *Policy
	Nodes   []*Node // sorted by id
	Records map[string]*Record
	Locked  bool
	// DisarmedUntil is until when nothing is done about failures, Unix seconds, and 0 if
	// it is; disarmedBy says who wants that, and why.
	DisarmedUntil int64
	DisarmedBy    string
	Ring          uint64
	lastStart     uint64 // of starts and decisions
	beganAt       int64  // when the first member came, Unix seconds
	History       []Decision
	LastDecision  uint64
	// Settings are what people have decided. unrecorded says that older releases have
	// decided without that table. See choice.go.
	Settings   Settings
	Unrecorded bool
	// Version is the one that the members agreed on. silent are the nodes of
	// releases from before there were versions. See version.go.
	Version uint8
	Silent  []cluster.NodeID

	// What follows is not part of the state: what the last command left to do.
	now         int64
	from        cluster.Member
	Logs        []logLine
	Replies     []reply
	Changes     []ServiceChange
	Checks      []ReceivedCheck
	Surveys     []SurveyMsg
	Beat        *HeartbeatMsg
	Moves       []Request // that the owners should make when the target agrees
	cause       string    // of the decisions of the present command
	agentReason string    // of an agent, in the present command: ": text", or ""
	index       map[string]int
	order       []*Record // cache of ordered
	// loads is the cache of running, or nil. It is dropped whenever order is.
	loads scheduler.Running
	// dependedOn holds the names of the services that others depend on.
	dependedOn map[string]bool
	// settled says that settle has nothing left to do. only is the one service that the
	// present command can affect, or nil if it can affect any.
	settled bool
	Only    *Record
	// ToFence is the service whose owner is to be fenced, or nil.
	ToFence *Record
	// SettingsChanged says that the choices may have changed since they were saved.
	SettingsChanged bool
	// Redundant says that the present command only repeats what another member has
	// reported. Every member reports each view and each node that is off.
	Redundant bool
	inTrigger bool
	// viewPending: members are gone and no command has said so yet. Nothing is given
	// to start then: what they are about to do is not known.
	viewPending bool
	ChangesSeen int // changes that central processing has looked at
}

// logLine is a line for the log of one node, or of all for 0.
type logLine struct {
	Node    cluster.NodeID // whose log it is for, 0: everybody's
	About   cluster.NodeID // the node that it is about, 0: whose log it is
	Level   slog.Level
	Text    string
	Service string
}

type reply struct {
	To     cluster.Member
	ID     uint64
	Result api.Result
	Owner  cluster.NodeID
	Reason string
}

// ReceivedCheck is a question to a member, or its answer.
type ReceivedCheck struct {
	From cluster.Member
	Cmd  Command
	CheckMsg
}

func New() *State {
	return &State{Policy: &Policy{}, Records: map[string]*Record{}, Version: Version}
}

func (s *State) Node(id cluster.NodeID) *Node {
	if i := int(id) - 1; i >= 0 && i < len(s.Nodes) && s.Nodes[i].ID == id {
		return s.Nodes[i] // most clusters number their nodes from 1
	}
	for _, n := range s.Nodes {
		if n.ID == id {
			return n
		}
	}
	return nil
}

func (s *State) EnsureNode(id cluster.NodeID) *Node {
	if n := s.Node(id); n != nil {
		return n
	}
	n := &Node{ID: id, Name: fmt.Sprintf("node%d", id)}
	for _, x := range s.Policy.Nodes {
		if x.ID == id {
			n.Name = x.Name
		}
	}
	s.Nodes = append(s.Nodes, n)
	slices.SortFunc(s.Nodes, func(a, b *Node) int { return int(a.ID) - int(b.ID) })
	return n
}

func (s *State) NodeName(id cluster.NodeID) string {
	if n := s.Node(id); n != nil {
		return n.Name
	}
	if id == 0 {
		return "none"
	}
	return fmt.Sprintf("node%d", id)
}

// Frozen: nothing is done about a service, whatever happens to it.
func (s *State) Frozen(r *Record) bool { return r.Flags&api.FlagFrozen != 0 || s.DisarmedUntil != 0 }

// Alive reports whether a node is there to act on what it owns.
func (n *Node) Alive() bool { return n != nil && n.Member && n.Joined }

// OwnerLost reports whether the owner has gone or has to join again. The service may
// still be running there.
func (s *State) OwnerLost(r *Record) bool {
	if r.Owner == 0 {
		return false
	}
	n := s.Node(r.Owner)
	return !n.Alive() || n.Instance != r.OwnerInstance
}

// UnknownNodes are those of which it is not known whether they run something
// from before this state began.
func (s *State) UnknownNodes() (out []cluster.NodeID) {
	for _, n := range s.Nodes {
		if !n.ServicesKnown {
			out = append(out, n.ID)
		}
	}
	return out
}

func (s *State) log(at cluster.NodeID, level slog.Level, r *Record, format string, args ...any) {
	n := logLine{Node: at, Level: level, Text: fmt.Sprintf(format, args...)}
	if r != nil {
		n.Service = r.Name
	}
	s.Logs = append(s.Logs, n)
}

// logNode is log about another node.
func (s *State) logNode(at, about cluster.NodeID, level slog.Level, format string, args ...any) {
	s.log(at, level, nil, format, args...)
	s.Logs[len(s.Logs)-1].About = about
}

// LowestMember is the node that speaks for all.
func (s *State) LowestMember() cluster.NodeID {
	for _, n := range s.Nodes {
		if n.Alive() {
			return n.ID
		}
	}
	return 0
}

// update changes the public part of a record.
func (s *State) update(r *Record, change func()) {
	old := r.Service
	change()
	s.moveLoad(r, old.Owner)
	if old != r.Service {
		if old.State != r.State {
			r.Transition = s.now
		}
		s.Changes = append(s.Changes, ServiceChange{Old: old, New: r.Service})
	}
}

// assignTask tells an owner what to do.
func (s *State) assignTask(r *Record, t Task) {
	r.Task, r.taskCause = t, s.cause
	r.Epoch++
}

// replyToRequester ends the request that waits for a service.
func (s *State) replyToRequester(r *Record, res api.Result) {
	if r.requester.Node != 0 {
		a := reply{To: r.requester, ID: r.requestID, Result: res, Owner: r.Owner}
		if res != api.ResultOK {
			a.Reason = r.FailureReason
		}
		s.Replies = append(s.Replies, a)
	}
	r.requester, r.requestID, r.requestKind = cluster.Member{}, 0, 0
}

// resetAttempt forgets a walk that came to its end.
func (r *Record) resetAttempt() {
	r.Target, r.origin, r.backAtOrigin, r.Tried, r.RetriesFailedStop, r.AfterStop = 0, 0, false, nil, false, AfterStopStay
}

// services in the order of the tree, with central processing in that of their
// priorities; those that are no longer in any configuration come last, by name.
func (s *State) OrderedRecords() []*Record {
	if s.order != nil {
		return s.order
	}
	out := make([]*Record, 0, len(s.Records))
	for i := range s.Policy.Services {
		if r := s.Records[s.Policy.Services[i].Name]; r != nil {
			out = append(out, r)
		}
	}
	if s.Policy.Central {
		slices.SortStableFunc(out, func(a, b *Record) int { return s.PolicyOf(a).Priority - s.PolicyOf(b).Priority })
	}
	if len(out) < len(s.Records) {
		n := len(out)
		for _, r := range s.Records {
			if _, listed := s.index[r.Name]; !listed {
				out = append(out, r)
			}
		}
		slices.SortFunc(out[n:], func(a, b *Record) int { return strings.Compare(a.Name, b.Name) })
	}
	s.order = out
	return out
}

// PolicyOf is the policy of a service; for one that was removed an empty one.
func (s *State) PolicyOf(r *Record) *servicePolicy {
	if all := s.Policy.Services; r.policyIndex < len(all) && all[r.policyIndex].Name == r.Name {
		return &all[r.policyIndex]
	}
	if i, ok := s.index[r.Name]; ok {
		r.policyIndex = i
		return &s.Policy.Services[i]
	}
	return &servicePolicy{Name: r.Name}
}

func (s *State) SetPolicy(p *Policy) {
	s.Policy, s.order, s.loads = p, nil, nil
	s.dependedOn = map[string]bool{}
	s.index = make(map[string]int, len(p.Services))
	for i := range p.Services {
		s.index[p.Services[i].Name] = i
		s.dependedOn[p.Services[i].Depend] = true
	}
}

func (s *State) NodeNames(ids []cluster.NodeID) string {
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = s.NodeName(id)
	}
	return strings.Join(names, ", ")
}

// sender returns the member that sent the present command, or nil if it has gone.
func (s *State) sender() *Node {
	if n := s.Node(s.from.Node); n != nil && n.Member && n.Instance == s.from.Instance {
		return n
	}
	return nil
}

// AssignedTo reports whether a node owns the service or has to look for it.
func (r *Record) AssignedTo(id cluster.NodeID) bool {
	return r.Owner == id || slices.Contains(r.PendingProbes, id)
}

// Summary returns a text such as "web started on 1, heir 2 revoked".
func (r *Record) Summary() string {
	text := fmt.Sprint(r.Name[strings.Index(r.Name, ":")+1:], " ", r.State)
	if r.Owner != 0 {
		text += fmt.Sprint(" on ", r.Owner)
	}
	if r.Heir != 0 {
		text += fmt.Sprint(", heir ", r.Heir)
	}
	if r.Revoked {
		text += " revoked"
	}
	return text
}
