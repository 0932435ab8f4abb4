package proc

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
)

// TestHold_Copy: a release frees the lock although a copy of its descriptor is open, as in a
// child between fork and exec.
func TestHold_Copy(t *testing.T) {
	file := filepath.Join(t.TempDir(), "lock")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	release, err := Hold(file)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := syscall.Dup(descriptorOf(t, file))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(copied)
	if _, err := Hold(file); !errors.Is(err, ErrLocked) {
		t.Fatalf("while it is held: %v", err)
	}
	release()
	if release, err = Hold(file); err != nil {
		t.Fatalf("after the release: %v", err)
	}
	release()
}

// descriptorOf finds where this process has a file open.
func descriptorOf(t *testing.T, file string) int {
	t.Helper()
	want, _ := os.Stat(file)
	open, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range open {
		if got, err := os.Stat(link); err == nil && os.SameFile(got, want) {
			fd, _ := strconv.Atoi(filepath.Base(link))
			return fd
		}
	}
	t.Fatalf("%s is not open", file)
	return -1
}
