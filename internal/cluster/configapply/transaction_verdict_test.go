//go:build linux

package configapply

import (
	"errors"
	"strings"
	"testing"
)

func TestActOnVerdict_UnverifiedAfterFailedStep(t *testing.T) {
	t.Parallel()
	failed := &IncompleteError{Version: 2, Reason: errors.New("n2 cannot reload corosync")}
	verdict := Verdict{Unknown: errors.New("rgmanager does not answer")}
	change := &transaction{pending: Pending{Version: 2}}
	_, err := change.actOnVerdict(t.Context(), &activation{}, verdict, failed)
	if !errors.Is(err, verdict.Unknown) || !strings.Contains(err.Error(), failed.Reason.Error()) {
		t.Errorf("got %v, want both faults", err)
	}
}
