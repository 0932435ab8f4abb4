package agents

import (
	"regexp"
	"strconv"
	"testing"
	"time"
)

// TestBudget: only Pacemaker's timeout is a limit.
func TestBudget(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name          string
		dialect       Dialect
		timeout, want time.Duration
	}{
		{"no timeout", OCF, 0, time.Minute},
		{"a short hint", RGManager, 5 * time.Second, time.Minute},
		{"a short hint inside rgmanager", InProcess, 5 * time.Second, time.Minute},
		{"a long hint", RGManager, time.Hour, time.Hour},
		{"a limit", OCF, 30 * time.Second, 28 * time.Second},
	} {
		if got := (&Call{Dialect: tc.dialect, Timeout: tc.timeout}).Budget(time.Minute); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// TestMetadata_NoHintBecomesALimit: pcs copies the timeouts of the metadata into the
// configuration, where Pacemaker enforces them.
func TestMetadata_NoHintBecomesALimit(t *testing.T) {
	t.Parallel()
	action := regexp.MustCompile(`<action name="(\S+)".* timeout="(\d+)s"`)
	for _, k := range Kinds {
		text, err := k.New(Machine{}).Metadata(OCF)
		found := action.FindAllSubmatch(text, -1)
		if err != nil || len(found) == 0 {
			t.Errorf("%s has no actions: %v", k.Type, err)
		}
		for _, m := range found {
			if seconds, _ := strconv.Atoi(string(m[2])); seconds < 20 {
				t.Errorf("%s gives %s only %d s", k.Type, m[1], seconds)
			}
		}
	}
}
