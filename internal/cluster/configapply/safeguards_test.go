package configapply

import (
	"encoding/json"
	"testing"
	"time"
)

// During a rolling update, the leader of a change may have release 0.4, which sends all fields in one object.
func TestExpectation_OlderRelease(t *testing.T) {
	t.Parallel()
	const sent = `{"service": "service:web", "failures": 2, "partial": true, "changed": true, "disabled": true,
		"new": true, "may_wait": true, "unhealthy": true, "reached": true, "check_changed": true, "must_hold": true,
		"grace": 1000000000, "needs_stop": true}`
	want := Expectation{
		Service:  "service:web",
		Baseline: Baseline{Failures: 2, Partial: true, Unhealthy: true, Reached: true, Disabled: true},
		Impact:   Impact{New: true, Changed: true, CheckChanged: true, NeedsStop: true},
		Demands:  Demands{MayWait: true, MustHold: true, Grace: time.Second},
	}
	var got Expectation
	if err := json.Unmarshal([]byte(sent), &got); err != nil {
		t.Fatal(err)
	}
	if got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
