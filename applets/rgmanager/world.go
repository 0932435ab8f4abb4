// Package rgmanager is the daemon that starts, checks and moves services. It reaches its surroundings only through the
// interface World, so the same code runs on a real host (package rgmanagerhost) and in virtual time (package sim, and
// the scenarios of package executor).
//
//	d := rgmanager.New(world, executor.Options{})
//	if err := d.Start(saved); err != nil { … }
//
// The decisions are made by the "core", the state machine of package executor, which turns events into actions. The
// daemon feeds it the events in order, and carries out its actions. It also queues the resource agents, tracks what
// fenced reports, decides when services may be managed, and serves the requests of users.
package rgmanager

import (
	"errors"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
)

// World is what surrounds a daemon: the clock, corosync, the configuration, the agents and the disk. None of its
// methods may block. Its callbacks must not run concurrently with each other or with a method of the daemon, and must
// stop once the daemon's process has ended.
type World interface {
	// Now returns the time of day.
	Now() time.Time
	// After calls do when d has passed.
	After(d time.Duration, do func())
	// Engine returns the cluster engine of this node.
	Engine() cluster.Engine
	// Conf returns the newest configuration.
	Conf() *config.Config
	// Services loads the services of a configuration again, and says which are left out for a fault.
	Services(c *config.Config) (*resource.Set, []config.LeftOut)
	// Agent prepares the run of a resource agent. It must read the resource tree now, not when
	// the agent starts.
	Agent(a executor.RunAgent) Agent
	// Do carries out the actions of the core that need the host: Log, Changed, Save, SaveSettings, Query and HardDown.
	// When it has finished a SaveSettings, it gives the daemon the event SettingsSaved.
	//
	// It also gets a Leave whose Idle is set, which says that rgmanager ends with no service running here. It records
	// that for fenced, until the next rgmanager starts.
	Do(a executor.Action)
	// Stepped is called after the core has processed events, so that its status may have changed.
	Stepped()
	// End ends the process with a status.
	End(code int)
}

// Agent starts a prepared run of a resource agent. It calls ended when the agent has exited, even if kill was the
// cause, but never before it has returned itself.
type Agent func(ended func(executor.AgentEnded)) (kill func())

// These are the errors of requests.
var (
	// ErrStarting means that the daemon has not joined the cluster.
	ErrStarting = errors.New("rgmanager has not joined the cluster yet")
	// ErrNotInFenceDomain means that nothing is known of services yet.
	ErrNotInFenceDomain = errors.New("rgmanager is waiting for this node to join the fence domain; " +
		cluster.StatusAdvice)
	// ErrIncompatible means that the other rgmanagers have no protocol version in common with this one.
	ErrIncompatible = errors.New("rgmanager cannot join the other nodes, which run an incompatible release: " +
		cluster.UpdateAdvice)
	// ErrEnded means that the daemon ended before it could answer.
	ErrEnded = errors.New("rgmanager has exited")
)
