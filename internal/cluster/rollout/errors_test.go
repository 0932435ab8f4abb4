package rollout

import "testing"

// TestErrPendingEdit_Text: release 0.1.0 sends this text without a code, and compares the answers of others with it.
func TestErrPendingEdit_Text(t *testing.T) {
	t.Parallel()
	if want := "has an edit of cluster.conf that is not in force"; ErrPendingEdit.Error() != want {
		t.Errorf("got %q, but release 0.1.0 needs %q", ErrPendingEdit, want)
	}
}
