//go:build linux

package qdiskdhost

import (
	"errors"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/cluster/stayout"
)

// TestMarker_RetriesAfterFailure: a node that could neither catch up nor stay out checks the same mark again.
func TestMarker_RetriesAfterFailure(t *testing.T) {
	mark, now := []byte("mark"), time.Unix(1000, 0)
	later := now.Add(catchUpPause)
	m := &marker{last: mark}

	m.scheduleRetry(&stayout.Reason{Text: "outdated"}, now)
	if m.needsCheck(mark, later) {
		t.Error("a node that stays out checks the mark again")
	}

	m.scheduleRetry(errors.New("corosync does not answer"), now)
	if m.needsCheck(mark, now) {
		t.Error("the mark is checked again without a pause")
	}
	if !m.needsCheck(mark, later) {
		t.Error("the mark is not checked again after a failure")
	}
}
