// This file has the types for replicated services and for node attributes. A clone is a service with an instance on
// each of several nodes, and a service with <promote> makes one of them the primary. A "synchronous resource" is a
// database whose commits wait for one standby, so that a failover to that standby loses nothing.

package api

import "github.com/haobox/haobox/conf/resource"

// Replication is the state of the data below a service with <promote>.
type Replication struct {
	// Instances are the full names of the clones whose instances it promotes.
	Instances []string `json:"copies"`
	// Eligible are the nodes besides the owner that could be promoted now.
	Eligible []string `json:"eligible"`
	// Synchronous says that rgmanager chooses the synchronous standby, so that no eligible node lacks an
	// acknowledged commit. Otherwise an OCF agent says who is eligible, and the fields below are empty.
	Synchronous bool `json:"synchronous"`
	// Primary is the node that was promoted last, as far as is known. It is "" before the first promotion.
	Primary string `json:"primary,omitempty"`
	// SyncStandby is the node that has every acknowledged commit, or "". Without one, no failover is possible.
	SyncStandby string `json:"standby,omitempty"`
	// AwaitsFencing names a synchronous standby that has failed. Commits wait until it is known to be off.
	AwaitsFencing string `json:"awaits_fencing,omitempty"`
	// Followers are the standbys that receive the data. Their numbers are a few seconds old.
	Followers []resource.Follower `json:"followers,omitempty"`
	// LastKnown is a position that the primary has reached with its synchronous standby, or "". It is a few
	// seconds old.
	LastKnown string `json:"last_known,omitempty"`
	// Data has an entry for each instance.
	Data []InstanceData `json:"data,omitempty"`
}

// InstanceData is what is known of one instance of a synchronous resource.
type InstanceData struct {
	Node string `json:"node"`
	// Remote says that it is never the synchronous standby, and that only a person promotes it.
	Remote bool `json:"remote,omitempty"`
	// Stale says that it is a standby that is cut off or lags, so that services which read from it have left it.
	Stale bool `json:"stale,omitempty"`
	// Holds is, while there is no primary, where its data end: "data up to 0/3000060 on timeline 2". It is "" if that
	// is not known.
	Holds string `json:"holds,omitempty"`
	// Complete says that it can be promoted without Promote.AcceptLoss, because it holds all that is known to exist.
	Complete bool `json:"complete,omitempty"`
	// Health is what its last check has seen.
	Health resource.Health `json:"health,omitzero"`
}

// On returns the entry of Data for a node, or the zero value.
func (r *Replication) On(node string) InstanceData {
	for _, d := range r.Data {
		if d.Node == node {
			return d
		}
	}
	return InstanceData{}
}

// The values of Service.Role.
const (
	RolePromoted   = "promoted"
	RoleUnpromoted = "unpromoted"
)

// Promote is the body of POST /v1/promote: an administrator's order to promote a node.
type Promote struct {
	// Service is the service with <promote>, with or without its type.
	Service string `json:"service"`
	Node    string `json:"node"`
	// AcceptLoss allows that for a node that may lack acknowledged commits. Without it, a synchronous resource is
	// promoted only where it is InstanceData.Complete.
	AcceptLoss bool `json:"accept_loss,omitempty"`
	// By names the person, for the logs.
	By string `json:"by"`
}

// Lifetime says when a node attribute ends.
type Lifetime string

// The lifetimes.
const (
	// UntilReboot ends when the node is known to be off, or joins after a boot.
	UntilReboot Lifetime = "reboot"
	// Forever is saved on every node.
	Forever Lifetime = "forever"
	// Configured is that of an <attribute> in cluster.conf. It cannot be set at run time.
	Configured Lifetime = "configured"
)

// Attribute is a node attribute. A node may have one of a name for each lifetime. A condition sees the first that
// exists of UntilReboot, Forever and Configured, and then that of the whole cluster.
type Attribute struct {
	// Node is the name of the node. It is "" for an attribute of the whole cluster, whose lifetime is Forever.
	Node     string   `json:"node,omitempty" cbor:"1,keyasint,omitempty"`
	Name     string   `json:"name" cbor:"2,keyasint,omitempty"`
	Value    string   `json:"value" cbor:"3,keyasint,omitempty"`
	Lifetime Lifetime `json:"lifetime" cbor:"4,keyasint,omitempty"`
}

// SetAttribute is the body of POST /v1/attributes.
type SetAttribute struct {
	Attribute `cbor:"1,keyasint,omitempty"`
	// Delete removes the attribute of that lifetime. It succeeds if there is none.
	Delete bool `json:"delete,omitempty" cbor:"2,keyasint,omitempty"`
	// Dampened lets the change wait for the delay of the attribute, if it has one; see Dampening. Otherwise it counts
	// at once.
	Dampened bool `json:"dampened,omitempty" cbor:"3,keyasint,omitempty"`
	// AwaitSaved also waits until this node has saved the change, and sets Answer.Unsaved if it cannot. OCF agents
	// leave it out: a slow disk must not fail their checks.
	AwaitSaved bool `json:"await_saved,omitempty" cbor:"-"`
}
