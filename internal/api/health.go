package api

import (
	"strings"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/severity"
)

// Level says how urgently something needs attention.
type Level int

// These are the levels of the status page, of its problems and of its rows. There are no others.
const (
	// LevelGood means that all is as it should be.
	LevelGood Level = iota
	// LevelBusy means that the condition ends by itself, or is intended.
	LevelBusy
	// LevelBad means that a person has to act.
	LevelBad
)

// MarshalText gives "good", "busy" or "bad".
func (l Level) MarshalText() ([]byte, error) {
	return []byte([...]string{"good", "busy", "bad"}[l]), nil
}

// UnmarshalText is the reverse. A level that it does not know is LevelBad.
func (l *Level) UnmarshalText(text []byte) error {
	switch string(text) {
	case "good":
		*l = LevelGood
	case "busy":
		*l = LevelBusy
	default:
		*l = LevelBad
	}
	return nil
}

// ProblemKind is the class of a problem, in small letters with hyphens: "node-offline". Programs
// select by it, so a kind keeps its name.
type ProblemKind string

// Problem is something that is not as it should be. Kind and Object identify it.
type Problem struct {
	Level Level       `json:"level"`
	Kind  ProblemKind `json:"kind,omitempty"`
	// Object is the node, service or device that has the problem. It is empty for the whole cluster.
	Object string `json:"object,omitempty"`
	// Since is when the problem began. It is zero if nobody knows.
	Since time.Time `json:"since,omitzero"`
	// Text says what is wrong, in one line.
	Text string `json:"text"`
	// Remedy says what ends the problem, with the command in quotes. It is empty if the problem passes by itself.
	Remedy string `json:"remedy,omitempty"`
	// Stale says that the problem cannot be checked now, because its node is away or its service is not serving. It is
	// listed until it is seen to have ended.
	Stale bool `json:"stale,omitempty"`
}

// Line returns the problem with its remedy.
func (x Problem) Line() string { return strings.TrimSuffix(x.Text+"; "+x.Remedy, "; ") }

// NodeReport is what a node says about itself. Nodes of different releases exchange it as JSON,
// so a field keeps its name and its meaning.
type NodeReport struct {
	// ID is the sender. Each receiver sets it from the group's message, so a node cannot report for another one.
	ID cluster.NodeID `json:"id"`
	// Node is the sender's name in the cluster.conf that it runs with.
	Node string `json:"node"`
	// Version is the config_version that the node runs with.
	Version int `json:"version"`
	// Sum is a checksum of the meaning of that configuration. It is "" if it is unknown, and then never counts as
	// different from another one.
	Sum string `json:"sum"`
	// Config says how long the node has had that Sum.
	Config Age `json:"config"`
	// Problems holds those that the node can judge alone. The sender sets their Since. It caps their level at
	// LevelBusy for a grace period, so that an orderly start or change raises no alarm. Each report replaces the whole
	// list.
	Problems []Problem `json:"problems,omitempty"`
	// LPAR names the partition of the z/VM system that the node runs on now. It is empty if it is no z/VM guest.
	LPAR string `json:"lpar,omitempty"`
	// Links holds the faulty links to peers that are reachable. It is empty if the node does not run corosync.
	Links []LinkFault `json:"links,omitempty"`
	// Unreachable names the fence devices to which the node gets no connection.
	Unreachable []string `json:"unreachable_devices,omitempty"`
}

// Age says how long a node has seen something.
type Age struct {
	// Since is when the node's fenced first saw it, by that node's clock, in UTC and whole seconds. It starts again
	// when fenced does.
	Since time.Time `json:"since,omitzero"`
	// Lasting is true once it has outlasted the steps of an orderly start or change. The sender decides that, so the
	// clocks of the nodes need not agree.
	Lasting bool `json:"lasting,omitempty"`
}

// Level returns the level of a fault of this age.
func (a Age) Level() Level {
	if a.Lasting {
		return LevelBad
	}
	return LevelBusy
}

// LinkFault is a link of corosync to a peer that loses frames, or does not carry large ones. If it has neither fault,
// it is down, and the peer is reached on another link.
type LinkFault struct {
	// Link is corosync's number of the link, from 0.
	Link int `json:"link"`
	// Peer is the name of the other node. It is never the sender.
	Peer string `json:"peer"`
	// LossPercent is the share of heartbeats that get no answer, or 0.
	LossPercent int `json:"loss_percent,omitempty"`
	// MTU is the sender's MTU towards the peer, in bytes, if packets of that size do not arrive. Otherwise it is 0.
	MTU int `json:"mtu,omitempty"`
	Age
}

// Down reports whether the link carries nothing.
func (l LinkFault) Down() bool { return l.LossPercent == 0 && l.MTU == 0 }

// Finding is something that a node has found on its machine. Both texts name the node.
type Finding struct {
	Verdict severity.Level `json:"verdict" cbor:"1,keyasint,omitempty"`
	Text    string         `json:"text" cbor:"2,keyasint,omitempty"`
	// Fix says what to do, or is "".
	Fix string `json:"fix,omitempty" cbor:"3,keyasint,omitempty"`
	// Node is the name of the node that has found it. The node that has asked fills it in.
	Node string `json:"node,omitempty" cbor:"-"`
	// Inventory is set only if Verdict is VerdictInventory. It never leaves rgmanager, so it is not in the JSON.
	Inventory *Inventory `json:"-" cbor:"50,keyasint,omitempty" since:"9"`
	// UUID is set only if Verdict is VerdictFileSystem. It never leaves rgmanager, so it is not in the JSON.
	UUID string `json:"-" cbor:"4,keyasint,omitempty"`
}

// VerdictFileSystem marks a Finding that reports a fact and no fault: the device in its Text holds the file system
// with its UUID. The node that checks in advance whether all nodes could run a service compares these facts.
const VerdictFileSystem severity.Level = "identity"
