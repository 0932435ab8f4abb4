package agents

import (
	"testing"
	"time"
)

// TestBudget_Timeouts: an import turns Pacemaker's timeout into an enforced one, which must give no less time.
func TestBudget_Timeouts(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for _, tc := range []struct {
		name string
		call *Call
		want time.Duration
	}{
		{"Pacemaker's timeout", &Call{Dialect: OCF, Timeout: 600 * s}, 598 * s},
		{"the same after an import", &Call{Enforced: 600 * s}, 598 * s},
		{"a short enforced timeout", &Call{Enforced: 20 * s}, 60 * s},
		{"a hint", &Call{Timeout: 600 * s}, 600 * s},
		{"none", &Call{}, 60 * s},
	} {
		if got := tc.call.Budget(60 * s); got != tc.want {
			t.Errorf("%s: got %v, want %v", tc.name, got, tc.want)
		}
	}
}
