package state

import (
	"testing"
)

func TestVersion_RetryDelay(t *testing.T) {
	next := func(w *world) { w.st.Version = TestVersion }
	attempt := func(w *world) { w.st.Failures.countFailedAttempt(w.web) }
	rescored := func(rounds uint8) step { return func(w *world) { w.web.Rescored, w.web.Rounds = true, rounds } }
	checkAnswers(t, func(w *world) any { return w.st.Failures.retryDelay(w.web) }, []rule{
		{"as a rule", attempt, "60"},
		{"a score has risen", rescored(backoffRounds - 1), "1"},
		{"again and again", rescored(backoffRounds), "40"},
		{"a sensor", isSensor, "2"},
		{"the next release", story(next, attempt), "30"},
		{"its second attempt", story(next, attempt, attempt), "60"},
		{"attempts before the update do not count", story(attempt, next, attempt), "30"},
		{"nor those of a later release", story(next, attempt, oldRelease), "60"},
		{"a relocation that is given up counts", story(next, func(w *world) { w.st.newest = TestVersion },
			asks("relocate", 2), underLock, ends(true)), "30"},
	})
}

func TestVersion_OnlyAnOlderOneForgets(t *testing.T) {
	t.Parallel()
	for version, want := range map[uint8]uint32{Version: 0, TestVersion: 7} {
		w := newWorld(t)
		w.ask("freeze", 0) // so that there is a history
		w.st.Version, w.web.FailedAttempts = TestVersion, 7
		s := w.st.WithVersion(version)
		got := s.Records[w.web.Name].FailedAttempts
		if got != want || s.Version != version || (s == w.st) != (want != 0) {
			t.Errorf("version %d: the state has version %d, and %d failed attempts", version, s.Version, got)
		}
	}
}

func TestVersion_SameOneKeepsTheState(t *testing.T) {
	t.Parallel()
	if s := newWorld(t).st; s.WithVersion(Version) != s {
		t.Error("the state was replaced")
	}
}
