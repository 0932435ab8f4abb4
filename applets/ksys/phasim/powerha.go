package phasim

import (
	"slices"
	"time"
)

// This file models how PowerHA, IBM's cluster software for AIX, runs one resource group. The group's application is
// KSYS, the controller of IBM's VM Recovery Manager, and four scripts start, stop and monitor it:
//  1. To acquire the group, a node runs the startup monitor. If that fails, it runs the start script, and repeats the
//     monitor until it succeeds or the stabilization interval ends.
//  2. While the group is online, the long-running monitor runs at intervals. After a failure, the stop and start
//     scripts restart the application, up to RestartCount times.
//  3. If the start fails or the restarts are used up, the stop script releases the group, and the next node tries.
//
// Times of type int64 are virtual milliseconds.

// Settings are the parameters of the application monitors, as phaksyssetup
// configures them.
type Settings struct {
	// Interval is the pause between two calls of the long-running monitor.
	Interval time.Duration `json:"interval"`
	// Stabilization is how long the application gets to come up, and the pause before it is first monitored.
	Stabilization time.Duration `json:"stabilization"`
	// RestartCount is how often the application is restarted on a node before the group moves.
	RestartCount int `json:"restart_count"`
	// Background says that PowerHA does not wait for the start script, and ignores its exit status.
	Background bool `json:"background"`
	// Repeat is the pause between two calls of the startup monitor within the
	// stabilization interval. An assumption.
	Repeat time.Duration `json:"repeat"`
	// Detect is how long a dead node goes unnoticed. An assumption.
	Detect time.Duration `json:"detect"`
}

// DefaultSettings returns the settings that give the restart interval of 198 s in IBM's paper on KSYS with PowerHA.
func DefaultSettings() Settings {
	return Settings{
		Interval: 60 * time.Second, Stabilization: 120 * time.Second, RestartCount: 1, Repeat: 10 * time.Second,
		Detect: 12 * time.Second,
	}
}

// RestartInterval is the time of stability that resets the restart counter. The formula, with its factor of 1.1, is
// the default of PowerHA's command clmgr.
func (s Settings) RestartInterval() time.Duration {
	return time.Duration(s.RestartCount) * (s.Stabilization + s.Interval) * 11 / 10
}

// PowerHA is a state machine for one resource group: Step takes an event, and returns what to do. It follows the table
// of events and states in PowerHA's public documentation. Where that is silent, it assumes the worse:
//   - The startup monitor is not repeated for a restart that the long-running monitor has ordered.
//   - A group that is being moved is not offered again to the node that has released it.
//   - A group that no node could start stays in ERROR until a node joins or an operator acts.
//   - After a failed stop, the group stays in ERROR even if a node joins.
//
// Its fields are exported because it is saved with the World.
type PowerHA struct {
	Settings Settings `json:"settings"`
	// Nodes in the order of the resource group's list, and those that PowerHA takes for members.
	Nodes   []string `json:"nodes"`
	Members []string `json:"members"`
	// Epoch counts the group's placements.
	Epoch int `json:"epoch"`

	State groupState `json:"state"`
	// Node has the group, or is acquiring or releasing it, or shows its ERROR.
	Node string `json:"node"`
	// Each script and each timer gets the next of IDs. Awaited and Timer are the ones whose events count, if any.
	IDs      int       `json:"ids"`
	Timer    int       `json:"timer"`
	Awaited  RunScript `json:"awaited"`
	Deadline int64     `json:"deadline"` // the end of the stabilization interval
	// Restarts counts the restarts on this node. It returns to 0 after RestartInterval has passed since StableSince,
	// which is when the group came online or its monitor last failed.
	Restarts    int   `json:"restarts"`
	StableSince int64 `json:"stable_since"`
	// Tried are the nodes that have released the group since it was last online.
	Tried []string `json:"tried"`
	// After its release, the group goes to Target, or to the next node if that is "". With Halt, it goes offline.
	Target string `json:"target"`
	Halt   bool   `json:"halt"`
	// Parked says that a node that joins does not take the group: an operator has taken it offline, or a stop failed.
	Parked bool `json:"parked"`
}

type groupState int

const (
	groupOffline   groupState = iota
	groupStartup              // The startup monitor runs before the start script.
	groupStarting             // The start script runs.
	groupConfirm              // The startup monitor is repeated after the start script.
	groupOnline               // The long-running monitor waits for its next call.
	groupMonitor              // The long-running monitor runs.
	groupCleanup              // The stop script runs for a restart.
	groupRestart              // The start script runs for a restart.
	groupReleasing            // The stop script runs before the group moves.
	groupError
	groupUnmanaged
)

// String returns the state as clRGinfo shows it on the group's node.
func (s groupState) String() string {
	return [...]string{"OFFLINE", "ACQUIRING", "ACQUIRING", "ACQUIRING", "ONLINE", "ONLINE", "ONLINE", "ONLINE",
		"RELEASING", "ERROR", "UNMANAGED"}[s]
}

// EventKind is what has happened.
type EventKind string

// These are the kinds of events. The first six are about Event.Node.
const (
	NodeJoined         EventKind = "joined"
	NodeLost           EventKind = "lost"          // PowerHA has noticed a crash.
	NodeStoppedMove    EventKind = "stop-move"     // Its cluster services were stopped with MANAGE=move.
	NodeStoppedOffline EventKind = "stop-offline"  // The same with MANAGE=offline.
	NodeUnmanaged      EventKind = "stop-unmanage" // The same with MANAGE=unmanage.
	// NodeShutDown is AIX's shutdown: no script runs, and no other node takes over (IBM's APAR IJ07893).
	NodeShutDown EventKind = "shutdown"
	// GroupOnline and GroupMove go to Event.Node, or to the next node if that is "".
	GroupOnline  EventKind = "online"
	GroupMove    EventKind = "move"
	GroupOffline EventKind = "offline"
	// ScriptDone is the result of the RunScript with Event.ID. Event.Code is codeDown if it was killed.
	ScriptDone EventKind = "done"
	TimerDue   EventKind = "timer"
)

// Event is something that PowerHA learns at a time.
type Event struct {
	At   int64     `json:"at"`
	Kind EventKind `json:"kind"`
	Node string    `json:"node"`
	ID   int       `json:"id"`
	Code int       `json:"code"`
}

// RunScript runs a script on a node. It is killed after Limit, unless that is 0.
type RunScript struct {
	ID     int           `json:"id"`
	Node   string        `json:"node"`
	Script string        `json:"script"`
	Limit  time.Duration `json:"limit"`
}

// Actions are what to do after an event. A part whose ID is 0 is absent.
type Actions struct {
	Run   RunScript
	Timer Event
}

// Group is the group's node ("" if it is nowhere) and whether it is online
// there, or in ERROR.
func (m *PowerHA) Group() (node string, online, failed bool) {
	return m.Node, m.State.String() == "ONLINE", m.State == groupError
}

// settled reports whether the group is not on its way to or from a node.
func (m *PowerHA) settled() bool { return m.State.String() != "ACQUIRING" && m.State != groupReleasing }

// runs reports whether PowerHA is running scripts for the group.
func (m *PowerHA) runs() bool {
	return m.State != groupOffline && m.State != groupError && m.State != groupUnmanaged
}

// Step handles one event.
func (m *PowerHA) Step(now int64, ev Event) Actions {
	switch ev.Kind {
	case NodeJoined:
		return m.joined(now, ev.Node)
	case GroupOnline:
		if m.runs() || m.State == groupUnmanaged {
			return Actions{}
		}
		m.Parked, m.Tried, m.Node, m.Target = false, nil, "", ev.Node
		return m.next(now)
	case GroupMove:
		if m.runs() {
			m.Target = ev.Node
			return m.release()
		}
	case GroupOffline:
		m.Parked = true
		return m.halt()
	case TimerDue:
		if ev.ID == m.Timer {
			m.Timer = 0
			return m.due()
		}
	case ScriptDone:
		if ev.ID == m.Awaited.ID {
			m.Awaited = RunScript{}
			return m.done(now, ev.Code)
		}
	default:
		return m.left(now, ev)
	}
	return Actions{}
}

func (m *PowerHA) admit(node string) {
	if !slices.Contains(m.Members, node) {
		m.Members = append(m.Members, node)
	}
}

// joined handles a node whose cluster services have started. The first such node takes a group that runs nowhere.
func (m *PowerHA) joined(now int64, node string) Actions {
	m.admit(node)
	if m.State == groupReleasing && !m.Parked {
		m.Halt, m.Tried = false, nil // PowerHA runs one event after the other, so the join follows the release.
	}
	belongsElsewhere := m.State == groupUnmanaged && node != m.Node
	if m.runs() || m.Parked || belongsElsewhere {
		return Actions{}
	}
	m.Tried = nil
	return m.acquire(now, node)
}

// left handles a node that is no longer a member.
func (m *PowerHA) left(now int64, ev Event) Actions {
	m.Members = slices.DeleteFunc(m.Members, func(n string) bool { return n == ev.Node })
	if ev.Node != m.Node {
		return Actions{}
	}
	switch {
	case ev.Kind == NodeStoppedMove && m.runs():
		return m.release()
	case ev.Kind == NodeStoppedOffline:
		return m.halt()
	case ev.Kind == NodeUnmanaged && m.runs():
		m.rest(groupUnmanaged, m.Node)
	case ev.Kind == NodeLost && m.State != groupUnmanaged && !m.Halt:
		m.Tried, m.Parked = nil, false
		return m.next(now)
	default:
		m.rest(groupOffline, "")
	}
	return Actions{}
}

// rest enters a state in which no script runs.
func (m *PowerHA) rest(state groupState, node string) {
	m.State, m.Node, m.Awaited, m.Timer, m.Target, m.Halt = state, node, RunScript{}, 0, "", false
}

// halt takes the group offline.
func (m *PowerHA) halt() Actions {
	if !m.runs() {
		m.rest(groupOffline, "")
		return Actions{}
	}
	m.Halt = true
	return m.release()
}

// script returns the action that runs a script on the group's node, and makes it the awaited one.
func (m *PowerHA) script(name string, limit time.Duration) Actions {
	m.IDs++
	m.Awaited = RunScript{ID: m.IDs, Node: m.Node, Script: name, Limit: limit}
	return Actions{Run: m.Awaited}
}

// wait returns the action that sets a timer, and makes it the awaited one.
func (m *PowerHA) wait(now int64, d time.Duration) Actions {
	m.IDs++
	m.Timer = m.IDs
	return Actions{Timer: Event{At: now + d.Milliseconds(), Kind: TimerDue, ID: m.IDs}}
}

// next acquires the group on Target, or on the next member of the list that was not tried since the group was online.
// Without one, it leaves the group in ERROR.
func (m *PowerHA) next(now int64) Actions {
	start := slices.Index(m.Nodes, m.Node) + 1 // This is 0 if the group has no node.
	for _, n := range slices.Concat([]string{m.Target}, m.Nodes[start:], m.Nodes[:start]) {
		if slices.Contains(m.Members, n) && !slices.Contains(m.Tried, n) {
			return m.acquire(now, n)
		}
	}
	if slices.Contains(m.Members, m.Node) {
		m.rest(groupError, m.Node)
	} else {
		m.rest(groupOffline, "")
	}
	return Actions{}
}

func (m *PowerHA) acquire(now int64, node string) Actions {
	m.rest(groupStartup, node)
	m.Epoch++
	m.Restarts, m.Deadline = 0, now+m.Settings.Stabilization.Milliseconds()
	return m.script("startupmonksys", m.Settings.Stabilization)
}

// release runs the stop script, unless it is running, and moves on.
func (m *PowerHA) release() Actions {
	stopping := m.State == groupReleasing || m.State == groupCleanup
	m.State, m.Timer = groupReleasing, 0
	m.Tried = append(m.Tried, m.Node)
	if stopping {
		return Actions{}
	}
	return m.script("stopksys", 0)
}

func (m *PowerHA) online(now int64) Actions {
	m.State, m.Tried, m.StableSince = groupOnline, nil, now
	return m.wait(now, m.Settings.Stabilization)
}

// done handles the end of the script that the state machine waits for.
func (m *PowerHA) done(now int64, code int) Actions {
	switch m.State {
	case groupStartup:
		if code == 0 {
			return m.online(now) // the start script is skipped
		}
		m.State, m.Deadline = groupStarting, now+m.Settings.Stabilization.Milliseconds()
		a := m.script("startksys", 0)
		if m.Settings.Background {
			m.State, m.Awaited = groupConfirm, RunScript{} // The result of the start script is ignored.
			a.Timer = m.wait(now, m.Settings.Repeat).Timer
		}
		return a
	case groupStarting:
		if code != 0 {
			return m.release()
		}
		m.State = groupConfirm
		return m.script("startupmonksys", m.Settings.Stabilization)
	case groupConfirm:
		if code == 0 {
			return m.online(now)
		}
		if now+m.Settings.Repeat.Milliseconds() < m.Deadline {
			return m.wait(now, m.Settings.Repeat)
		}
		return m.release()
	case groupMonitor:
		return m.checked(now, code)
	case groupRestart:
		// Its status does not count: the monitor decides.
		m.State = groupOnline
		return m.wait(now, m.Settings.Stabilization)
	}
	return m.stopped(now, code)
}

// checked handles the end of the long-running monitor.
func (m *PowerHA) checked(now int64, code int) Actions {
	m.State = groupOnline
	if code == 0 {
		if now-m.StableSince > m.Settings.RestartInterval().Milliseconds() {
			m.Restarts = 0
		}
		return m.wait(now, m.Settings.Interval)
	}
	m.StableSince = now
	if m.Restarts >= m.Settings.RestartCount {
		return m.release()
	}
	m.Restarts++
	m.State = groupCleanup
	return m.script("stopksys", 0)
}

// stopped handles the end of the stop script. A failure leaves the group in ERROR for an operator.
func (m *PowerHA) stopped(now int64, code int) Actions {
	switch {
	case code != 0:
		m.rest(groupError, m.Node)
		m.Parked = true
	case m.State == groupCleanup:
		m.State = groupRestart
		return m.script("startksys", 0)
	case m.Halt:
		m.rest(groupOffline, "")
	default:
		return m.next(now)
	}
	return Actions{}
}

// due handles the timer.
func (m *PowerHA) due() Actions {
	if m.State == groupConfirm {
		return m.script("startupmonksys", m.Settings.Stabilization)
	}
	m.State = groupMonitor
	return m.script("longrunmonksys", m.Settings.Interval)
}
