package executor

import (
	"log/slog"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file has the inputs and outputs of a Core, which is the logic of one node's rgmanager and does no I/O. The
// daemon passes each Event to Core.Step (one step), and carries out the Actions that it returns. The group is all
// rgmanagers of the cluster. A ring is one membership of corosync, and later rings have higher numbers. fenced is the
// fence daemon.

// Options are what a Core knows from the beginning.
type Options struct {
	// Self is this process in the group.
	Self cluster.Member
	// Name is the name of its node.
	Name string
	// Saved are the services that the previous process has left running, from its last Save. It is nil after a boot.
	// They are checked, and kept if all is well.
	Saved []api.SavedService
	// Settings are those of the last SaveSettings on this node.
	Settings []state.Setting
	// Clock is that of the same SaveSettings.
	Clock cluster.SavedClock
	// Boot is a number that changes with each boot of this node, and only then. It is 0 if there is none.
	Boot uint64
	// Attributes are the node attributes that an adoption begins with, in which a new cluster takes over services
	// that are running already. They are ignored once it has ended.
	Attributes []api.Attribute
	// SkipInit leaves out stopping every service once at the start (option -N).
	SkipInit bool
	// Pause is the longest normal gap between two steps (see PauseFor). After a longer one, the node assumes that it
	// was paused, and proves that it still belongs to the cluster before it touches anything. Pause must be longer
	// than the time between two Ticks (see TickFor). 0 means DefaultPause.
	Pause time.Duration
	// Awake, in a simulation, says that the node was not paused since it was last
	// asked. Then no Ticks are needed but those that Wake asks for.
	Awake func() bool
	// Decoded, in a simulation, is shared by all members, so that a message is not decoded by each of them.
	Decoded *state.DecodeCache
	// SharedDecisions is how many decisions of the history this member hands to one that joins. 0 means
	// state.MaxHistory. A simulation, in which nobody reads them, sets state.MinHistory.
	SharedDecisions int
	// Debug logs what rgmanager logs at its debug level, too.
	Debug bool
	// Newest is the newest version of the protocol that the core offers. 0 means state.Version; tests of rolling
	// updates set state.Oldest.
	Newest uint8
}

// Event is something that happens to a Core.
type Event interface{ isEvent() }

// Engine is an event of the group or of the watch of the cluster engine: View,
// Message, Membership, Quorum, Lost.
type Engine struct{ Event cluster.Event }

// Config is a configuration that was read and found good: the first one, or a
// newer one. The set must be a new one for each event; the core owns it.
type Config struct {
	Config *config.Config
	Set    *resource.Set
}

// NodeSafe says that fenced knows a node to be off, as of a ring.
type NodeSafe struct {
	Node cluster.NodeID
	// Ring is the sequence of the last ring that fenced has taken into account.
	Ring uint64
	// Left says that the node is not off, but has left the fence domain cleanly. Its services may then start elsewhere
	// if its rgmanager has stopped them, or if the node is gone from the cluster. They may not if its rgmanager has
	// ended and left them running.
	Left bool
	// Idle is set only together with Left. It says that the node is in fact still in the fence domain, and that its
	// rgmanager has ended cleanly with all services stopped.
	Idle bool
}

// MemberProvenOff says that fenced has proven a node off that corosync still counts as a
// member of a ring. Ring 0 takes that back.
type MemberProvenOff struct {
	Node cluster.NodeID
	Ring uint64
	// At is when it went off. It is only for display.
	At time.Time
}

// HypervisorWatching says whether a hypervisor would report the failure of this node. Only then
// do its services get successors, which are nodes that may start them as soon as this one is proven off.
type HypervisorWatching bool

// AgentEnded is the end of a RunAgent.
type AgentEnded struct {
	ID   uint64
	Exit int
	// Unknown means that the run says nothing about the resource: this node was short of memory or the like, or a
	// program that the agent has to ask did not answer. The run is repeated.
	Unknown bool
	// Reason is the last error line of an agent that failed.
	Reason string
	// Report is what the agent of an instance has said besides.
	Report resource.Report
	// Intervention says who is behind a stop or a restart on purpose that the agent has reported.
	Intervention api.Intervention
}

// failed reports whether the agent has given an answer, and that is not success.
func (e AgentEnded) failed() bool { return e.Exit != 0 && !e.Unknown }

// AgentsEnded are several ends in their order. They have the effect of one step each,
// but share one Save.
type AgentsEnded []AgentEnded

// Check asks for a status check at once: a watcher saw that something of a
// service changed. Resource is "type:name", "" for all of the service.
type Check struct{ Service, Resource string }

// Client is a request that came in on this node. It gets one Reply.
type Client struct {
	ID      uint64
	Request state.Request
	// By and Operation say who has asked, for the history. They may be "".
	By, Operation string
}

// ConfirmInactive asks whether a resource is proven not to be active on another node. It gets one Reply, in which
// api.ResultOK means yes. Its ID comes from the same series as those of Client.
type ConfirmInactive struct {
	ID uint64
	// Resource is "type:name", such as "lvm:data".
	Resource string
	Node     cluster.NodeID
}

// Shutdown ends the daemon: it stops its services, which others then start.
// With Keep it leaves them running for the next process on this node.
type Shutdown struct{ Keep bool }

// Tick tells a Core that time has passed.
type Tick struct{}

func (Engine) isEvent()             {}
func (Config) isEvent()             {}
func (NodeSafe) isEvent()           {}
func (MemberProvenOff) isEvent()    {}
func (HypervisorWatching) isEvent() {}
func (AgentEnded) isEvent()         {}
func (AgentsEnded) isEvent()        {}
func (Check) isEvent()              {}
func (Client) isEvent()             {}
func (ConfirmInactive) isEvent()    {}
func (Shutdown) isEvent()           {}
func (Tick) isEvent()               {}

// Action is something that a Core wants to be done.
type Action interface{ isAction() }

// Send sends a message to the group.
type Send struct{ Payload []byte }

// RunAgent runs a resource agent and gives back its end as AgentEnded.
type RunAgent struct {
	// ID is new for each run.
	ID      uint64
	Service string
	Call    resource.Call
	// UnmountedDirs are the folders whose files the service mounts before this call, and has
	// not mounted here. A validate-all that may have missed them ends with Unknown.
	UnmountedDirs []string
	// FailureExpected says that a failure is not worth a notice (the stop of everything at the
	// start, or a status check of something that was not started).
	FailureExpected bool
	// Adopting says that this is the check of a resource that an earlier process has left started.
	Adopting bool
	// MayWait says that this is the first check after a start, which must not slow a wave of starts down.
	MayWait bool
	// ProvenOffOwner is the name of the service's last owner during a takeover, else "". That node
	// is proven off, but corosync may still list it as a member.
	ProvenOffOwner string
}

// KillAgent ends an agent whose result is no longer needed. The daemon must still deliver its AgentEnded.
type KillAgent struct{ ID uint64 }

// Log writes a line in rgmanager's words. Level is one of the levels of package platform.
type Log struct {
	Level   slog.Level
	Text    string
	Service string
	Node    cluster.NodeID
}

// Reply answers a Client event.
type Reply struct {
	ID     uint64
	Result api.Result
	// Owner is where the service is now, 0 for nowhere.
	Owner cluster.NodeID
	// Reason is why it failed, as in api.Service.
	Reason string
}

// Changed reports that a service has changed. Every node gets it. Old is the zero value for a new service, and New for
// a removed one.
type Changed state.ServiceChange

// Answered says how a request about a service has ended, on whichever node it was made.
type Answered state.Answer

// Save records which services may be running here, for the next process on this node. It must be complete before the
// actions that follow it. A step has at most one. The record must not survive a boot, since nothing is running then.
type Save struct{ Services []api.SavedService }

// HardDown reboots the node at once, without stopping anything. It is used when other nodes may start this node's
// services, and they cannot be stopped here.
type HardDown struct {
	Reason string
	// Fence says to end the cluster engine first, and to give the others time to fence the node.
	Fence bool
}

// Leave leaves the group in order.
type Leave struct {
	// Idle says that this process has seen to every service, and that none may be running here.
	Idle bool
}

// Exit ends the process with a status. No action follows it.
type Exit struct{ Code int }

// These are the values of Exit.Code: after a shutdown that was asked for, and when the process cannot go on.
const exitAsked, exitForced = 0, 1

func (Send) isAction()      {}
func (RunAgent) isAction()  {}
func (KillAgent) isAction() {}
func (Log) isAction()       {}
func (Reply) isAction()     {}
func (Changed) isAction()   {}
func (Answered) isAction()  {}
func (Save) isAction()      {}
func (HardDown) isAction()  {}
func (Leave) isAction()     {}
func (Exit) isAction()      {}

// Group is the name of the group that all rgmanagers of a cluster are in.
const Group = "haobox:rgmanager"

// SaveSettings saves the settings for Options.Settings of every later process, also after a boot.
// It should be done before the actions that follow. What must not go on without it waits for SettingsSaved.
type SaveSettings struct {
	Settings []state.Setting
	// Clock is for Options.Clock.
	Clock cluster.SavedClock
	// Background says that no action depends on it, so that none should wait for the disk.
	Background bool
}

func (SaveSettings) isAction() {}

// SettingsSaved says that the settings of a SaveSettings are on the disk.
type SettingsSaved struct{ Settings []state.Setting }

func (SettingsSaved) isEvent() {}

// Timer asks for a Tick.
type Timer struct{ After time.Duration }

func (Timer) isAction() {}
