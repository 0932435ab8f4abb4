package platformtest

import (
	"fmt"
	"testing"
	"time"
)

// Patience bounds each wait for something that must come. Our choice: it is long
// enough for a busy or emulated machine, and only a failing test ever uses it up.
const Patience = time.Minute

// minPause and maxPause bound the time between two looks. A look is one check of the condition that a test waits for.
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

// pause returns the time until the next look. It is twenty times as long as the last look took, so that looks which
// start a command leave the processor to what the test waits for. But it is at most a fifth of the time waited so far,
// so that it does not make the test much slower.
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

// TimedOut ends a test because something did not come in time.
func TimedOut(t testing.TB, format string, args ...any) {
	t.Helper()
	t.Fatalf("timed out: %s", fmt.Sprintf(format, args...))
}
