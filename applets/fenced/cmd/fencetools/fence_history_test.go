//go:build linux

package fencetools

import (
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// An external fencing has no master.
func TestHistoryEntry_By(t *testing.T) {
	t.Parallel()
	for master, want := range map[cluster.NodeID]string{0: "-", 2: "node 2"} {
		if got := newHistoryEntry(api.FenceOp{Master: master}, nil).By; got != want {
			t.Errorf("master %d: got %q, want %q", master, got, want)
		}
	}
}
