package finding

import (
	"encoding/json"
	"testing"
)

// TestLevel_Spellings: scripts and the nodes of other releases read these words and numbers.
func TestLevel_Spellings(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		level           Level
		status, verdict string
		grade           int
	}{
		{Good, "good", "ok", 0}, {Unknown, "busy", "unknown", 1}, {Warning, "busy", "warning", 1},
		{Bad, "bad", "problem", 2},
	} {
		status, _ := c.level.MarshalText()
		if string(status) != c.status || c.level.Verdict() != c.verdict || c.level.Grade() != c.grade {
			t.Errorf("got %s, %s and %d, want %+v", status, c.level.Verdict(), c.level.Grade(), c)
		}
		if got := ParseVerdict(c.verdict); got != c.level {
			t.Errorf("%s is read as %s", c.verdict, got.Verdict())
		}
	}
	if got := ParseVerdict("later"); got != Unknown {
		t.Errorf("the word of a later release is read as %s", got.Verdict())
	}
}

func TestFinding_NoMessageIsSafe(t *testing.T) {
	t.Parallel()
	var got Finding
	err := json.Unmarshal([]byte(`{"level":"busy","text":"t","remedy":"reboot","safe":true}`), &got)
	if want := (Finding{Level: Warning, Text: "t", Remedy: "reboot"}); err != nil || got != want {
		t.Errorf("got %+v, %v", got, err)
	}
}
