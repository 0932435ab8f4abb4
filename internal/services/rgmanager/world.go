// Package rgmanager is the daemon rgmanager, written once for two worlds: a real host (package
// rgmanagerhost) and virtual time (package sim, and the scenarios of package executor).
//
//	d := rgmanager.New(world, executor.Options{})
//	if err := d.Start(saved); err != nil { … }
//
// The core of package executor decides. The daemon around it owns the order of events and actions,
// the queue of agents, what fenced has said, when services may be managed, and the requests of
// people. All else is the World.
package rgmanager

import (
	"errors"
	"time"

	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/executor"
)

// World is what surrounds a daemon. None of its methods waits. What it calls back
// comes one at a time, also beside the other methods of the daemon, and no longer
// once the daemon's process has ended.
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
	// Do carries out what only the world can: Log, Changed, Save, SaveSettings, Query and HardDown. It steps
	// the daemon with SettingsSaved when it has saved settings. It also gets a Leave with Idle, and notes that for
	// fenced until the next process starts.
	Do(a executor.Action)
	// Stepped says that the daemon's Core may say something new.
	Stepped()
	// End ends the process with a status.
	End(code int)
}

// Agent starts an agent. ended is called when it has ended, also after it
// was killed, but not before Agent returns.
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
