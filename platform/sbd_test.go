package platform_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sbd"
)

// TestSend has disks whose names say what they are like. The cases adopt-sbd* of tools/vmlab have the real sbd.
func TestSend(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		devices, fault string
		further        time.Duration // after sbd has ended
	}{
		{"good", "", 0},
		{"hasty", "", 50 * time.Second},
		{"good good gone", "", 0},
		{"good gone", "sbd -d gone dump: cannot open", 0},
		{"good empty gone", "empty has no slot n2", 0},
		{"readonly", "message n2 reset: it has failed", 0},
		{"", "no disk is named", 0},
	} {
		env := platformtest.NewEnv(t)
		env.Runner.Programs = map[string]platformtest.Program{"sbd": {Do: fakeSBD}}
		err := sbd.Client{Env: env.Env}.Send(t.Context(), strings.Fields(tc.devices), "n2", "reset")
		sent := slices.Contains(slices.Concat(env.Runner.Started()...), "reset")
		waited := env.Clock.Now().Sub(platformtest.Epoch)
		if (err == nil) != (tc.fault == "") || !strings.Contains(fmt.Sprint(err), tc.fault) || waited != tc.further ||
			err == nil && !sent {
			t.Errorf("%q: got %v after %v, want %q after %v", tc.devices, err, waited, tc.fault, tc.further)
		}
	}
}

func fakeSBD(_ context.Context, cmd platform.Cmd) (res platform.Result, _ error) {
	disk, last := cmd.Args[2], cmd.Args[len(cmd.Args)-1]
	switch {
	case disk == "gone":
		fmt.Fprintln(cmd.Stderr, "cannot open")
		res.ExitCode = 1
	case last == "dump" && disk == "hasty":
		fmt.Fprint(cmd.Stdout, "Timeout (watchdog) : 30\nTimeout (msgwait)  : 10\n")
	case last == "dump":
		fmt.Fprint(cmd.Stdout, "Timeout (watchdog) : 5\nTimeout (msgwait)  : 10\n")
	case last == "list" && disk != "empty":
		fmt.Fprint(cmd.Stdout, "0\tn1\tclear\t\n1\tn2\toff\tn1\n")
	case disk == "readonly":
		res.ExitCode = 1
	}
	return res, nil
}
