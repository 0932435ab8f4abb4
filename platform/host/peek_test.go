//go:build linux

package host

import (
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestPeek(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "f")
	if _, _, ok := Peek(file); ok {
		t.Error("a missing file was found")
	}
	if err := os.WriteFile(file, []byte("text"), 0o600); err != nil {
		t.Fatal(err)
	}
	info, err := os.Stat(file)
	size, changed, ok := Peek(file)
	if err != nil || !ok || size != info.Size() || !changed.Equal(info.ModTime()) {
		t.Errorf("got %d, %v, %v for %v (%v)", size, changed, ok, info, err)
	}
}

func TestTouch(t *testing.T) {
	t.Parallel()
	dir, old := t.TempDir(), time.Unix(1, 0)
	if err := os.Chtimes(dir, old, old); err != nil {
		t.Fatal(err)
	}
	Touch(dir)
	if _, changed, ok := Peek(dir); !ok || !changed.After(old) {
		t.Errorf("got %v, %v", changed, ok)
	}
}
