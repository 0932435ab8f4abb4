//go:build linux

package rgmanager

import (
	"net/http"

	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/rgmctl"
)

// shownDecisions keeps the history of a cluster of 32 nodes within the size of an
// answer. Our choice.
const shownDecisions = 500

// history answers GET /v1/history: the latest decisions about all services, oldest
// first.
func (m *machine) history(r *http.Request) (any, error) {
	out := []rgmctl.Decision{}
	err := m.managing(r.Context(), func() error {
		all := m.Core().History()
		out = append(out, decisions(all[max(0, len(all)-shownDecisions):], m.Core().Status().Nodes)...)
		return nil
	})
	return &out, err
}

// changes answers GET /v1/changes: an empty object at once, and another whenever the
// status may have changed. A slow reader gets one for many changes.
func (m *machine) changes(w http.ResponseWriter, r *http.Request) {
	write := ctl.Stream(w)
	for {
		var next chan struct{}
		if m.d.Loop.Do(r.Context(), func() {
			if m.nextChange == nil {
				m.nextChange = make(chan struct{})
			}
			next = m.nextChange
		}) != nil || write(struct{}{}) != nil {
			return
		}
		select {
		case <-next:
		case <-r.Context().Done():
			return
		}
	}
}

// announceChange runs in the loop after each event of the engine: nothing else
// changes the replicated state.
func (m *machine) announceChange() {
	if m.nextChange != nil {
		close(m.nextChange)
		m.nextChange = nil
	}
}
