// This file has the settings of the core, which is the state machine of the fence daemon. "Startup fencing" fences the
// nodes that have not been seen since the cluster started. The "token timeout" is how long corosync waits for a silent
// node. To "unfence" is to give a node its access to storage back.

package fencing

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// Forever as a delay means that it never ends by time. It is -1 in the options -f and -j of fenced.
const Forever time.Duration = -1

// Config is what the core has to know of cluster.conf. See ConfigOf.
type Config struct {
	// Nodes are all nodes of the configuration, sorted by ID.
	Nodes []Node
	// TwoNode says that one vote is enough in a cluster of two nodes, so that
	// both sides of a split are quorate.
	TwoNode bool
	// Quorum is the votes that a majority has, with those of a quorum disk or device among all.
	Quorum int
	// DiskVotes is the votes of the quorum disk, or 0 without one.
	DiskVotes int
	// PostJoinDelay is the delay before fencing after a node has joined, or Forever.
	PostJoinDelay time.Duration
	// PostFailDelay is the delay before fencing after a node has failed, or Forever.
	PostFailDelay time.Duration
	// CleanStart turns startup fencing off.
	CleanStart bool
	// SkipUndefined turns startup fencing off for nodes without a method.
	SkipUndefined bool
	// OverrideTime is the pause after the first failed attempt, in which a person may answer. 0 means 3 s.
	OverrideTime time.Duration
	// RetryMax bounds the pause, which doubles with each further attempt. 0 means 30 s.
	RetryMax time.Duration
	// CheckDelay is how long fencing waits for a running fence_check. 0 means 5 s.
	CheckDelay time.Duration
	// Race decides who fences first if the cluster splits into two quorate halves: see the package comment.
	Race Race
	// RaceDelay is how much later the other half may fence. 0 means Token plus OffTime.
	RaceDelay time.Duration
	// Token is the token timeout. It bounds how much later one half notices a split than the other. 0 means 10 s, the
	// default of cman, the original cluster manager.
	Token time.Duration
	// Tolerance is how long a node, its storage or its hypervisor may pause. It is at least Token.
	Tolerance time.Duration
	// OffTime is the time from the decision to fence until the victim is off. 0 means 5 s.
	OffTime time.Duration
	// PauseLimit is the shortest pause of this node (a time in which it did not run) after which it may have lost
	// quorum without knowing. Fencing waits after such a pause. 0 means Token, which is right without a quorum disk:
	// only the other nodes can then take quorum away, and they need a token timeout for that.
	PauseLimit time.Duration
	// Unfence says that this node has unfence devices, to be run before it
	// joins.
	Unfence bool
	// Events lets a failover begin before the token timeout, on missed heartbeats or on the report of a hypervisor.
	Events bool
	// Prove lets the daemon test the fence devices by itself, to prove that fencing would work.
	Prove bool
	// Newest is the newest version of the protocol that the daemon offers. 0 means that of this release; tests of
	// rolling updates set Oldest.
	Newest uint8
}

// Node is a node of the configuration.
type Node struct {
	ID   cluster.NodeID
	Name string
	// Delay is added before this node is fenced: it favours the node.
	Delay time.Duration
	// HasMethods says that there is a method to fence it.
	HasMethods bool
	// Devices are the names of its fence devices.
	Devices []string
	// HasPowerStatus says that one of those methods is trusted to tell whether it has power. [ConfigOf] leaves it
	// false.
	HasPowerStatus bool
	// MayHaveFlag says that a flag guest could decide a fence race against it. [ConfigOf] leaves it false.
	MayHaveFlag bool
	// NeedsPassword says that one of its fence devices is sent a password.
	NeedsPassword bool
	// SendsInClear says that such a password crosses the network without TLS. [ConfigOf] leaves it false.
	SendsInClear bool
	// UntrustedAgent is the third-party agent that makes its failover wait for the token timeout, or "". [ConfigOf]
	// leaves it empty.
	UntrustedAgent string
	// Fingerprint is a checksum of all that cluster.conf says about fencing the node.
	Fingerprint uint64
	// Votes are what it counts toward quorum.
	Votes int
	// Postponed says that it has an empty fence element, as "haobox init --no-fencing" writes it.
	Postponed bool
	// Hypervisor is the kind of hypervisor that it is fenced as a guest of, and Hosts are those that may run it.
	Hypervisor config.Hypervisor
	Hosts      []string
}

// Race is a policy for fence races.
type Race uint8

// The policies, by the words of fence_daemon/@fence_race.
const (
	RaceNone     Race = iota // Both halves fence at once.
	RaceServices             // The half that runs the heavier services fences first.
	RaceLowest               // The half with the lowest node ID fences first.
	RaceQdisk                // The half with the master of the quorum disk fences first.
)

var raceWords = [...]string{"none", "services", "lowest", "qdisk"}

// String returns the word of cluster.conf.
func (r Race) String() string {
	if int(r) < len(raceWords) {
		return raceWords[r]
	}
	return "race " + strconv.Itoa(int(r))
}

// ParseRace returns the policy of a word.
func ParseRace(word string) (Race, bool) {
	for i, w := range raceWords {
		if w == word {
			return Race(i), true
		}
	}
	return RaceNone, false
}

// ConfigOf returns the configuration of the fence daemon on the node self. The caller applies the options of the
// command line afterwards.
func ConfigOf(c *config.Config, self cluster.NodeID) Config {
	fd := c.FenceDaemon
	out := Config{
		TwoNode: c.Cman.TwoNode, PostJoinDelay: fd.PostJoinDelay, PostFailDelay: fd.PostFailDelay,
		CleanStart: fd.CleanStart, SkipUndefined: fd.SkipUndefined, OverrideTime: fd.OverrideTime,
		RetryMax:   fd.RetryMax,
		CheckDelay: fd.CheckDelay, RaceDelay: fd.RaceDelay, Token: c.Totem.Token, Events: fd.Events, Prove: fd.Prove,
		Tolerance: c.PauseTolerance(), Quorum: max(c.ExpectedVotes(), c.NodeVotes()+c.DeviceVotes())/2 + 1,
	}
	if c.Quorumd != nil {
		// The votes of a quorum disk expire unless qdiskd renews them. A pause may begin just before they do, because
		// qdiskd has long been dead or its disk silent. So even a pause of one cycle of qdiskd can cost quorum.
		out.PauseLimit = min(c.Quorumd.Interval, c.Totem.Token)
		out.DiskVotes = c.Quorumd.Votes
	}
	out.Race, _ = ParseRace(fd.Race) // The grammar of cluster.conf allows only the known words.
	for _, n := range c.Nodes {
		node := Node{ID: cluster.NodeID(n.ID), Name: n.Name, Delay: n.FenceDelay, HasMethods: len(n.Methods) > 0,
			Votes: n.Votes, Fingerprint: Fingerprint(c, &n), Postponed: n.FencingPostponed()}
		node.NeedsPassword = slices.ContainsFunc(n.Devices(), func(d config.Device) bool {
			return c.FenceOptions(d).SendsPassword(c.Agent(d))
		})
		for _, d := range n.Devices() {
			node.Devices = append(node.Devices, d.Name)
		}
		node.Hypervisor, node.Hosts = c.Hosts(n)
		out.Nodes = append(out.Nodes, node)
		if n.ID == int(self) {
			out.Unfence = len(n.Unfence) > 0
		}
	}
	return out.withDefaults()
}

// lateOffLimit is how long after an attempt that ran out of time the node may still be switched off.
func (c Config) lateOffLimit() time.Duration { return fence.RequestLifetime + c.Tolerance }

func (c Config) withDefaults() Config {
	if c.OverrideTime <= 0 {
		c.OverrideTime = defaultOverrideTime
	}
	if c.RetryMax <= 0 {
		c.RetryMax = defaultRetryMax
	}
	c.RetryMax = max(c.RetryMax, c.OverrideTime)
	if c.CheckDelay <= 0 {
		c.CheckDelay = defaultCheckDelay
	}
	if c.Token <= 0 {
		c.Token = defaultToken
	}
	c.Tolerance = max(c.Tolerance, c.Token)
	if c.OffTime <= 0 {
		c.OffTime = defaultOffTime
	}
	if c.PauseLimit <= 0 || c.PauseLimit > c.Token {
		c.PauseLimit = c.Token
	}
	c.Nodes = slices.Clone(c.Nodes)
	slices.SortFunc(c.Nodes, func(a, b Node) int { return cmp.Compare(a.ID, b.ID) })
	return c
}
