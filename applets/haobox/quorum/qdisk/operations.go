package qdisk

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// These are operations of the node API. Add is only for root, because it names a device of one node, and writes to it.
var (
	Add = rpc.Operation[Settings, api.Change]{
		Name: "qdisk.add", Permission: access.Root, Limit: rpc.WaitLimit,
		Summary: "Format a quorum disk, and add it with its votes, the watchdogs and their fence method.",
	}
	Remove = rpc.Operation[clusterops.ChangeOptions, api.Change]{
		Name: "qdisk.remove", Permission: access.Configure, Limit: rpc.WaitLimit,
		Summary: "Remove the quorum disk and its fence method.",
	}
	GetStatus = rpc.Operation[rpc.None, Status]{
		Name: "qdisk.status", Permission: access.View, ReadOnly: true, Limit: time.Minute,
		Summary: "Show which nodes have the votes of the quorum disk, and can be fenced through it.",
	}
	Inspect = rpc.Operation[Inspection, []string]{
		Name: "member.qdisk-inspect", Permission: access.Root, ReadOnly: true, Limit: 2 * time.Minute,
		Summary: "Check that this node could use a quorum disk and a watchdog, and get the warnings.",
	}
	GetNode = rpc.Operation[rpc.None, Node]{
		Name: "member.qdisk-status", Permission: access.Root, ReadOnly: true,
		Summary: "Get this node's use of the quorum disk.",
	}
)

// Settings are the input of Add.
type Settings struct {
	// Device is the disk's absolute path on the node that gets the request.
	Device string `json:"device"`
	// Site and Watchdog are those attributes of <quorumd>. One that is "" keeps its value, or its default.
	Site     string `json:"site,omitempty"`
	Watchdog string `json:"watchdog,omitempty"`
	// Check changes nothing, and only finds out what would change.
	Check bool `json:"check,omitempty"`
}

// Target implements rpc.Targeted.
func (s Settings) Target() string { return s.Device }

// Inspection says what a node is to check. What is "" is left out.
type Inspection struct {
	Label    string `json:"label,omitempty"`
	Watchdog string `json:"watchdog,omitempty"`
}

// Status is the quorum disk as all nodes see it.
type Status struct {
	Label string `json:"label,omitempty"`
	Site  string `json:"site,omitempty"`
	Votes int    `json:"votes"`
	// MasterWins says that only the master gets the votes, as in most clusters of two nodes.
	MasterWins bool `json:"master_wins"`
	// Fencing says that cluster.conf has fence_qdisk.
	Fencing bool   `json:"fencing"`
	Nodes   []Node `json:"nodes"`
}

// Node is one node's use of the quorum disk.
type Node struct {
	Name   string `json:"name"`
	Device string `json:"device,omitempty"`
	// State is its state on the disk, such as "Master".
	State string `json:"state,omitempty"`
	// Voting says that corosync counts the disk's votes there, and NextInLine that it would without the master.
	Voting     bool `json:"voting"`
	NextInLine bool `json:"next_in_line"`
	// WatchdogSeconds is the timeout of its watchdog, or 0 if none is armed.
	WatchdogSeconds float64 `json:"watchdog_seconds"`
	// Handover says that the master's role is moving to another member.
	Handover bool `json:"handover,omitempty"`
	// Outdated says that a setting waits for a restart of its qdiskd.
	Outdated bool `json:"outdated,omitempty"`
	// Fault says why it cannot use the disk, or cannot fence another member through it. It is "" if it can.
	Fault string `json:"fault,omitempty"`
}

// awaitsHandover reports whether what is wrong may only be a change of the master, which lasts a few seconds.
func (s Status) awaitsHandover() bool {
	return s.Err() != nil && slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Handover })
}

// Err returns the first reason why the cluster cannot rely on the disk, or nil.
func (s Status) Err() error {
	hasMaster := slices.ContainsFunc(s.Nodes, func(n Node) bool { return n.Voting })
	for _, n := range s.Nodes {
		if n.Fault != "" {
			return fmt.Errorf("on %s, %s", n.Name, n.Fault)
		}
		// With MasterWins, the other nodes rightly lack the votes, as long as they would get them without the master.
		standsBy := s.MasterWins && hasMaster && n.NextInLine
		if !n.Voting && !standsBy {
			return fmt.Errorf(`the quorum disk does not vote on %s; see "journalctl -u haobox-qdiskd" there`, n.Name)
		}
	}
	return nil
}
