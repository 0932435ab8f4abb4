//go:build linux

package rgmanagerhost

import (
	"context"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/daemon/history"
)

// This file serves the decisions about services, which say what became of each and why, and a stream of notices of
// change. The core has only the recent decisions; older ones are in the event log. The "loop" is the one goroutine
// that may use the core.

// shownDecisions is how many decisions an answer has at most. Our choice: even with 32 nodes, they fit into its size
// limit.
const shownDecisions = 500

// withSavedDecisions merges live, the decisions of the core, with those in the event log. service is "" for all.
func (h *daemonHost) withSavedDecisions(
	ctx context.Context, service string, live []api.Event,
) ([]api.Decision, error) {
	saved, err := h.eventLog.Events(ctx, api.EventQuery{Kind: api.EventDecided, Service: service})
	return history.Decisions(saved, live), err
}

// history answers with the latest decisions about all services, oldest
// first.
func (h *daemonHost) history(ctx context.Context) ([]api.Decision, error) {
	live, err := askCore(ctx, h, func() []api.Event { return h.decisionEvents(h.Core().History()) })
	if err != nil {
		return nil, err
	}
	all, err := h.withSavedDecisions(ctx, "", live)
	return all[max(0, len(all)-shownDecisions):], err
}

// changes streams an empty object at once, and another whenever the
// status may have changed. A slow reader gets one for many changes.
func (h *daemonHost) changes(ctx context.Context, begin func() func(struct{}) error) {
	write := begin()
	for {
		// Take the channel before the write, so that no change after the write is missed. All readers share it.
		var next chan struct{}
		err := h.d.Loop.Do(ctx, func() {
			if h.nextChange == nil {
				h.nextChange = make(chan struct{})
			}
			next = h.nextChange
		})
		if err == nil {
			err = write(struct{}{})
		}
		if err != nil {
			return
		}
		select {
		case <-next:
		case <-ctx.Done():
			return
		}
	}
}

// announceChange wakes all streams of changes. It runs in the loop after each event of the engine, because nothing
// else changes the replicated state.
func (h *daemonHost) announceChange() {
	if h.nextChange != nil {
		close(h.nextChange)
		h.nextChange = nil
	}
}
