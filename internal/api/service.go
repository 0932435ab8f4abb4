package api

// ServiceState is the state of a service, with rgmanager's numbers.
type ServiceState uint8

// String returns the word that clustat shows.
func (s ServiceState) String() string {
	words := [...]string{"stopped", "starting", "started", "stopping", "failed", "uninitialized", "checking",
		"recoverable", "recovering", "disabled", "migrating"}
	if s < ServiceStopped || int(s-ServiceStopped) >= len(words) {
		return "Unknown"
	}
	return words[s-ServiceStopped]
}

// Running reports whether a service in this state counts as running, for
// exclusive services and the like: started or starting.
func (s ServiceState) Running() bool { return s == ServiceStarted || s == ServiceStarting }

// The states of a service.
const (
	ServiceStopped       ServiceState = 110
	ServiceStarting      ServiceState = 111
	ServiceStarted       ServiceState = 112
	ServiceStopping      ServiceState = 113
	ServiceFailed        ServiceState = 114
	ServiceUninitialized ServiceState = 115
	ServiceChecking      ServiceState = 116
	// ServiceRecoverable: it is being stopped because something of it failed.
	ServiceRecoverable ServiceState = 117
	// ServiceRecovering: stopped after a failure, and about to be started again.
	ServiceRecovering ServiceState = 118
	ServiceDisabled   ServiceState = 119
	ServiceMigrating  ServiceState = 120
)

// ServiceFlags of a service.
type ServiceFlags uint32

// Names returns the names of the flags that are set.
func (f ServiceFlags) Names() []string {
	var out []string
	if f&FlagFrozen != 0 {
		out = append(out, "frozen")
	}
	if f&FlagPartial != 0 {
		out = append(out, "partial")
	}
	return out
}

// Letters returns the letters that clustat shows, "ZP" for both.
func (f ServiceFlags) Letters() string {
	s := ""
	if f&FlagFrozen != 0 {
		s += "Z"
	}
	if f&FlagPartial != 0 {
		s += "P"
	}
	return s
}

// The flags, with rgmanager's numbers.
const (
	FlagFrozen  ServiceFlags = 1
	FlagPartial ServiceFlags = 2
)

// Obstacle is what a service waits for.
type Obstacle string

// The obstacles. Wait.On names a node unless the comment says otherwise.
const (
	// WaitForQuorum has no On.
	WaitForQuorum Obstacle = "quorum"
	// WaitForOwner ends when the owner's rgmanager has joined, or the owner is known to be off.
	WaitForOwner Obstacle = "owner"
	// WaitForNode is a node that may run the service without being its owner. "haobox idle" ends that too.
	WaitForNode Obstacle = "node"
	// WaitForLease ends when an heir answers, or after HeirLimit.
	WaitForLease Obstacle = "lease"
	// WaitForUnlock, ForThaw and ForArming have no On.
	WaitForUnlock Obstacle = "lock"
	WaitForThaw   Obstacle = "frozen"
	WaitForArming Obstacle = "disarmed"
	// WaitForDependency has a service in On.
	WaitForDependency Obstacle = "dependency"
	// WaitForDomain has a node of the failover domain in On, if it has any.
	WaitForDomain    Obstacle = "domain"
	WaitForStandby   Obstacle = "standby"
	WaitForExclusive Obstacle = "exclusive"
	// WaitForConfig is a node that lacks the configuration. On is empty while that is still normal.
	WaitForConfig Obstacle = "configuration"
	// WaitForRetry ends after RetryAfter, and has no On.
	WaitForRetry Obstacle = "retry"
	// WaitForAgent is a start, stop or change that is under way.
	WaitForAgent Obstacle = "agent"
	// WaitForResource has in On the service that must first stop a resource. Only the owner knows of it.
	WaitForResource Obstacle = "resource"
	// WaitForCheck is a check that finds nothing out. Only the owner knows of it.
	WaitForCheck Obstacle = "check"
)

// Wait says what keeps a service from running, or from being known to run. It is zero if nothing does.
type Wait struct {
	For Obstacle `json:"for"`
	On  string   `json:"on,omitempty"`
	// Text has the words of "haobox why".
	Text string `json:"text"`
}

// Result is what became of a request, with rgmanager's numbers.
type Result int

// String returns the text that clusvcadm prints.
func (r Result) String() string {
	switch r {
	case ResultYes:
		return "Yes"
	case ResultNo:
		return "No"
	}
	texts := [...]string{"Success", "Failure", "Aborted; service failed", "Service not mastered locally",
		"Service does not exist",
		"Operation would cause a deadlock", "Temporary failure; try again", "Operation violates dependency rule",
		"Invalid operation for resource", "Operation requires quorum", "Service is already running",
		"Failure: Service is frozen",
		"Target node dead / nonexistent", "Fencing operation pending; try again later", "S/Lang Script Error",
		"Service not runnable",
		"Service not runnable: cannot run exclusive", "Failed; service running on original owner", "Permission denied",
		"Warning; see system logs"}
	if r > 0 || int(-r) >= len(texts) {
		return "Unknown"
	}
	return texts[-r]
}

// ExitCode is clusvcadm's exit status for the result.
func (r Result) ExitCode() int {
	if r == ResultAlreadyRunning {
		return 0
	}
	return int(r) & 0xff
}

// The results.
const (
	ResultOK             Result = 0
	ResultYes            Result = 1
	ResultNo             Result = 2
	ResultFail           Result = -1
	ResultAbort          Result = -2
	ResultForward        Result = -3
	ResultNoService      Result = -4
	ResultDeadlock       Result = -5
	ResultAgain          Result = -6
	ResultDepend         Result = -7
	ResultInvalid        Result = -8
	ResultNoQuorum       Result = -9
	ResultAlreadyRunning Result = -10
	ResultFrozen         Result = -11
	ResultNoNode         Result = -12
	ResultFencePending   Result = -13
	ResultScriptError    Result = -14
	ResultNotRunnable    Result = -15
	ResultNotExclusive   Result = -16
	ResultRestored       Result = -17
	ResultPermission     Result = -18
	ResultWarning        Result = -19
)

// Severity says how bad a Finding is, in the words of "haobox doctor".
type Severity string

// The verdicts.
const (
	SeverityProblem Severity = "problem"
	SeverityWarning Severity = "warning"
	SeverityUnknown Severity = "unknown"
)

// Finding is something that a node has found on its machine. Both texts name the node.
type Finding struct {
	Verdict Severity `json:"verdict"`
	Text    string   `json:"text"`
	// Fix says what to do, or is "".
	Fix string `json:"fix,omitempty"`
	// Node is the name of the node. It is not in the message: the node that has asked fills it in.
	Node string `json:"node,omitempty"`
}
