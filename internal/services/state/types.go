package state

import (
	"strings"
	"unicode"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// Service is the state record of a service.
type Service struct {
	// Name is "type:name".
	Name  string
	State api.ServiceState
	// Owner and LastOwner are 0 for none.
	Owner, LastOwner cluster.NodeID
	// Restarts in a row after failures.
	Restarts uint32
	// Transition is when the state last changed, in Unix seconds; 0 for a
	// service that nobody touched yet.
	Transition int64
	Flags      api.ServiceFlags
}

// Kind is what a request asks for, with rgmanager's numbers.
type Kind uint16

// The requests of clusvcadm. Lock, Unlock and QueryLock have no service.
const (
	StartRequest Kind = 2
	Disable      Kind = 5
	Restart      Kind = 8
	Enable       Kind = 11
	Relocate     Kind = 13
	UserStop     Kind = 17
	Lock         Kind = 19
	Unlock       Kind = 20
	QueryLock    Kind = 21
	Migrate      Kind = 22
	Freeze       Kind = 23
	Unfreeze     Kind = 24
	Convalesce   Kind = 26
	// AssumeIdleRequest is a person's word that the node Target, a member of
	// the cluster without rgmanager, runs no service; Request.Service says who
	// that is. Our choice.
	AssumeIdleRequest Kind = 100
	// moveBetter comes from the owner of a service: the node Target, which its failover
	// domain likes better, can run it. Ours, since version 2.
	moveBetter Kind = 101
	// NodeStandby: the node Target gets no new services, and those that it
	// runs move away as soon as others can run them. NodeActive takes it back.
	// Ours, since version 2.
	NodeStandby Kind = 102
	NodeActive  Kind = 103
	// Disarm: until Request.Until every service is as if frozen, whatever
	// fails. Request.Service says who wants it, and why. Arm ends it. Ours, since
	// version 2.
	Disarm Kind = 104
	Arm    Kind = 105
	// Vouch asks whether the resource in Request.Service, such as "lvm:data", is proven
	// not to be active on the node Target. OK means yes. It changes nothing. Ours.
	Vouch Kind = 120
)

// String returns the name that rgmanager logs.
func (k Kind) String() string {
	names := [...]string{"success", "fail", "start", "stop", "status", "disable", "stop (recovery)",
		"start (recovery)",
		"restart", "exiting", "initialize", "enable", "status inquiry", "relocate", "conditional stop",
		"conditional start",
		"remote start", "user stop", "stop (shutdown)", "locking", "unlocking", "lock status inquiry", "migrate",
		"Unknown", "Unknown", "out of band service status inquiry", "convalesce"}
	if int(k) < len(names) {
		return names[k]
	}
	ours := [...]string{"idle", "move", "standby", "end of standby", "disarm", "arm"}
	switch {
	case k >= AssumeIdleRequest && int(k-AssumeIdleRequest) < len(ours):
		return ours[k-AssumeIdleRequest]
	case k == 999:
		return "none"
	}
	return "Unknown"
}

// word names a request in the history of decisions, also those for which
// rgmanager has no name.
func (k Kind) word() string {
	switch k {
	case Freeze:
		return "freeze"
	case Unfreeze:
		return "unfreeze"
	}
	return k.String()
}

// Request is what a person or a program asks of the cluster.
type Request struct {
	Kind Kind
	// Service is "type:name"; "" for Lock, Unlock and QueryLock.
	Service string
	// Target is the preferred node, 0 for none. Enable without a target means
	// the node that got the request, unless Best is set.
	Target cluster.NodeID
	// Best: enable it where its failover domain likes it best (clusvcadm -F).
	Best bool
	// Force skips validate-all before a restart or a relocation (clusvcadm --force).
	// It stays on the node that got the request.
	Force bool
	// Until is the end of Disarm, Unix seconds.
	Until int64
}

// maxReason bounds the reason of a failure in bytes, ours: a line of a terminal or
// two.
const maxReason = 200

// OneLine makes one short line of what an agent printed: without control characters,
// and of valid text, for terminals, XML and logs.
func OneLine(s string) string {
	s = strings.Join(strings.FieldsFunc(strings.ToValidUTF8(s, "?"),
		func(r rune) bool { return r == ' ' || !unicode.IsPrint(r) }), " ")
	if len(s) > maxReason {
		s = strings.ToValidUTF8(s[:maxReason-3], "") + "..."
	}
	return s
}

// ServiceChange is a change of a service. Old is the zero value for a new service, New for a removed one.
type ServiceChange struct{ Old, New Service }
