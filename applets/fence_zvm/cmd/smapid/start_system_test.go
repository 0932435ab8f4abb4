//go:build linux && system

package smapid_test

import (
	"bytes"
	"os/exec"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/cmdtest"
)

// TestAgent_StartsFaster runs our fence_zvmip and the Python one in turn. It compares
// processor time within one run, so a slow or busy machine does not matter.
func TestAgent_StartsFaster(t *testing.T) {
	const rounds, factor = 21, 5
	commands := [][]string{{cmdtest.Build(t), "fence_zvmip", "-o", "metadata"}, {pythonAgent, "-o", "metadata"}}
	var times [2][]time.Duration
	for range rounds {
		for i, args := range commands {
			cmd := exec.Command(args[0], args[1:]...)
			if out, err := cmd.CombinedOutput(); err != nil || !bytes.Contains(out, []byte("</resource-agent>")) {
				t.Fatalf("%v: %v\n%s", args, err, out)
			}
			times[i] = append(times[i], cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		}
	}
	slices.Sort(times[0])
	slices.Sort(times[1])
	ours, theirs := times[0][rounds/2], times[1][rounds/2]
	t.Logf("medians of processor time: ours %v, Python's %v, ratio %.1f", ours, theirs, float64(theirs)/float64(ours))
	if ours <= 0 || theirs < factor*ours {
		t.Errorf("ours is not %d times faster. GODEBUG=inittrace=1 shows what runs before main", factor)
	}
}
