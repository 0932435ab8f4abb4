// Package ksys keeps the KSYS daemon of IBM VM Recovery Manager available
// under PowerHA SystemMirror, as the paper "Achieving KSYS high availability
// through IBM PowerHA" describes it: what the startup monitor, the start and
// stop scripts and the long-running monitor decide, how the cluster is set up
// and removed, and what its health is.
//
// Each of the four scripts is one function that reads from top to bottom, in the
// file that has its name. They see the machine through
// platform.Env and Machine alone, so that the simulator in phasim runs the
// same code on simulated nodes.
//
// Terms: RSCT is IBM's cluster infrastructure. Its nodes form a peer domain and elect one group leader, and KSYS is in
// charge only on that node. SRC is AIX's service manager (lssrc, startsrc, stopsrc). RMC is the part of RSCT that
// starts daemons such as KSYS on demand. PowerHA runs the scripts for one resource group, "the group".
//
// Facts that the paper does not print are assumptions about AIX; they are
// configuration keys, so that a real system can correct them.
package ksys

import (
	"cmp"
	"time"
)

// The names that the paper fixes.
const (
	// DaemonName is the KSYS daemon's subsystem.
	DaemonName = "IBM.VMR"
	// ResourceGroup is the PowerHA resource group that carries KSYS.
	ResourceGroup = "ksysRG"
	// Controller is the application controller.
	Controller = "ksysctrler"
	// StartupMonitor and LongrunMonitor are the application monitors.
	StartupMonitor = "ksysmonstartup"
	LongrunMonitor = "ksysmonlongrun"
	// FileCollection keeps the scripts equal on all nodes.
	FileCollection = "ksysfiles"
	// ScriptDir is where PowerHA finds the scripts.
	ScriptDir = "/opt/IBM/ksys/samples/pha"
	// ConfigXML is where KSYS reads its cluster's name, state and type.
	ConfigXML = "/var/ksys/config/ksysmgr.xml"
)

// These are the files of the state folder, through which the scripts of a node communicate.
const (
	// FlagFile tells the startup monitor that a start was requested, and how it ended.
	FlagFile = "ksysmon.start"
	// LockFile is locked by the script that is starting, stopping or restarting the daemon.
	LockFile = "ksys.lock"
	// CancelFile is locked by a stop script that wants a running start script to give up.
	CancelFile = "stop.request"
	// CounterFile is what the long-running monitor remembers between two calls.
	CounterFile = "longrun.state"
)

// These time limits are our choice. Each budget is below the time that PowerHA allows for the call: the stabilization
// interval of 120 s, or the monitor interval of 60 s.
const (
	QueryLimit   = 10 * time.Second // status queries
	RequestLimit = 15 * time.Second // startsrc and stopsrc
	BootLimit    = 2 * time.Second  // who -b

	// A budget is the time for one whole call of a script.
	StartBudget   = 110 * time.Second
	StopBudget    = 90 * time.Second
	LongrunBudget = 45 * time.Second
)

// Exit statuses. PowerHA only tells zero from the rest; the values are for
// people and tests.
const (
	ExitOK        = 0
	ExitStateDir  = 70  // state folder unusable
	ExitLocked    = 75  // lock not obtained
	ExitMissing   = 127 // a command such as lssrc is not installed
	ExitUsage     = 64
	ExitNoCluster = 69 // PowerHA SystemMirror is not installed

	// The startup monitor fails on purpose with the first two, which makes PowerHA run the start script.
	StartupCreated    = 1 // flag absent, created
	StartupReplaced   = 2 // flag stale or unsafe, replaced
	StartupNotStarted = 5 // strict policy: start script not finished, or it failed

	// These are the failures of the start script.
	StartNotLeader     = 1
	StartNotActive     = 2
	StartAbsent        = 3
	StartLeaderUnknown = 4
	StartLeaderMoved   = 5
	StartCancelled     = 6

	// These are the failures of the stop script.
	StopStuck   = 1 // the daemon did not end
	StopUnknown = 2 // its state could not be found out

	// These are the failures of the long-running monitor.
	LongrunNotLeader = 1
	LongrunNotActive = 2
	LongrunProbe     = 3 // the daemon hangs
	LongrunUnknown   = 4
)

// DaemonState is the daemon's state as lssrc reports it.
type DaemonState string

// These are the states of the daemon. The zero value means that the query has failed.
const (
	DaemonUnknown  DaemonState = ""
	DaemonActive   DaemonState = "active"
	DaemonDown     DaemonState = "inoperative"
	DaemonStopping DaemonState = "stopping"
	DaemonAbsent   DaemonState = "absent"
)

// String returns the word used in messages.
func (s DaemonState) String() string { return cmp.Or(string(s), "unknown") }

// Daemon is the result of one query of the daemon's state.
type Daemon struct {
	State DaemonState
	// PID is 0 when there is no process.
	PID int
	// Missing says that lssrc itself is not there.
	Missing bool
	// Why explains DaemonUnknown.
	Why string
}

// Where is where the group leader is, seen from this node.
type Where int

// These are the places of the leader. The zero value means that the query has not found it out.
const (
	LeaderUnknown Where = iota
	LeaderLocal
	LeaderRemote
)

// Leader is the result of one query for the group leader.
type Leader struct {
	Where Where
	// Name is the leader's name as it was printed.
	Name string
	// Missing says that lssrc itself is not there.
	Missing bool
	// Why explains LeaderUnknown: missing, timeout, configrm-down, no-line,
	// garbled, domain-not-online, failed.
	Why string
}

// String is the leader's name, or unknown with the reason.
func (l Leader) String() string {
	if l.Where == LeaderUnknown {
		if l.Why == "" {
			return "unknown"
		}
		return "unknown:" + l.Why
	}
	return l.Name
}
