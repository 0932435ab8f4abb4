//go:build linux

package systemd

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestProcesses: those of groups below count, each process once, and a group that is not there is empty.
func TestProcesses(t *testing.T) {
	t.Parallel()
	root := t.TempDir()
	const slice = "/system.slice/system-db.slice"
	for dir, text := range map[string]string{
		"one" + slice + "/db@1.service": "7\n", "one" + slice + "/db@1.service/below": "3\n",
		"two" + slice + "/db@1.service": "7\n",
		"one" + slice + "/db@2.service": "9\n",
	} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(root, dir, "cgroup.procs"), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := processes([]string{root + "/one", root + "/two", root + "/none"},
		slicePath("system-db.slice")+"/db@1.service")
	if want := []int{3, 7}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, want %v: %v", got, want, err)
	}
}

func TestFailure(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		result       string
		code, status int32
		want         string
	}{
		{"success", 2, 15, ""},
		{"exit-code", 1, 78, "it exited with status 78"},
		{"exit-code", 2, 15, "one of its commands exited with an error"}, // ExecStartPost has failed
		{"core-dump", 3, 11, "it was killed by signal 11 (segmentation fault)"},
		{"oom-kill", 2, 9, "it ran out of memory and was killed"},
		{"watchdog", 3, 6, "it stopped responding to systemd's watchdog"},
		{"exit-code", 1, 217, "it exited with status 217 (its User= cannot be used)"},
		{"newer", 0, 0, "systemd reports the result newer"},
	} {
		p := properties{"Result": tc.result, "ExecMainCode": tc.code, "ExecMainStatus": tc.status}
		if got := p.failure(); got != tc.want {
			t.Errorf("%v: got %q", tc, got)
		}
	}
}
