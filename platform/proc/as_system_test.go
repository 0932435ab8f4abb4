//go:build linux && system

package proc

import (
	"errors"
	"io/fs"
	"os"
	"runtime"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// TestAs_WithLockedMemory: the heap of a daemon can grow on a thread that has a user's rights, and that thread still
// cannot read root's files. It locks the memory of the process, so it is not parallel.
func TestAs_WithLockedMemory(t *testing.T) {
	secret := t.TempDir() + "/secret"
	if err := errors.Join(os.WriteFile(secret, nil, 0o600), LockMemory()); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = unix.Munlockall() // The other tests work with locked memory too.
		memoryIsLocked.Store(false)
	}()
	err := As(platform.Rights{UID: 65534, GID: 65534}, func() error {
		runtime.KeepAlive(make([]byte, 128<<20)) // If the kernel refuses, the run time ends the process.
		_, err := os.ReadFile(secret)
		return err
	})
	if !errors.Is(err, fs.ErrPermission) {
		t.Errorf("a user reads root's file: %v", err)
	}
	if _, err := os.ReadFile(secret); err != nil {
		t.Errorf("afterwards: %v", err)
	}
}
