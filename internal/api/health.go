package api

import (
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/finding"
)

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
	// Warning for a grace period, so that an orderly start or change raises no alarm. Each report replaces the whole
	// list.
	Problems []finding.Finding `json:"problems,omitempty"`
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
func (a Age) Level() finding.Level {
	if a.Lasting {
		return finding.Bad
	}
	return finding.Warning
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
