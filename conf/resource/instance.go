// This file has what rgmanager and the agents tell each other about the instances of a clone. A clone is a service
// that runs on several nodes at once, and one of its instances may be promoted to be the primary.
//
// A "synchronous resource" is a replicated database for which rgmanager chooses one standby that every commit waits
// for. That standby has all acknowledged commits, so it can be promoted without loss. A Position says which data an
// instance holds, and a Timeline is the part of the log that one primary has written.

package resource

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// These actions are for the resources of a clone. rgmanager runs one action of an instance at a time.
const (
	// ActionPromote promotes the resource. It succeeds if that is so already. A synchronous resource goes on
	// waiting for Instance.SyncStandby at each commit. If that is "", it waits for nobody, unless its settings
	// forbid that. It fails, and acknowledges no commit, if its recovery has ended before the end of the log that it
	// had received.
	ActionPromote = "promote"
	// ActionDemote ends the promotion. It succeeds if that is so already. A synchronous resource sets Report.Position
	// if it can read where its data end, also after a crash or a failed promotion.
	ActionDemote = "demote"
	// ActionNotify tells the resource of Instance.Notice. Its result is ignored.
	ActionNotify = "notify"

	// ActionFollow makes an unpromoted synchronous resource replicate from Instance.Primary, or from nobody for "". It
	// is repeated while the primary does not list this node, and fails only if a repetition cannot help. With nobody
	// to follow, it sets Report.Position once it knows where its data end.
	//
	// Data that the primary does not contain may have acknowledged commits. They are rewound or replaced only if they
	// end on one of Instance.Abandoned, or with Instance.Rebuild.
	ActionFollow = "follow"
	// ActionFollowers sets Report.Followers of a promoted synchronous resource. It sets Report.Position to a recent
	// end of a record that is on its own disk and on that of Instance.SyncStandby, if it knows one. It changes
	// nothing.
	ActionFollowers = "followers"
	// ActionSync makes all commits wait for Instance.SyncStandby, and succeeds once that node has all earlier ones on
	// its disk. With "" it makes them wait for nobody, unless the settings of the resource forbid that.
	ActionSync = "sync"
	// ActionReach precedes every promotion of a synchronous resource. It succeeds once the data contain
	// Instance.Position, and sets Report.Position to what they are known to contain. It changes nothing.
	ActionReach = "reach"
)

// These are the statuses of a check that only the resources of clones have (Pacemaker Administration, "OCF return
// codes"). ExitNotRunning is that of all agents.
const (
	ExitNotRunning     = 7
	ExitPromoted       = 8
	ExitFailedPromoted = 9
)

// Instance is what an agent learns about the instances of its clone. Nodes have their names of cluster.conf.
type Instance struct {
	// Service is the clone, as commands name it.
	Service string
	// Node is this node, and Nodes are all that may have an instance.
	Node  string
	Nodes []string
	// Hosts has the address of each of Nodes, or a name that resolves.
	Hosts []string
	// Addresses are those at which clients expect a synchronous resource while it is promoted.
	Addresses []string
	// Sources has "NODE=ADDRESS" for each instance that has reported a Health.Source.
	Sources []string
	// Max is how many instances run at most. PromotedMax is how many are promoted at most, 0 without a <promote>.
	Max, PromotedMax int
	// Probe says that nobody expects the resource to be running.
	Probe bool
	// Primary is the other node that is promoted, or "". PrimaryHost is its address, or a name that resolves.
	Primary, PrimaryHost string
	// SyncStandby is the node that commits wait for, or "".
	SyncStandby string
	// Position is what the data must contain, for ActionReach. The zero value asks for nothing but usable data.
	Position Position
	// Abandoned are the timelines that a safe failover has left, or whose loss a person has accepted. What they have
	// beyond the primary's history may be discarded.
	Abandoned []Timeline
	// Rebuild says that a person has asked to replace the data of this instance, whatever they are. A start then
	// succeeds without looking at them.
	Rebuild bool
	// DeleteOld says that this person wants the old data deleted first, to make room. It counts only with Rebuild.
	DeleteOld bool
	// Mixed says that a member has a release whose PostgreSQL servers may lack TLS.
	Mixed bool
	// Notice is the change that is under way, or nil.
	Notice *Notice
}

// Notice describes one step of a change of the instances, as Pacemaker's notifications do.
type Notice struct {
	// Post says that the step is done. Otherwise it is about to begin.
	Post bool
	// Operation is "start", "stop", "promote" or "demote".
	Operation string
	// Active, Promoted and Unpromoted are the nodes whose instances were so before the change.
	Active, Promoted, Unpromoted []string
	// Start, Stop, Promote and Demote are the nodes on which the whole change does that.
	Start, Stop, Promote, Demote []string
}

// MetaPrefix is in front of the names that Instance.Params returns.
const MetaPrefix = "CRM_meta_"

// Params returns the instance as further parameters for the agent of a resource. The names are Pacemaker's where it
// has any, in both its old and its new words. c may be nil.
func (c *Instance) Params(resourceName string) (all []Resolved) {
	if c == nil {
		return nil
	}
	add := func(value string, names ...string) {
		for _, name := range names {
			all = append(all, Resolved{Name: MetaPrefix + name, Value: value})
		}
	}
	add(c.Node, "on_node")
	add(strings.Join(c.Nodes, " "), "nodes")
	add("0", "clone") // These fixed values say that a node has at most one instance, and that all are alike.
	add(strconv.Itoa(c.Max), "clone_max")
	add("1", "clone_node_max")
	add("false", "globally_unique")
	add("true", "notify")
	add(strconv.FormatBool(c.Probe), "probe")
	if c.PromotedMax > 0 {
		add("true", "promotable")
		add(strconv.Itoa(c.PromotedMax), "master_max", "promoted_max")
		add("1", "master_node_max", "promoted_node_max")
		add(c.Service, "service")
		add(c.Primary, "primary")
		add(c.PrimaryHost, "primary_host")
		add(strings.Join(c.Hosts, " "), "hosts")
		add(strings.Join(c.Addresses, " "), "addresses")
		add(strings.Join(c.Sources, " "), "sources")
		add(c.SyncStandby, "sync_standby")
		add(c.Position.Text(), "position")
		add(TimelinesText(c.Abandoned), "abandoned")
		add(strconv.FormatBool(c.Rebuild), "rebuild")
	}
	if c.DeleteOld {
		add("true", "delete_old")
	}
	if c.Mixed {
		add("true", "mixed")
	}
	n := c.Notice
	if n == nil {
		return all
	}
	phase := "pre"
	if n.Post {
		phase = "post"
	}
	add(phase, "notify_type")
	add(n.Operation, "notify_operation")
	for _, list := range []struct {
		name  string
		nodes []string
	}{
		{"active", n.Active}, {"master", n.Promoted}, {"promoted", n.Promoted}, {"slave", n.Unpromoted},
		{"unpromoted", n.Unpromoted}, {"start", n.Start}, {"stop", n.Stop}, {"promote", n.Promote},
		{"demote", n.Demote},
	} {
		nodes, resources := " ", " " // agents compare an empty list with one blank
		if len(list.nodes) > 0 {
			nodes = strings.Join(list.nodes, " ")
			resources = strings.TrimSpace(strings.Repeat(resourceName+" ", len(list.nodes)))
		}
		add(nodes, "notify_"+list.name+"_uname")
		add(resources, "notify_"+list.name+"_resource")
	}
	return all
}

// RebuildAttribute returns the name of the node attribute that sets Instance.Rebuild for the instances of a clone,
// such as "service:db-data". rgmanager deletes the attribute after Report.Rebuilt.
func RebuildAttribute(service string) string {
	return "rebuild-" + strings.TrimPrefix(service, "service:")
}

// RebuildDeletingOld is the value of RebuildAttribute that also sets Instance.DeleteOld.
const RebuildDeletingOld = "delete-old"

// Report is what an agent says besides its exit status. The fields from Position to Rebuilt are for synchronous
// resources, whose actions say which ones they set.
type Report struct {
	// Fault says what may end a failure without a restart.
	Fault FaultClass `json:"-"`
	// Restarted says that the resource works, but has been restarted on request since its last check.
	Restarted bool `json:"-"`
	// Starting says that a start or a check has succeeded only because the resource is in its grace period.
	Starting bool `json:"-"`
	// Down says that a failed check has found the resource's unit down, so that no grace period can help.
	Down bool `json:"-"`
	// Crash describes a failure since the last check that somebody else has repaired already, or is "".
	Crash string `json:"-"`
	// Position is nil if it is not known.
	Position *Position `json:"position,omitempty"`
	// Followers are the standbys that receive the data and keep up, sorted by name.
	Followers []Follower `json:"followers,omitempty"`
	// Bypassed says that ActionFollowers has found that commits can be acknowledged without Instance.SyncStandby.
	Bypassed bool `json:"bypassed,omitempty"`
	// Health is set by a check that ends with 0 or ExitPromoted.
	Health *Health `json:"health,omitempty"`
	// Rebuilt says that ActionFollow has replaced the data.
	Rebuilt bool `json:"rebuilt,omitempty"`
	// Output has the last lines that a failed server has logged, if only its agent knows where.
	Output []string `json:"-"`
}

// These bound a Health. rgmanager drops what is beyond them. Our choice.
const (
	MaxProblems = 16
	MaxDigests  = 256
	MaxSlots    = 256
)

// StallLimit is how long a disk has completed no write when a check first reports Health.Stalled. Our choice.
const StallLimit = 6 * time.Second

// Health is what a check of a running synchronous resource has seen. rgmanager tells all nodes whenever it changes, so
// its texts must not have counters or times that change with each check. They are single lines without secrets.
type Health struct {
	// Stalled says why writes to the resource's disk do not end, or is "". That alone is no failure, because the
	// storage of all nodes may have paused. rgmanager fails a stalled primary over once the synchronous standby has
	// written since, and the primary is still stalled after that. Any other fault of a primary that only a failover
	// would cure is a stall too. One of Problems then has the same text.
	Stalled string `json:"stalled,omitempty" cbor:"1,keyasint,omitempty"`
	// Unfit says why a promotion of this standby would fail now, or is "".
	Unfit string `json:"unfit,omitempty" cbor:"2,keyasint,omitempty"`
	// NotReplaying says that the standby has stopped applying what it receives, so that its answers grow old.
	NotReplaying bool `json:"not_replaying,omitempty" cbor:"3,keyasint,omitempty"`
	// Problems need a person, and no restart or failover.
	Problems []Problem `json:"problems,omitempty" cbor:"4,keyasint,omitempty"`
	// Digests are of the settings that should be the same on all instances, sorted by name.
	Digests []Digest `json:"digests,omitempty" cbor:"5,keyasint,omitempty"`
	// Slots are the logical replication slots that a primary's standbys should have, or that a standby has.
	Slots []string `json:"slots,omitempty" cbor:"6,keyasint,omitempty"`
	// Source is the address from which a standby connects, as its primary sees it, or is "".
	Source string `json:"source,omitempty" cbor:"7,keyasint,omitempty"`
}

// Equal reports whether two checks have seen the same.
func (h Health) Equal(other Health) bool {
	sameState := h.Stalled == other.Stalled && h.Unfit == other.Unfit && h.NotReplaying == other.NotReplaying
	sameLists := slices.Equal(h.Problems, other.Problems) && slices.Equal(h.Digests, other.Digests) &&
		slices.Equal(h.Slots, other.Slots)
	return sameState && sameLists && h.Source == other.Source
}

// Problem is something about a running resource that status and alerts show.
type Problem struct {
	// Kind is a fixed word for programs, such as "archive-failing".
	Kind string `json:"kind" cbor:"1,keyasint,omitempty"`
	// Text says what is wrong, and Remedy what to do. Status puts the name of the instance in front of Text.
	Text   string `json:"text" cbor:"2,keyasint,omitempty"`
	Remedy string `json:"remedy,omitempty" cbor:"3,keyasint,omitempty"`
	// Minor says that it is only a warning, which leaves the exit status of "haobox status" at 0.
	Minor bool `json:"minor,omitempty" cbor:"4,keyasint,omitempty"`
	// AtRisk says what a failover may lose because of it, such as "commits of role batch", or is "".
	AtRisk string `json:"at_risk,omitempty" cbor:"5,keyasint,omitempty"`
}

// ClientsDigest names the digest of the rules that admit clients. If it differs, a failover may lock some of them out.
// The name is protocol: nodes compare their digests by it.
const ClientsDigest = "the rules for clients"

// These kinds of Problem have a meaning outside the agent too.
const (
	// ProblemBypassed says why commits cannot be made to wait for a standby. The primary does not list that standby.
	ProblemBypassed = "standby-bypassed"
	// ProblemAsynchronous names those who have chosen not to wait for the standby.
	ProblemAsynchronous = "asynchronous-commits"
	// ProblemUnchecked says that it is unknown whether a failover would lose commits.
	ProblemUnchecked = "failover-unchecked"
	// ProblemSlot is about a logical replication slot that would not work after a failover.
	ProblemSlot = "logical-slot"
	// ProblemCommitsWait means that commits are waiting for a standby.
	ProblemCommitsWait = "commits-wait"
)

// Digest stands for the value of a setting, which may be a secret.
type Digest struct {
	Name string `json:"name" cbor:"1,keyasint,omitempty"`
	Sum  uint32 `json:"sum" cbor:"2,keyasint,omitempty"`
}

// Follower is a standby as the primary sees it.
type Follower struct {
	Node string `json:"node" cbor:"1,keyasint,omitempty"`
	// Lag is how many bytes the standby does not have on its disk yet.
	Lag uint64 `json:"lag_bytes" cbor:"2,keyasint,omitempty"`
	// Backlog is how many bytes it has, and must still replay before it can be promoted.
	Backlog uint64 `json:"backlog_bytes" cbor:"3,keyasint,omitempty"`
}

// CallFor returns the call of an action that is not part of an operation on the whole tree (Op), such as the actions
// at the top of this file. Such a call always ends with the timeout of the action table, because the other instances
// wait for it. It reports false if the agent lacks the action.
func (n *Node) CallFor(action string) (Call, bool) {
	const depth = 0 // Only status checks have other depths.
	a := findAction(n.Actions, action, depth)
	if a == nil {
		return Call{}, false
	}
	return Call{Node: n, Action: action, Timeout: time.Duration(a.Timeout) * time.Second, Enforced: true}, true
}
