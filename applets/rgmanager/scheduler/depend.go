package scheduler

// Dependency is the state of a required service, which a dependent service names in its attribute "depend".
type Dependency uint8

const (
	// DependencyMet says that the required service is started, or that there is none.
	DependencyMet Dependency = iota
	// DependencyUnknown says that it may be running on a node that is missing and is not known to be off.
	DependencyUnknown
	// DependencyDown says that it is not started.
	DependencyDown
)

// AllowsStart reports whether the dependent service may start.
func (d Dependency) AllowsStart() bool { return d == DependencyMet }

// ForcesStop reports whether the dependent service must stop. soft is depend_mode="soft", which only orders the
// starts. DependencyUnknown forces no stop, because the required service may still be running.
func (d Dependency) ForcesStop(soft bool) bool { return d == DependencyDown && !soft }
