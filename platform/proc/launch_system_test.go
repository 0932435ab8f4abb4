//go:build linux && system

package proc

import (
	"os"
	"runtime"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

const scoreFile = "/proc/self/oom_score_adj"

// TestLauncher_Score: what is started for a resource never has the daemon's score, and the daemon keeps it.
func TestLauncher_Score(t *testing.T) {
	before, _ := os.ReadFile(scoreFile)
	t.Cleanup(func() { _ = writeExisting(scoreFile, string(before)) })
	if err := writeExisting(scoreFile, "7"); err != nil {
		testskip.Kernel(t, "oom_score_adj", "change the score of this process: "+err.Error())
	}
	for _, tc := range []struct {
		name string
		how  Launching
		cmd  platform.Cmd
		want string
	}{
		{"a fence agent", Launching{}, platform.Cmd{Contained: true}, "7"},
		{"a start", Launching{}, platform.Cmd{Group: "script:s"}, "0"},
		{"a check", Launching{}, platform.Cmd{Unprotected: true}, "0"},
		{"a program of ricci", Launching{Unprotected: true}, platform.Cmd{}, "0"},
	} {
		asDaemon(t, tc.how)
		tc.cmd.Path, tc.cmd.Args = "cat", []string{"cat", scoreFile}
		if got := outcome(t, tc.cmd); !strings.HasSuffix(got, `"`+tc.want+`\n"`) {
			t.Errorf("%s: %s, want the score %s", tc.name, got, tc.want)
		}
	}
	p, _ := startResidentChild(t.Context(), t, "grep -qx 0 "+scoreFile)
	if res, err := p.Wait(); err != nil || !res.OK() {
		t.Errorf("a program of a wave has another score: %+v, %v", res, err)
	}
	if now, _ := os.ReadFile(scoreFile); string(now) != "7\n" {
		t.Errorf("this process has the score %q afterwards, want 7", now)
	}
}

// TestLauncher_Nice: a program loses a daemon's higher priority, and keeps a lower one.
func TestLauncher_Nice(t *testing.T) {
	asDaemon(t, Launching{})
	runtime.LockOSThread() // for good, so the thread ends with the test
	for own, want := range map[int]string{-20: "0", 5: "5"} {
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, 0, own); err != nil {
			testskip.Kernel(t, "CAP_SYS_NICE", "change the nice value: "+err.Error())
		}
		if got := outcome(t, platform.Cmd{Path: "nice"}); !strings.HasSuffix(got, `"`+want+`\n"`) {
			t.Errorf("with the nice value %d: %s, want %s", own, got, want)
		}
		p, _ := startResidentChild(t.Context(), t, `[ "$(nice)" = `+want+" ]")
		if res, err := p.Wait(); err != nil || !res.OK() {
			t.Errorf("with the nice value %d, a program of a wave has another than %s: %v", own, want, err)
		}
		residents.dismiss()
	}
}

// TestRun_AsUser: a program has the IDs of its user and none of root's, with and without a launcher.
func TestRun_AsUser(t *testing.T) {
	cmd := platform.Cmd{Path: "grep", Args: []string{"grep", "-E", "^(Uid|Gid|Groups|CapPrm):", "/proc/self/status"},
		User: &platform.Rights{UID: 65534, GID: 107, Groups: []int{107, 4000000000}}}
	const want = "Uid: 65534 65534 65534 65534 Gid: 107 107 107 107 Groups: 107 4000000000 CapPrm: 0000000000000000"
	for _, launched := range []bool{false, true} {
		if launched {
			asDaemon(t, Launching{})
		}
		var out strings.Builder
		cmd.Stdout = &out
		_, err := Runner{}.Run(t.Context(), cmd)
		if got := strings.Join(strings.Fields(out.String()), " "); err != nil || got != want {
			t.Errorf("with a launcher %v: %q, %v", launched, got, err)
		}
	}
}
