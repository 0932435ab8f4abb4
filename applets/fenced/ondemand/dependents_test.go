//go:build linux

package ondemand_test

import (
	"path"
	"testing"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/platform/platformtest"
)

func TestDependents_Unreadable(t *testing.T) {
	t.Parallel()
	// A folder in place of a file cannot be read, and neither can a file in place of a folder.
	for file, unreadable := range map[string]bool{"/proc/mounts/x": true, "/sys/kernel/dlm": true, "/other": false} {
		files := platformtest.NewEnv(t).FS
		if err := files.MkdirAll(path.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := files.WriteFile(file, nil, 0o644); err != nil {
			t.Fatal(err)
		}
		if found, err := ondemand.Dependents(files); found != nil || (err != nil) != unreadable {
			t.Errorf("with %s: %q, %v", file, found, err)
		}
	}
}
