//go:build linux

package daemon

import (
	"testing"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestResetDue: a watchdog that is armed without a qdiskd resets the node. The lab has one that is fed.
func TestResetDue(t *testing.T) {
	t.Parallel()
	files := platformtest.NewEnv(t).FS
	if due, err := ResetDue(files); due || err != nil {
		t.Errorf("without a watchdog: %v, %v", due, err)
	}
	if err := files.MkdirAll(RunDir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := RecordArmed(files, 15*time.Second); err != nil {
		t.Fatal(err)
	}
	if due, err := ResetDue(files); !due || err != nil {
		t.Errorf("with one that nobody feeds: %v, %v", due, err)
	}
}
