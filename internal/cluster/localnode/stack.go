package localnode

import (
	"context"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

// Stack is the software that makes this node a member: corosync, or the embedded engine of the demo and the tests.
// It answers what differs between the two, and needs no open cluster.Engine for that.
type Stack interface {
	// engineAccess has the methods that talk to the engine, which exist only on Linux.
	engineAccess

	// HasNetwork reports whether each node has addresses of its own, between which packets travel and can be lost
	// or forged.
	HasNetwork() bool
	// OwnsMachine reports whether the node has the machine to itself, with its units, its watchdog and its reboot.
	OwnsMachine() bool
	// ReloadsAlone reports whether a daemon may take a newer cluster.conf without the other members. Otherwise
	// "cman_tool version -r" activates it on all nodes.
	ReloadsAlone() bool

	// DetectionDelay returns how long a node has been silent when the engine reports it as lost.
	DetectionDelay(conf *config.Config) time.Duration
	// PeerSocket returns the unix socket that stands in for a node's TCP port, or "" if the port itself is used.
	PeerSocket(node string) string
	// ConfigToObserve returns the running configuration for Observe, which opens the engine without joining it. It
	// returns nil, nil if there is none and the engine can be opened without one.
	ConfigToObserve() (*config.Config, error)
	// CanRunAs reports whether this machine can join as the node with that name.
	CanRunAs(name string, machine Names) bool
	// GeneratesCorosyncConf reports whether the engine runs with a corosync.conf that is made from cluster.conf.
	GeneratesCorosyncConf() bool
	// CheckVoter returns an error if haobox cannot add a quorum disk or a quorum device to the engine. what names
	// it in the error: "a quorum disk" or "a quorum device".
	CheckVoter(what string) error
	// CheckKillable returns why haobox cannot kill the engine when it hangs, or nil.
	CheckKillable() error

	// NotRunningText tells an administrator that the engine is not running, and how to start it.
	NotRunningText() string
	// WaitingText is what a daemon logs while it waits for the engine to start.
	WaitingText() string

	// findName is the last step of LocalName, for a machine whose host name is not in conf.
	findName(ctx context.Context, conf *config.Config, hostname string) (string, error)
}

// StackOf returns the stack that the environment variable EngineVariable chooses.
func StackOf(env platform.Env) Stack {
	if OnCorosync(env) {
		return corosyncStack{env}
	}
	return embeddedStack{env}
}

// OnCorosync reports whether the engine is corosync. It is for code that works on corosync's own files and sockets.
// Everything else asks Stack for what it needs.
func OnCorosync(env platform.Env) bool {
	which := env.Getenv(EngineVariable)
	return which == "" || which == "corosync"
}
