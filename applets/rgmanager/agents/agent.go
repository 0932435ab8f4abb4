package agents

import (
	"context"
	"errors"
	"fmt"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// Exit statuses of agents, OCF resource agent API 1.0, "Exit status codes".
// rgmanager takes all but OK as a failure. haobox adds the status Unknown (unknown.go), for an action that could not
// find out anything about its resource.
const (
	OK            = 0
	Generic       = 1
	BadArguments  = 2
	Unimplemented = 3
	Permission    = 4
	NotInstalled  = 5
	NotConfigured = 6
	NotRunning    = 7
)

// Action performs one action of an agent, such as start. nil is success; an *Error
// carries its exit status, any other error is Generic.
type Action func(ctx context.Context, c *Call) error

// Agent is a resource agent. It keeps no state of a resource: each action reads the state from the machine. It is safe
// for concurrent use.
type Agent struct {
	// Type is the resource type, "ip". The metadata is that of the program
	// Type.sh in package conf.
	Type string
	// Start succeeds if the resource is already running, and Stop succeeds if it is not running.
	Start, Stop Action
	// Status checks the resource as deeply as Call.Depth asks. It returns an *Error with NotRunning if the resource is
	// cleanly stopped.
	Status Action
	// Validate checks the parameters and what must be installed, and changes
	// nothing. It runs before Start, too. It may be nil.
	Validate Action
	// Recover repairs a resource in place; nil means Stop, then Start. rgmanager calls it after each failed check if
	// the metadata has the action, and otherwise only after one that has returned Repairable.
	Recover Action
	// Reload applies changed parameters without a restart. nil means that there is nothing to do.
	Reload Action
	// PrepareStart is the action resource.PrepareStart, or nil.
	PrepareStart Action
	// More has additional actions, such as "migrate", "verify-all" and callbacks.
	More []NamedAction
	// StoppedCode replaces NotRunning as the result of a status check, unless it is 0 or the caller speaks the OCF
	// dialect. The original agents of rgmanager differ in that status.
	StoppedCode int
	// StopMayHang says that the stop waits for somebody else's program or for a disk, and that nothing in cluster.conf
	// or in a unit limits that. The stop_timeout of the service applies to it.
	StopMayHang bool
	// InProcess reports whether an action ends soon even if a disk or server hangs. A daemon may then call it directly
	// instead of running the program. nil means never.
	InProcess func(c *Call) bool
	// Parallel reports whether the resource may start and stop at the same time as
	// its siblings; see resource.CheckParallel. nil means never.
	Parallel func(c *Call) bool
}

// DoNothing is an Action that succeeds at once.
func DoNothing(context.Context, *Call) error { return nil }

// Always is the value of InProcess or Parallel for an agent that has no conditions.
func Always(*Call) bool { return true }

// NamedAction pairs an action with its name.
type NamedAction struct {
	Name string
	Do   Action
	// MaxArgs is how many words may follow the action on the command line.
	MaxArgs int
}

// Program is the agent's name for rgmanager: "ip.sh".
func (a *Agent) Program() string { return a.Type + ".sh" }

// Rule is the agent's metadata. It is not to be changed.
func (a *Agent) Rule() (*resource.Rule, error) {
	if rule, ok := resource.BuiltinRule(a.Program()); ok {
		return rule, nil
	}
	return nil, fmt.Errorf("agent %s has no metadata in this binary", a.Type)
}

// Error is a failure with an exit status.
type Error struct {
	Code int
	Err  error
	// Fault says what may end the failure without a restart.
	Fault resource.FaultClass
}

// Fail returns an *Error. The text is one line for the log.
func Fail(code int, format string, args ...any) error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...)}
}

// Transient is Fail for a fault outside the resource that may pass by itself, such as a lost link. The agent does not
// wait for that. Our rgmanager does, if the action runs in its process.
func Transient(code int, format string, args ...any) error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...), Fault: resource.Transient}
}

// Repairable is Fail for a check that has found what Agent.Recover puts right without harm to other resources.
func Repairable(code int, format string, args ...any) error {
	return &Error{Code: code, Err: fmt.Errorf(format, args...), Fault: resource.Repairable}
}

// faultOf returns Error.Fault.
func faultOf(err error) resource.FaultClass {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Fault
	}
	return resource.Lasting
}

// Quiet returns an *Error that has been logged already.
func Quiet(code int) error { return &Error{Code: code} }

func (e *Error) Error() string {
	if e.Err == nil {
		return fmt.Sprintf("exit status %d", e.Code)
	}
	return e.Err.Error()
}

func (e *Error) Unwrap() error { return e.Err }

// Code returns the exit status for an action's result.
func Code(err error) int {
	var e *Error
	switch {
	case err == nil:
		return OK
	case platform.Unknown(err):
		return Unknown
	case errors.As(err, &e) && e.Code != 0:
		return e.Code
	}
	return Generic
}

// Knows reports whether the agent has an action of this name.
func (a *Agent) Knows(action string) bool { return a.action(action) != nil }

// action returns the function for the name of an action, or nil. The names of rgmanager and of Pacemaker are both
// accepted, whichever manager calls.
func (a *Agent) action(word string) Action {
	switch word {
	case "start":
		return a.start
	case "stop":
		return a.Stop
	case "status", "monitor":
		return a.Status
	case "validate-all":
		return a.validateAll
	case resource.CheckParallel:
		return a.checkParallel
	case resource.PrepareStart:
		return a.PrepareStart
	case "restart":
		return a.restart
	case "recover":
		if a.Recover != nil {
			return a.Recover
		}
		return a.restart
	case "reload", "reconfig", "reload-agent":
		if a.Reload != nil {
			return a.Reload
		}
		return DoNothing
	}
	for _, n := range a.More {
		if n.Name == word {
			return n.Do
		}
	}
	return nil
}

func (a *Agent) validate(ctx context.Context, c *Call) error {
	if a.Validate == nil {
		return nil
	}
	return a.Validate(ctx, c)
}

// validateAll is validate for a manager that asks before it moves a service here. The service's file systems are not
// mounted on this node yet, so an error about a file on one of them is reported as unknown and not as a failure.
func (a *Agent) validateAll(ctx context.Context, c *Call) error {
	err := a.validate(ctx, c)
	if err == nil || platform.Unknown(err) {
		return err
	}
	if point := c.unmountedPoint(); point != "" {
		return platform.NoAnswer(fmt.Errorf("%w; %s is not mounted here, so this cannot be checked", err, point))
	}
	return err
}

func (a *Agent) start(ctx context.Context, c *Call) error {
	if err := a.validate(ctx, c); err != nil {
		return err
	}
	return a.Start(ctx, c)
}

// restart validates the resource before it stops it. If the start is bound to fail, it is better to leave the resource
// running.
func (a *Agent) restart(ctx context.Context, c *Call) error {
	if err := a.validate(ctx, c); err != nil {
		return err
	}
	if err := a.Stop(ctx, c); err != nil {
		return err
	}
	return a.start(ctx, c)
}

// Do runs an action, logs its failure, and returns the exit status that the caller expects: c.Dialect tells rgmanager
// from an OCF manager such as Pacemaker. An unknown action returns Unimplemented.
func (a *Agent) Do(ctx context.Context, c *Call) int {
	do := a.action(c.Action)
	if do == nil {
		c.Errorf("unknown action %q", c.Action)
		return Unimplemented
	}
	// A stop is tried even if a required parameter is missing.
	if err := c.checkRequired(); err != nil && c.Action != "stop" {
		c.Errorf("%v", err)
		return Code(err)
	}
	err := c.runWithRetries(ctx, do)
	if err != nil {
		c.Report.Fault = faultOf(err)
		c.logFailure(err)
	}
	code := Code(err)
	if code == Unknown && !c.isFromOurManager() {
		return Generic // Other managers have no status for an unknown result.
	}
	foundStopped := code == NotRunning && c.IsStatusCheck()
	usesOwnCode := a.StoppedCode != 0 && c.Dialect != OCF
	if foundStopped && usesOwnCode {
		return a.StoppedCode
	}
	return code
}

// checkParallel is the action resource.CheckParallel.
func (a *Agent) checkParallel(_ context.Context, c *Call) error {
	if a.Parallel == nil || !a.Parallel(c) {
		return Quiet(Unimplemented)
	}
	return nil
}
