package agents

import (
	"context"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform"
)

// Machine holds the system access that agents need besides files and programs.
type Machine struct {
	// Kill sends signals.
	Kill Kill
	// AsUser calls f with the rights of a user, for files and sockets.
	AsUser func(user platform.Rights, f func() error) error
	// Reboot reboots at once, without an orderly shutdown. It returns only if
	// it cannot.
	Reboot func() error
	// PID is this process, which an agent never kills.
	PID int
	// Parent is the process that started it. It is never killed either.
	Parent int
	// IsRoot says that this process runs as root.
	IsRoot bool
	// DeviceInUse reports whether the kernel or a program has a block device open exclusively (O_EXCL in open(2)).
	// That is the case as long as it is mounted anywhere on this node.
	DeviceInUse func(device string) (bool, error)
	// DeviceOfFile returns the device that a file is on, as "major:minor". It may hang if that device does.
	DeviceOfFile func(file string) string
	// TryLock locks a file that exists, against other processes and goroutines. It fails at
	// once if one of them holds the lock.
	TryLock func(file string) (release func(), err error)
	// Net opens the network interfaces. Agents that do not need the network never call it.
	Net func() (Net, error)
	// Client makes HTTP requests to the servers that an agent has started.
	Client WebClient
	// IPVS connects to the kernel's load balancer.
	IPVS func() (IPVS, error)
	// Checker tests whether the back-end servers of a load balancer answer.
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
	// Type is the resource type, such as "ip".
	Type string
	// Summary says what the agent manages, such as "a virtual IP address".
	Summary string
	// New returns the agent for a machine.
	New func(Machine) *Agent
	// Examine checks, before a configuration is activated, what the action validate-all does not. It may be nil. Its
	// error says why the resource could not start on this node. For a file system, it also returns the UUID.
	Examine func(context.Context, Examination) (uuid string, err error)
	// Diagnose returns what "haobox doctor" reports about a resource that may be running on this node. It may be nil.
	Diagnose func(context.Context, platform.Env, Machine, *resource.Resource) finding.List
	// Guarded lists the data that the agent guards on this node. It may be nil.
	Guarded func(platform.FS) []Guarded
}

// Examination is the input of Kind.Examine. Call has the parameters of the resource, and logs nothing.
type Examination struct {
	Resource PreflightResource
	Call     *Call
	Env      platform.Env
	Machine  Machine
}
