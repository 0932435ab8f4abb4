//go:build linux

// If only the fence daemon of a node has ended, the others wait a while for its restart before they fence the node.
// This file asks such a node whether a new daemon is being started. The core, which is fenced's state machine, says
// whom to ask, and gets each "yes" as the event fencing.Starting. All of this runs in the daemon's event loop.

package fencedhost

import (
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster"
)

// restartPoll asks the nodes whose fence daemon has ended whether the next one is being started.
type restartPoll struct {
	ask func(cluster.NodeID)
	// planned says that a timer runs for the next questions.
	planned bool
}

// openRestartPoll sets restartPoll.ask, and has the answers passed to the core.
func (h *daemonHost) openRestartPoll() {
	h.restarts.ask = h.d.AskAboutRestarts(h.engine, func(id cluster.NodeID) { h.Step(fencing.Starting{Node: id}) })
}

// pollRestarts asks at each interval of fencing.RestartPoll while the core waits for a daemon. It may be called at any
// time, because at most one timer runs. The first question waits too, since a fast restart needs none.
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
