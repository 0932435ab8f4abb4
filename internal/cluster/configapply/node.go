package configapply

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
)

// Node is this machine's part in a change of cluster.conf. Its fields lead to the daemons and checks that this package
// must not import; package applets/internal/assemble fills them in. Its methods keep no state, and are safe for
// concurrent use.
//
// The methods have the rights of the calling process. Plan, Store and Step look at disks, run agents and start
// units, which a daemon in a sandbox must leave to the worker, which is the root process of ricci.
type Node struct {
	Env     platform.Env
	Daemons Daemons
	// Worker is the connection to this node's worker, and is nil in the worker itself. A call fails with
	// ErrDaemonNotRunning if no worker is running.
	Worker rpc.Endpoint
	// QuorumDisk may be nil. A running cluster then refuses a cluster.conf that has a quorum disk.
	QuorumDisk QuorumDisk
	// Safeguards may be nil. A change is then neither tried nor verified.
	Safeguards Safeguards
	// OnStored is called when Store has written conf. previous is the time of the replaced file. It may be nil.
	OnStored func(conf *config.Config, previous time.Time)

	// engine is an open connection to corosync, which saves the milliseconds that each new one costs. It is set only
	// in the copy of Node that an operation uses while it holds the cluster-wide lock for changes (the "turn").
	engine cluster.Engine
}

// DefaultWait bounds the wait for the services after a change. Our choice: enough for most databases.
const DefaultWait = 5 * time.Minute

// ErrDaemonNotRunning is the error of each method of Daemons if the daemon that it asks is not running.
var ErrDaemonNotRunning = errors.New("the daemon is not running")

// Daemons asks the daemons of this node. Each call has a limit of its own.
type Daemons interface {
	// Refresh makes a daemon look for a new running configuration and for a Pending change. It returns the version
	// that the daemon uses then.
	Refresh(ctx context.Context, daemon string) (version int, err error)
	// Changeover returns the version that rgmanager uses, or 0, and the services that have not changed over to it.
	Changeover(ctx context.Context) (version int, pending []string, err error)
	// ServiceOwners returns the nodes that own a service according to rgmanager, whatever the service's state is.
	ServiceOwners(ctx context.Context) ([]cluster.NodeID, error)
	// ActiveServices returns the services that may be active on some node, and the version that the cluster manages
	// them by. That is 0 if rgmanager is not a working member.
	ActiveServices(ctx context.Context) (version int, active []confchange.Service, err error)
	// FenceDomain returns what fenced knows of the nodes.
	FenceDomain(ctx context.Context) (FenceDomain, error)
	// SetMaintenance suspends fencing and recovery for at most length, or until end is called. Neither of the two
	// overrides a maintenance mode that a person has set, and both succeed if the daemons are not running.
	SetMaintenance(ctx context.Context, length time.Duration, reason string) (end func() error, err error)
	// Disk returns what qdiskd sees.
	Disk(ctx context.Context) (DiskStatus, error)
	// CheckFenceByDisk returns nil if qdiskd could fence a member now.
	CheckFenceByDisk(ctx context.Context, node string) error
}

// FenceDomain is what fenced knows of the nodes. It may be older than the caller's view of the membership.
type FenceDomain struct {
	// Established says whether this node is a working member of the domain. It stays one when it loses quorum, but not
	// when it meets the others again and has to rejoin.
	Established bool
	// Members are the nodes in the domain, and Victims those that fenced has to fence.
	Members, Victims []cluster.NodeID
}

// failed returns the ids of the nodes that have failed, and are not known to be off. members are those of the engine.
//
// fenced may not have seen the newest membership yet. A change that begins just after a split waits for that
// membership, and so learns of it at the same moment. A node that stops in order leaves the domain first, so one that
// is still in the domain, but no member of the engine, is about to become a victim.
func (d FenceDomain) failed(members []int) (ids []int) {
	for _, id := range d.Victims {
		ids = append(ids, int(id))
	}
	for _, id := range d.Members {
		if !slices.Contains(members, int(id)) {
			ids = append(ids, int(id))
		}
	}
	return ids
}

// DiskStatus is what qdiskd sees on the quorum disk.
type DiskStatus struct {
	// Master is the id of the disk's master, or 0 if it has none.
	Master int
	// Voting is true while the disk gives this node its votes.
	Voting bool
	// Visible are the ids of the nodes that write to the disk.
	Visible []int
}

// Sign shows that another node is running.
type Sign struct {
	// Node is its name, or "node ID" if cluster.conf lacks it.
	Node string
	// Text is a sentence, such as "n2 writes to the quorum disk".
	Text string
	// Quorate is true if it says that it has quorum.
	Quorate bool
}

// QuorumDisk checks the <quorumd> of a configuration.
type QuorumDisk interface {
	// CheckSettings returns why qdiskd would not start with conf, or nil.
	CheckSettings(conf *config.Config) error
	// Find returns nil if this machine has the disk, and otherwise a sentence about what is missing.
	Find(q *config.Quorumd) error
	// CheckWatchdog returns why qdiskd could not use the watchdog of q on this machine, with the remedy, or nil.
	CheckWatchdog(q *config.Quorumd) error
	// ReadMark returns the encoded lineage.Mark on the disk, or nil.
	ReadMark(q *config.Quorumd) []byte
	// Writers returns the ids of the nodes whose heartbeat on the disk goes on. It takes up to three seconds.
	Writers(ctx context.Context, clock platform.Clock, q *config.Quorumd) []int
}

// Options change how a node reads its configuration. The zero value is that of the daemons.
type Options struct {
	Validation Validation
	Overrides  Overrides
	// Progress gets what a person should know, in the order in which it happens. It may be nil.
	Progress func(Notice)
}

// ActivateOptions are the options of Activate.
type ActivateOptions struct {
	Options
	// SendWith has the file sent to the other nodes first. Without it, they must have the file already.
	SendWith TransportFactory
	// Origin says who asks, and with which command.
	Origin confchange.Origin
}

// Validation says what happens to a cluster.conf that has faults (cman_tool -D).
type Validation int

const (
	// RefuseFaults reports the faults and stops.
	RefuseFaults Validation = iota
	// ReportFaults reports the faults and goes on.
	ReportFaults
	// IgnoreFaults does not look for faults.
	IgnoreFaults
)

// Overrides are the options of "cman_tool join" that replace values of cluster.conf, as they were typed.
// Where a field is empty, its variable CMAN_... of cman_tool(8) counts.
type Overrides struct {
	NodeName, ClusterName, KeyFile, Multicast string
	Votes, Expected, Port, NodeID             string
	TwoNode                                   bool
}

// Notice is a message for the person who waits for an operation.
type Notice struct {
	Kind NoticeKind `json:"kind,omitempty"`
	Text string     `json:"text"`
}

// NoticeKind says what a Notice is about.
type NoticeKind int

const (
	// Info tells what the operation does, or what will follow from it.
	Info NoticeKind = iota
	// Finding is a fault that names its own place: a line of a file, or a node.
	Finding
	// Stage tells how far the operation is. The commands from RHEL 6, such as cman_tool, do not print it.
	Stage
)
