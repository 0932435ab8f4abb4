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
func (h *daemonHost) openRestartPoll() {
	h.restarts.ask = h.d.AskAboutRestarts(h.engine, func(id cluster.NodeID) { h.Step(fencing.Starting{Node: id}) })
}

// pollRestarts asks again and again while the core waits for a daemon. A fast restart ends before the first question.
func (h *daemonHost) pollRestarts() {
	if h.restarts.planned || len(h.Core().Restarting()) == 0 {
		return
	}
	h.restarts.planned = true
	h.After(fencing.RestartPoll, func() {
		h.restarts.planned = false
		for _, id := range h.Core().Restarting() {
			h.restarts.ask(id)
		}
		h.pollRestarts()
	})
}
