package scheduler

// Dependency is the state of the service that another one names in its attribute "depend".
type Dependency uint8

const (
	// DependencyMet says that the service is started, or that none is needed.
	DependencyMet Dependency = iota
	// DependencyUnknown says that it may be running on a node that is missing and is not known to be off.
	DependencyUnknown
	// DependencyDown says that it is not started.
	DependencyDown
)

// AllowsStart reports whether the dependent service may start.
func (d Dependency) AllowsStart() bool { return d == DependencyMet }

// ForcesStop reports whether the dependent service must stop. soft is depend_mode="soft",
// which only orders the starts. Unknown is not stopped, so it stops nothing.
func (d Dependency) ForcesStop(soft bool) bool { return d == DependencyDown && !soft }
