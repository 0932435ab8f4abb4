//go:build linux

package fencedhost

import (
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/fencing"
)

// restartPoll asks the nodes whose fence daemon has ended whether the next one is being started.
type restartPoll struct {
	ask func(cluster.NodeID)
	// planned says that a timer runs for the next questions.
	planned bool
}

// openRestartPoll passes the answers to the core.
func (m *machine) openRestartPoll() {
	m.restarts.ask = m.d.AskAboutRestarts(m.engine, func(id cluster.NodeID) { m.Step(fencing.Starting{Node: id}) })
}

// pollRestarts asks again and again while the core waits for a daemon. A fast restart ends before the first question.
func (m *machine) pollRestarts() {
	if m.restarts.planned || len(m.Core().Restarting()) == 0 {
		return
	}
	m.restarts.planned = true
	m.After(fencing.RestartPoll, func() {
		m.restarts.planned = false
		for _, id := range m.Core().Restarting() {
			m.restarts.ask(id)
		}
		m.pollRestarts()
	})
}
