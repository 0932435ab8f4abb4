package platformtest

import (
	"fmt"
	"testing"
	"time"
)

// Patience bounds each wait for something that must come. Our choice: it is long
// enough for a busy or emulated machine, and only a failing test ever uses it up.
const Patience = time.Minute

// minPause and maxPause bound the time between two looks at what a test waits for.
const minPause, maxPause = 20 * time.Millisecond, 250 * time.Millisecond

// Within calls done until it returns true, and reports whether that happened within the limit.
func Within(limit time.Duration, done func() bool) bool {
	began := time.Now()
	for {
		look := time.Now()
		if done() {
			return true
		}
		// The last look begins after the limit, so that a pause of this process cannot use up the time.
		if look.Sub(began) > limit {
			return false
		}
		time.Sleep(pause(time.Since(began), time.Since(look)))
	}
}

// pause returns the time until the next look. A look that starts a command would otherwise take a third of a
// processor from what the test waits for. So costly looks become rare, but a wait gets at most a fifth longer.
func pause(waited, lastLook time.Duration) time.Duration {
	return max(minPause, min(waited/5, 20*lastLook, maxPause))
}

// Eventually calls look until it returns nil. After Patience it ends the test as
// TimedOut does, with what was awaited and the last error.
func Eventually(t testing.TB, what string, look func() error) {
	t.Helper()
	var err error
	if !Within(Patience, func() bool { err = look(); return err == nil }) {
		TimedOut(t, "%s: %v", what, err)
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
