package platform_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sbd"
)

// TestSend has disks whose names say what they are like. TestSend_RealSBD has the real program.
func TestSend(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		devices, fault string
		after          int // seconds of simulated time
	}{
		{"good", "", 10},
		{"hasty", "", 60},
		{"good patient deaf", "", 100},
		{"good good2 gone", "", 10},
		{"good good2 hanging", "", 10},
		{"cleared", "", 10},
		{"overwritten", "", 10},
		{"late", "", 15},
		{"deaf", "is on 0 of 1 disks, which is no majority: sbd has not written it to deaf", 10},
		{"patient deaf", "is on 1 of 2 disks", 30},
		{"good deaf gone", "is on 1 of 3 disks", 10},
		{"tested", "is on 0 of 1 disks", 10},
		{"failing", "message n2 reset: it has failed", 0},
		{"good gone", "sbd -d gone dump: cannot open", 0},
		{"good empty gone", "empty has no slot n2", 0},
		{"readonly", "readonly is read-only on this node", 0},
		{"", "no disk is named", 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			env := platformtest.NewEnv(t)
			env.Env.Clock = platform.SystemClock{}
			env.Runner.Programs = map[string]platformtest.Program{"sbd": {Do: new(fakeSBD).run}}
			flag := filepath.Join(env.Root, "sys/class/block/readonly/ro")
			os.MkdirAll(filepath.Dir(flag), 0o755)
			os.WriteFile(flag, []byte("1\n"), 0o644)
			start := time.Now()
			err := sbd.Client{Env: env.Env}.Send(t.Context(), strings.Fields(tc.devices), "n2", "reset")
			after := int(time.Since(start).Seconds())
			if (err == nil) != (tc.fault == "") || !strings.Contains(fmt.Sprint(err), tc.fault) || after != tc.after {
				t.Errorf("%q: got %v after %d s, want %q after %d s", tc.devices, err, after, tc.fault, tc.after)
			}
		})
	}
}

// fakeSBD is sbd with disks that all have an old pill for n2, from this host.
type fakeSBD struct {
	mu     sync.Mutex
	sent   time.Time
	sender string
}

func (f *fakeSBD) run(ctx context.Context, cmd platform.Cmd) (res platform.Result, _ error) {
	disk, last := cmd.Args[2], cmd.Args[len(cmd.Args)-1]
	f.mu.Lock()
	if last == "reset" {
		f.sent, f.sender = time.Now(), "cnode2"
		if i := slices.Index(cmd.Args, "-n"); i > 0 {
			f.sender = cmd.Args[i+1]
		}
	}
	sent, sender := f.sent, f.sender
	f.mu.Unlock()
	watchdog, msgwait := 5, 10
	switch disk {
	case "hasty":
		watchdog = 30
	case "patient":
		msgwait = 100
	}
	switch {
	case disk == "gone":
		fmt.Fprintln(cmd.Stderr, "cannot open")
		res.ExitCode = 1
	case last == "dump":
		fmt.Fprintf(cmd.Stdout, "Timeout (watchdog) : %d\nTimeout (msgwait)  : %d\n", watchdog, msgwait)
	case last == "list" && disk == "hanging" && sender != "":
		return res, platform.SystemClock{}.Sleep(ctx, cmd.Limit)
	case last == "list" && disk != "empty":
		fmt.Fprintf(cmd.Stdout, "0\tn1\tclear\t\n1\tn2\t%s\n", mail(disk, sender, time.Since(sent)))
	case disk == "failing":
		res.ExitCode = 1
	case last == "reset":
		return res, platform.SystemClock{}.Sleep(ctx, time.Duration(msgwait)*time.Second)
	}
	return res, nil
}

// mail returns what a slot holds at some time after a pill was sent. sender is empty before that.
func mail(disk, sender string, after time.Duration) string {
	switch {
	case sender == "", disk == "deaf", disk == "failing", disk == "late" && after < 5*time.Second:
		return "reset\tcnode2"
	case disk == "cleared" && after > time.Second: // The victim has booted.
		return "clear\t"
	case disk == "overwritten":
		return "off\tn3"
	case disk == "tested":
		return "test\tn3"
	}
	return "reset\t" + sender
}
