package platformtest

import (
	"fmt"
	"testing"
	"time"
)

// Patience bounds each wait for something that must come. Our choice: it is long
// enough for a busy or emulated machine, and only a failing test ever uses it up.
const Patience = time.Minute

// pollInterval is the time between two looks of Eventually.
const pollInterval = 20 * time.Millisecond

// Eventually calls look until it returns nil. After Patience it ends the test as
// TimedOut does, with what was awaited and the last error.
func Eventually(t testing.TB, what string, look func() error) {
	t.Helper()
	// The last look begins after the deadline, so that a pause of this process cannot use up the time.
	for deadline := time.Now().Add(Patience); ; time.Sleep(pollInterval) {
		last := time.Now().After(deadline)
		err := look()
		if err == nil {
			return
		}
		if last {
			TimedOut(t, "%s: %v", what, err)
		}
	}
}

// TimedOut ends a test because something did not come in time. If that is the test's
// only fault, tools/testgate runs it once more in the system tests. "make test" never does.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	if !t.Failed() {
		t.Attr("failure", "timeout")
	}
	t.Fatalf("timed out: %s", fmt.Sprintf(format, args...))
}
