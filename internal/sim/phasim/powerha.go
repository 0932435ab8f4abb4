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

// Settings are the parameters of the application monitors, as phaksyssetup
// configures them.
type Settings struct {
	// Interval is the pause between two calls of the long-running monitor.
	Interval time.Duration
	// Stabilization is how long the application gets to come up, and the pause before it is first monitored.
	Stabilization time.Duration
	// RestartCount is how often the application is restarted on a node before the group moves.
	RestartCount int
	// Background says that PowerHA does not wait for the start script, and ignores its exit status.
	Background bool
	// Repeat is the pause between two calls of the startup monitor within the
	// stabilization interval. An assumption.
	Repeat time.Duration
	// Detect is how long a dead node goes unnoticed. An assumption.
	Detect time.Duration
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

// PowerHA is a state machine for one resource group: Step takes an event, and returns the actions to carry out. It
// follows the table of events and states in PowerHA's public documentation. Where that is silent, it assumes:
//   - The startup monitor is not repeated for a restart that the long-running monitor has ordered.
//   - A group that no node could start stays in ERROR until a node joins or an operator acts.
//   - After a failed stop, the group stays in ERROR even if a node joins.
type PowerHA struct {
	Settings Settings
	// Nodes in the order of the resource group's list.
	Nodes []string
	// Epoch counts the group's placements.
	Epoch int

	state groupState
	node  string // has the group, or is acquiring or releasing it
	// Each script and each timer gets the next of ids. run and timer are the ones that are awaited, or 0. The events
	// of all others are ignored.
	ids, run, timer int
	deadline        time.Time // end of the stabilization interval
	// restarts counts the restarts on this node. It returns to 0 after RestartInterval has passed since stableSince,
	// which is when the group came online or its monitor last failed.
	restarts    int
	stableSince time.Time
	tried       []string // nodes that have released the group since it was last online
	up          []string // nodes that PowerHA takes for up
	stuck       bool     // a stop has failed, so a node that joins does not take the group
	errorOn     string   // node that shows ERROR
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
)

// The events of PowerHA.
type (
	// ClusterOnline starts the cluster services on the nodes Up.
	ClusterOnline struct{ Up []string }
	// Operator is an operator who brings a group in ERROR online again.
	Operator struct{}
	// MoveGroup is an operator who moves the group to the next node. It is ignored unless the state is groupOnline or
	// groupConfirm.
	MoveGroup struct{}
	// NodeJoined and NodeLost come when PowerHA has noticed.
	NodeJoined struct{ Node string }
	NodeLost   struct{ Node string }
	// ScriptDone is the result of RunScript. Code is codeDown if it was killed.
	ScriptDone struct{ ID, Code int }
	// TimerDue is a timer that was set.
	TimerDue struct{ ID int }
)

// The actions of PowerHA.
type (
	// RunScript runs a script on a node. It is killed after Limit, unless that is 0.
	RunScript struct {
		ID     int
		Node   string
		Script string
		Limit  time.Duration
	}
	// SetTimer asks for TimerDue.
	SetTimer struct {
		ID int
		At time.Time
	}
	// SetState is the group's state on a node as clRGinfo shows it.
	SetState struct{ Node, State string }
)

// Group is the group's node ("" if it is nowhere) and whether it is online
// there, or in ERROR.
func (m *PowerHA) Group() (node string, online, failed bool) {
	switch m.state {
	case groupOnline, groupMonitor, groupCleanup, groupRestart:
		return m.node, true, false
	}
	return m.node, false, m.state == groupError
}

// Step handles one event.
func (m *PowerHA) Step(now time.Time, ev any) []any {
	switch ev := ev.(type) {
	case ClusterOnline:
		m.up = slices.Clone(ev.Up)
		m.tried = nil
		return m.next(now)
	case Operator:
		if m.state != groupError {
			return nil
		}
		m.stuck, m.tried = false, nil
		return m.next(now)
	case MoveGroup:
		if m.state != groupOnline && m.state != groupConfirm {
			return nil
		}
		return m.release()
	case NodeJoined:
		if !slices.Contains(m.up, ev.Node) {
			m.up = append(m.up, ev.Node)
		}
		if m.state == groupError && !m.stuck {
			m.tried = nil
			return m.acquire(now, ev.Node)
		}
		return nil
	case NodeLost:
		m.up = slices.DeleteFunc(m.up, func(n string) bool { return n == ev.Node })
		if ev.Node != m.node {
			return nil
		}
		// It can no longer run anything; its group goes to the next node.
		out := []any{SetState{m.node, "OFFLINE"}}
		m.tried, m.stuck = nil, false
		return append(out, m.next(now)...)
	case TimerDue:
		if ev.ID == m.timer {
			m.timer = 0
			return m.due()
		}
	case ScriptDone:
		if ev.ID == m.run {
			m.run = 0
			return m.done(now, ev.Code)
		}
	}
	return nil
}

// script returns the action that runs a script on the group's node, and makes it the awaited one.
func (m *PowerHA) script(name string, limit time.Duration) RunScript {
	m.ids++
	m.run = m.ids
	return RunScript{ID: m.ids, Node: m.node, Script: name, Limit: limit}
}

// wait returns the action that sets a timer, and makes it the awaited one.
func (m *PowerHA) wait(at time.Time) SetTimer {
	m.ids++
	m.timer = m.ids
	return SetTimer{m.ids, at}
}

// next acquires the group on the next node of the list that is up and was
// not tried since the group was online, or leaves it in ERROR.
func (m *PowerHA) next(now time.Time) []any {
	start := slices.Index(m.Nodes, m.node) + 1 // This is 0 if the group has no node.
	for i := range m.Nodes {
		n := m.Nodes[(start+i)%len(m.Nodes)]
		if slices.Contains(m.up, n) && !slices.Contains(m.tried, n) {
			return m.acquire(now, n)
		}
	}
	last := m.node
	m.state, m.node, m.run, m.timer = groupError, "", 0, 0
	if last != "" && slices.Contains(m.up, last) {
		m.errorOn = last
		return []any{SetState{last, "ERROR"}}
	}
	return nil
}

func (m *PowerHA) acquire(now time.Time, node string) []any {
	m.Epoch++
	m.state, m.node, m.restarts, m.timer = groupStartup, node, 0, 0
	m.deadline = now.Add(m.Settings.Stabilization)
	var out []any
	if m.errorOn != "" && m.errorOn != node {
		out = append(out, SetState{m.errorOn, "OFFLINE"})
	}
	m.errorOn = ""
	return append(out, SetState{node, "ACQUIRING"}, m.script("startupmonksys", m.Settings.Stabilization))
}

// release runs the stop script and moves on.
func (m *PowerHA) release() []any {
	m.state, m.timer = groupReleasing, 0
	m.tried = append(m.tried, m.node)
	return []any{SetState{m.node, "RELEASING"}, m.script("stopksys", 0)}
}

func (m *PowerHA) online(now time.Time) []any {
	m.state, m.tried = groupOnline, nil
	m.stableSince = now
	return []any{SetState{m.node, "ONLINE"}, m.wait(now.Add(m.Settings.Stabilization))}
}

// done handles the end of the script that the state machine waits for.
func (m *PowerHA) done(now time.Time, code int) []any {
	switch m.state {
	case groupStartup:
		if code == 0 {
			return m.online(now) // the start script is skipped
		}
		m.state = groupStarting
		m.deadline = now.Add(m.Settings.Stabilization)
		out := []any{m.script("startksys", 0)}
		if m.Settings.Background {
			m.state = groupConfirm
			m.run = 0 // The result of the start script is ignored.
			out = append(out, m.wait(now.Add(m.Settings.Repeat)))
		}
		return out
	case groupStarting:
		if code != 0 {
			return m.release()
		}
		m.state = groupConfirm
		return []any{m.script("startupmonksys", m.Settings.Stabilization)}
	case groupConfirm:
		if code == 0 {
			return m.online(now)
		}
		if at := now.Add(m.Settings.Repeat); at.Before(m.deadline) {
			return []any{m.wait(at)}
		}
		return m.release()
	case groupMonitor:
		m.state = groupOnline
		if code == 0 {
			if now.Sub(m.stableSince) > m.Settings.RestartInterval() {
				m.restarts = 0
			}
			return []any{m.wait(now.Add(m.Settings.Interval))}
		}
		m.stableSince = now
		if m.restarts < m.Settings.RestartCount {
			m.restarts++
			m.state = groupCleanup
			return []any{m.script("stopksys", 0)}
		}
		return m.release()
	case groupCleanup:
		if code != 0 {
			return m.failed()
		}
		m.state = groupRestart
		return []any{m.script("startksys", 0)}
	case groupRestart:
		// Its status does not count: the monitor decides.
		m.state = groupOnline
		return []any{m.wait(now.Add(m.Settings.Stabilization))}
	case groupReleasing:
		if code != 0 {
			return m.failed()
		}
		out := []any{SetState{m.node, "OFFLINE"}}
		return append(out, m.next(now)...)
	}
	return nil
}

// failed handles a stop that has failed. It leaves the group in ERROR for an operator.
func (m *PowerHA) failed() []any {
	m.state, m.stuck, m.timer, m.errorOn = groupError, true, 0, m.node
	return []any{SetState{m.node, "ERROR"}}
}

// due handles the timer.
func (m *PowerHA) due() []any {
	switch m.state {
	case groupConfirm:
		return []any{m.script("startupmonksys", m.Settings.Stabilization)}
	case groupOnline:
		m.state = groupMonitor
		return []any{m.script("longrunmonksys", m.Settings.Interval)}
	}
	return nil
}
