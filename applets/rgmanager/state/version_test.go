package state

import (
	"testing"
)

func TestVersion_RetryDelay(t *testing.T) {
	rescored := func(rounds uint8) step { return func(w *world) { w.web.Rescored, w.web.Rounds = true, rounds } }
	checkAnswers(t, func(w *world) any { return w.st.Failures.retryDelay(w.web) }, []rule{
		{"as a rule", story(), "60"},
		{"a score has risen", rescored(backoffRounds - 1), "1"},
		{"again and again", rescored(backoffRounds), "40"},
		{"a sensor", isSensor, "2"},
	})
}

func TestVersion_OnlyAnOlderOneForgets(t *testing.T) {
	t.Parallel()
	for version, want := range map[uint8]uint32{Oldest: 0, Version: 7} {
		w := newWorld(t)
		w.ask("freeze", 0) // so that there is a history
		w.web.StopSeconds = 7
		s := w.st.WithVersion(version)
		got := s.Records[w.web.Name].StopSeconds
		if got != want || s.Version != version || (s == w.st) != (want != 0) {
			t.Errorf("version %d: the state has version %d, and a stop of %d s", version, s.Version, got)
		}
	}
}

func TestVersion_SameOneKeepsTheState(t *testing.T) {
	t.Parallel()
	if s := newWorld(t).st; s.WithVersion(Version) != s {
		t.Error("the state was replaced")
	}
}
