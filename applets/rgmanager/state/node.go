package state

import "github.com/haobox/haobox/internal/cluster"

// Node is what the cluster knows about the rgmanager of one node. Only Apply changes it. A node is never removed.
//
// "The process" is that rgmanager, the "group" has those of all nodes, and a "view" is one membership of the group.
// A "ring" is one membership of corosync. The "policy" is the configuration that the group has agreed on, and the
// "records" are the replicated states of the services.
type Node struct {
	// ID is the node's ID in corosync. It is never 0, and never changes.
	ID cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Name is the node's name in the last policy that had it, and "node7" or the like if none had.
	Name string `cbor:"2,keyasint,omitempty"`
	// Instance identifies the last process that was in the group, and is 0 before the first one. When it changes,
	// all fields below are reset, except for ServicesKnown, Boot, and a Standby that is not temporary.
	Instance uint32 `cbor:"3,keyasint,omitempty"`
	// Member says that this process is in the last view of the group. Only a ViewMsg changes it.
	Member bool `cbor:"4,keyasint,omitempty"`
	// Quorate says that the process has reported quorum in its last ViewMsg. It implies Member.
	Quorate bool `cbor:"5,keyasint,omitempty"`
	// Joined says that the process has declared what it runs (JoinMsg), and acts on its tasks. It implies Quorate.
	// The loss of quorum clears it, and so does the decision to fence the node for hardrecovery.
	Joined bool `cbor:"6,keyasint,omitempty"`
	// JoinSerial is JoinMsg.Serial of the last join of this process. It is 0 before the first one.
	JoinSerial uint32 `cbor:"7,keyasint,omitempty"`
	// Leaving says that the process is shutting down, and gets no more services. It implies Member.
	Leaving bool `cbor:"8,keyasint,omitempty"`
	// Standby says that a person wants the node to run no services. It follows State.Settings, unless it is temporary.
	Standby bool `cbor:"9,keyasint,omitempty"`
	// TemporaryStandby says that Standby is not a saved setting, and ends with the process.
	TemporaryStandby bool `cbor:"19,keyasint,omitempty"`
	// ServicesKnown says that the node runs nothing but what the records say. A join, the proof that the node is off,
	// or a person's word sets it. A failure clears it, because the node may go on in another part of the cluster.
	ServicesKnown bool `cbor:"10,keyasint,omitempty"`
	// Safe says of a node that is not a member that it is off, or has left in order without services, as of GoneRing.
	// For a member it only says that the process has joined at some time, so readers check Member first. Safe implies
	// ServicesKnown. The reverse does not hold: a node whose rgmanager has ended, or that a person has declared idle,
	// runs nothing but what the records say, and yet the services that it owns are not released.
	Safe bool `cbor:"11,keyasint,omitempty"`
	// MayBeOn says that a safe node has only left in order. A failed stop there lasts until it is proven off.
	MayBeOn bool `cbor:"18,keyasint,omitempty"`
	// GoneRing is the oldest ring from which a SafeMsg about the node counts: as a rule, the one in which it went.
	// It is 0 for a member.
	GoneRing uint64 `cbor:"12,keyasint,omitempty"`
	// GoneReason is why the last process left the group. A node that was never seen counts as cluster.Failed. It means
	// nothing for a member.
	GoneReason cluster.Reason `cbor:"13,keyasint,omitempty"`
	// ConfigVersion is the version of cluster.conf that the process has loaded. It is 0 before its first join.
	ConfigVersion uint64 `cbor:"14,keyasint,omitempty"`
	// ConfigSum is Policy.Sum of that file. The node gets services only while both agree with State.Policy.
	ConfigSum uint64 `cbor:"15,keyasint,omitempty"`
	// Readiness is what the process has last said that it lacks. It means nothing for a node that is not a member.
	Readiness Readiness `cbor:"16,keyasint,omitempty"`
	// Boot identifies the boot of the machine, as of the node's last join. A new process does not reset it.
	Boot uint64 `cbor:"17,keyasint,omitempty"`
}

// Alive reports whether a node is a working member. n may be nil.
func (n *Node) Alive() bool { return n != nil && n.Member && n.Joined }

// isMemberAs reports whether a given process of the node is in the group. n may be nil.
func (n *Node) isMemberAs(instance uint32) bool {
	return n != nil && n.Member && n.Instance == instance
}

// hasEnded reports whether the node's rgmanager is known to be gone: it has left or died, or the node is off. That of
// a node which has failed may still be running in another part of the cluster.
func (n *Node) hasEnded() bool { return !n.Member && !n.awaitsFencing() }

// awaitsFencing reports whether the node has failed, and is not known to be off.
func (n *Node) awaitsFencing() bool { return !n.Member && !n.Safe && n.GoneReason == cluster.Failed }

// Process returns the last process of the node as a member of the group.
func (n *Node) Process() cluster.Member { return cluster.Member{Node: n.ID, Instance: n.Instance} }
