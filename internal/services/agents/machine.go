package agents

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// Machine holds the system access that agents need besides files and programs.
type Machine struct {
	// Kill sends signals.
	Kill Kill
	// AsUser calls f with the rights of a user, for files and sockets.
	AsUser func(uid, gid int, f func() error) error
	// Reboot reboots at once, without an orderly shutdown. It returns only if
	// it cannot.
	Reboot func() error
	// PID is this process, which an agent never kills.
	PID int
	// Parent is the process that started it. It is never killed either.
	Parent int
	// IsRoot says that this process runs as root.
	IsRoot bool
	// DeviceInUse reports whether the kernel or a program has a block device for itself,
	// open(2), O_EXCL: it has as long as anybody on this node has it mounted.
	DeviceInUse func(device string) (bool, error)
	// DeviceOfFile is the device that a file is on, "major:minor". It may hang.
	DeviceOfFile func(file string) string
	// TryLock locks a file that exists, against other processes and goroutines. It fails at
	// once if one of them holds the lock.
	TryLock func(file string) (release func(), err error)
	// Net opens the interfaces; an agent that needs none never does.
	Net func() (Net, error)
	// Client talks to the servers that an agent started.
	Client WebClient
	// IPVS connects to the kernel's load balancer.
	IPVS func() (IPVS, error)
	// Checker asks the real servers of a load balancer.
	Checker ServerChecker
	// Ping sends one echo request to an address or a host name, and waits for the answer until ctx ends.
	Ping func(ctx context.Context, host string) error
	// Resolver finds the names of an address.
	Resolver Resolver
	// Units talks to systemd.
	Units Units
	// Manager returns a client of this node's rgmanager.
	Manager func(env platform.Env) api.Client
	// IsLocalHost reports whether a host name has an address of this machine.
	IsLocalHost func(ctx context.Context, env platform.Env, name string) bool
}

// Kind describes a built-in resource agent.
type Kind struct {
	// Type is the resource type, "ip".
	Type string
	// Summary is what it looks after: "a virtual IP address".
	Summary string
	New     func(Machine) *Agent
}

// Kinds are the resource agents of this package; package catalog has all. They are static data: nothing runs at the
// start of a process.
var Kinds = []Kind{
	{"apache", "an Apache HTTP server", func(m Machine) *Agent { return Apache(m.Kill, m.Client) }},
	{"clusterfs", "a cluster file system", ClusterFS},
	{"fs", "a file system", FS},
	{"ip", "a virtual IP address", func(m Machine) *Agent { return nfsd{m}.withNFSLocks(IP(m.Net, m.Kill)) }},
	{"lvm", "an LVM volume group", LVM},
	{"lvs", "a load balancer", LVS},
	{"mysql", "a MySQL or MariaDB server", func(m Machine) *Agent { return MySQL(m.Kill, m.Client) }},
	{"named", "a BIND name server", func(m Machine) *Agent { return BIND(m.Kill, m.Client) }},
	{"netfs", "a network file system", NetFS},
	{"nfsclient", "a path exported to NFS clients", func(m Machine) *Agent { return NFSClient(m.Resolver) }},
	{"nfsexport", "the place of an exported path", NFSExport},
	{"nfsserver", "the NFS server of the node", NFSServer},
	{"ocf", "an OCF agent", func(m Machine) *Agent { return OCFAgent(m.Kill) }},
	{"ping", "the connection to other hosts", Ping},
	{"postgres-8", "a PostgreSQL server", func(m Machine) *Agent {
		return confineTo(m, "postmaster_user", Postgres(m.Kill, m.Client))
	}},
	{"promote", "the promoted role of a service with copies", func(Machine) *Agent { return Promote() }},
	{"samba", "a Samba file server", func(m Machine) *Agent { return Samba(m.Kill, m.Client) }},
	{"script", "run an init script", func(m Machine) *Agent { return Script(m.Kill) }},
	{"service", "a group of resources", func(Machine) *Agent { return Service() }},
	{"systemd", "a unit of systemd", func(m Machine) *Agent { return Systemd(m.Units, m.Kill) }},
	{"vm", "a virtual machine of libvirt", VM},
}
