// This file has the requests that members send to each other. The numbers in the cbor tags are part of the protocol,
// and the tag since names the first version of the protocol that has a field. clusvcadm is the command of RHEL 6 for
// services, and an event script is an administrator's own rule for placing them.

package state

import (
	"fmt"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/cluster"
)

// Request is what a person, an event script or a node asks of the cluster. Its String method returns the word for
// the history of decisions. Each type of request is listed in requestTypes.
type Request interface{ fmt.Stringer }

// ServiceRequest is a Request about one service.
type ServiceRequest = record.Request

// Enable starts a service that is stopped or disabled.
type Enable struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Node is where it should run. With 0 that is the node that got the request, unless ByDomain is set.
	Node cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// ByDomain leaves the choice of the node to the failover domain (clusvcadm -F).
	ByDomain bool `cbor:"3,keyasint,omitempty"`
	// Lenient gives the request the meaning that it has in clusvcadm. Node is only a preference, and a disabled
	// service starts even if its stop has failed.
	Lenient bool `cbor:"4,keyasint,omitempty"`
}

// Start is Enable for event scripts: it leaves a disabled service alone.
type Start Enable

// Disable stops a service and keeps it stopped until it is enabled again. It repeats a stop that has failed.
type Disable struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Force is a person's word that nothing is left of the service, even if the repeated stop fails too.
	Force bool `cbor:"2,keyasint,omitempty"`
}

// Stop stops a service until the next change of the members.
type Stop struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Restart stops a service and starts it again on its owner. It enables a service that is stopped.
type Restart struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Node has the same meaning as in Enable. It counts only for a service that is stopped.
	Node cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// ByDomain has the same meaning as in Enable, too.
	ByDomain bool `cbor:"3,keyasint,omitempty"`
	// Force skips validate-all on the next node (clusvcadm --force). Only the node that got the request sees it.
	Force bool `cbor:"-"`
	// Lenient has the same meaning as in Enable.
	Lenient bool `cbor:"4,keyasint,omitempty"`
}

// Relocate stops a service and starts it on another node. It enables a service that is stopped.
type Relocate struct {
	Service string `cbor:"1,keyasint,omitempty"`
	// Node is where it should run, or 0 for the best one.
	Node cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// Force skips validate-all on the next node (clusvcadm --force). Only the node that got the request sees it.
	Force bool `cbor:"-"`
	// Lenient has the same meaning as in Enable.
	Lenient bool `cbor:"3,keyasint,omitempty"`
}

// Migrate moves a virtual machine to a node without stopping it.
type Migrate struct {
	Service string         `cbor:"1,keyasint,omitempty"`
	Node    cluster.NodeID `cbor:"2,keyasint,omitempty"`
	// Lenient has the same meaning as in Enable.
	Lenient bool `cbor:"3,keyasint,omitempty"`
}

// Failback relocates a service to a node that its failover domain prefers. The owner sends it when that node has
// validated the service. It gets no reply.
type Failback struct {
	Service string         `cbor:"1,keyasint,omitempty"`
	Node    cluster.NodeID `cbor:"2,keyasint,omitempty"`
}

// Freeze leaves a service as it is, whatever happens to it.
type Freeze struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Unfreeze ends a Freeze.
type Unfreeze struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Convalesce starts the non-critical resources of a service that were left stopped.
type Convalesce struct {
	Service string `cbor:"1,keyasint,omitempty"`
}

// Lock forbids the start of all services.
type Lock struct{}

// Unlock ends a Lock.
type Unlock struct{}

// QueryLock asks whether services are locked. The result is api.ResultYes or api.ResultNo.
type QueryLock struct{}

// AssumeIdle is a person's word that a member of the cluster without rgmanager runs no service.
type AssumeIdle struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// RequestedBy is the name of that person, or "".
	RequestedBy string `cbor:"2,keyasint,omitempty"`
}

// Standby gives a node no new services, and moves those that it runs as soon as others can run them.
type Standby struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
	// Temporary is api.Standby.Temporary.
	Temporary bool `cbor:"2,keyasint,omitempty"`
}

// EndStandby ends a Standby.
type EndStandby struct {
	Node cluster.NodeID `cbor:"1,keyasint,omitempty"`
}

// BeginMaintenance treats all services as frozen for a while.
type BeginMaintenance struct {
	// RequestedBy says who wants that, and why.
	RequestedBy string `cbor:"1,keyasint,omitempty"`
	// Until is when maintenance mode ends by itself, in Unix seconds. A client gives it in its node's time of day, and
	// that node converts it to the cluster time before it sends the request.
	Until int64 `cbor:"2,keyasint,omitempty"`
}

// EndMaintenance ends maintenance mode.
type EndMaintenance struct{}

// These words appear in the history of decisions. "disarm" and "arm" are the older names for turning maintenance mode
// on and off.

func (Enable) String() string           { return "enable" }
func (Start) String() string            { return "start" }
func (Disable) String() string          { return "disable" }
func (Stop) String() string             { return "user stop" }
func (Restart) String() string          { return "restart" }
func (Relocate) String() string         { return "relocate" }
func (Migrate) String() string          { return "migrate" }
func (Failback) String() string         { return "move" }
func (Freeze) String() string           { return "freeze" }
func (Unfreeze) String() string         { return "unfreeze" }
func (Convalesce) String() string       { return "convalesce" }
func (Lock) String() string             { return "locking" }
func (Unlock) String() string           { return "unlocking" }
func (QueryLock) String() string        { return "lock status inquiry" }
func (AssumeIdle) String() string       { return "idle" }
func (Standby) String() string          { return "standby" }
func (EndStandby) String() string       { return "end of standby" }
func (BeginMaintenance) String() string { return "disarm" }
func (EndMaintenance) String() string   { return "arm" }

// The method Subject makes a request a ServiceRequest. It returns the service, and the target node or 0.

func (q Enable) Subject() (string, cluster.NodeID)     { return q.Service, q.Node }
func (q Start) Subject() (string, cluster.NodeID)      { return q.Service, q.Node }
func (q Disable) Subject() (string, cluster.NodeID)    { return q.Service, 0 }
func (q Stop) Subject() (string, cluster.NodeID)       { return q.Service, 0 }
func (q Restart) Subject() (string, cluster.NodeID)    { return q.Service, q.Node }
func (q Relocate) Subject() (string, cluster.NodeID)   { return q.Service, q.Node }
func (q Migrate) Subject() (string, cluster.NodeID)    { return q.Service, q.Node }
func (q Failback) Subject() (string, cluster.NodeID)   { return q.Service, q.Node }
func (q Freeze) Subject() (string, cluster.NodeID)     { return q.Service, 0 }
func (q Unfreeze) Subject() (string, cluster.NodeID)   { return q.Service, 0 }
func (q Convalesce) Subject() (string, cluster.NodeID) { return q.Service, 0 }

// Options are what a command line or an event script may add to an action. Each request takes those that it has.
type Options struct {
	Node     cluster.NodeID
	ByDomain bool
	Force    bool
	Lenient  bool
}

// NewServiceRequest returns the request for an action such as "relocate", or nil if there is no such action.
func NewServiceRequest(action, service string, o Options) ServiceRequest {
	switch action {
	case "enable":
		return Enable{Service: service, Node: o.Node, ByDomain: o.ByDomain, Lenient: o.Lenient}
	case "start":
		return Start{Service: service, Node: o.Node, ByDomain: o.ByDomain, Lenient: o.Lenient}
	case "disable":
		return Disable{Service: service, Force: o.Force}
	case "stop":
		return Stop{Service: service}
	case "restart":
		return Restart{Service: service, Node: o.Node, ByDomain: o.ByDomain, Force: o.Force, Lenient: o.Lenient}
	case "relocate":
		return Relocate{Service: service, Node: o.Node, Force: o.Force, Lenient: o.Lenient}
	case "migrate":
		return Migrate{Service: service, Node: o.Node, Lenient: o.Lenient}
	case "freeze":
		return Freeze{Service: service}
	case "unfreeze":
		return Unfreeze{Service: service}
	case "refresh":
		return Refresh{Service: service}
	case "convalesce":
		return Convalesce{Service: service}
	}
	return nil
}
