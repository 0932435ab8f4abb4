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
