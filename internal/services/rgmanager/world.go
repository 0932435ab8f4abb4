// Package rgmanager is the daemon rgmanager, written once for two worlds: the
// machine (package machine) and virtual time (internal/sim, the scenarios of
// internal/services/executor).
//
//	d := rgmanager.New(world, executor.Options{})
//	if err := d.Start(kept); err != nil { … }
//
// The core of internal/services/executor decides. The daemon around it owns the order of events
// and actions, which agents run at a time, what is heard of fenced and when
// services may be managed, and the requests of people. All else is the World.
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
	Now() time.Time
	// After has do called in d.
	After(d time.Duration, do func())
	// Engine is the cluster engine of this node.
	Engine() cluster.Engine
	// Conf is the newest configuration. Services loads its services, again each
	// time, and says which are left out for a fault.
	Conf() *config.Config
	Services(c *config.Config) (*resource.Set, []config.LeftOut)
	// Agent makes a resource agent ready to run: the tree of services is as it is
	// to find it.
	Agent(a executor.RunAgent) Agent
	// Do carries out what only the world can: Log, Changed, Save, Remember, Survey and HardDown.
	Do(a executor.Action)
	// Stepped says that the daemon's Core may say something new.
	Stepped()
	// End ends the process with a status.
	End(code int)
}

// Agent begins to run an agent. ended is called when it has ended, also after it
// was killed, but not before Agent returns.
type Agent func(ended func(executor.AgentEnded)) (kill func())

// Errors of requests.
var (
	// ErrStarting means that the daemon has not joined the cluster.
	ErrStarting = errors.New("rgmanager has not joined the cluster yet")
	// ErrNotInFenceDomain: nothing is known of services before the node is in the fence domain.
	ErrNotInFenceDomain = errors.New("rgmanager is waiting for this node to join the fence domain: see fence_tool ls")
	// ErrEnded means that the daemon ended before it could answer.
	ErrEnded = errors.New("rgmanager has ended")
)
