//go:build linux

package host

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestSetNearest: diag288 takes 15 to 3600 s, and starts with 30 s. Another device has a fixed timeout.
func TestSetNearest(t *testing.T) {
	t.Parallel()
	for wanted, want := range map[int]int{4: 15, 15: 15, 20: 20, 30: 30, 60: 60, 4000: 3600} {
		got := 30
		setNearest(wanted, got, func(n int) error {
			if n < 15 || n > 3600 {
				return unix.EINVAL
			}
			got = n
			return nil
		})
		if got != want {
			t.Errorf("asked for %d s, it has %d s, want %d s", wanted, got, want)
		}
	}
	calls := 0
	setNearest(4, 30, func(int) error { calls++; return unix.EOPNOTSUPP })
	if calls != 1 {
		t.Errorf("a device with a fixed timeout was asked %d times", calls)
	}
}

// TestOpenWatchdog_WrongFile: a wrong path in cluster.conf must not cost a byte of a disk.
func TestOpenWatchdog_WrongFile(t *testing.T) {
	t.Parallel()
	disk := t.TempDir() + "/disk"
	if err := os.WriteFile(disk, []byte("data"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := OpenWatchdog(disk, time.Second)
	if text, _ := os.ReadFile(disk); err == nil || string(text) != "data" {
		t.Errorf("%v; the file has %q", err, text)
	}
}

func TestBootAfterReset(t *testing.T) {
	t.Parallel()
	files := NewFS(t.TempDir())
	if changed, err := BootAfterReset(files); changed || err != nil {
		t.Errorf("on a machine without the setting: %v, %v", changed, err)
	}
	if err := files.MkdirAll(filepath.Dir(RestartActionPath), 0o755); err != nil {
		t.Fatal(err)
	}
	for before, want := range map[string]string{"stop\n": "reipl\n", "dump_reipl\n": "dump_reipl\n"} {
		if err := files.WriteFile(RestartActionPath, []byte(before), 0o644); err != nil {
			t.Fatal(err)
		}
		changed, err := BootAfterReset(files)
		got, _ := files.ReadFile(RestartActionPath)
		if string(got) != want || changed != (before != want) || err != nil {
			t.Errorf("%q has become %q: %v, %v", before, got, changed, err)
		}
	}
}
