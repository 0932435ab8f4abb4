//go:build linux && system

package proc

import (
	"bytes"
	"errors"
	"os"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
)

// TestReserve: a program starts although this process has no descriptor left. It
// changes the process's limit, so it is not parallel.
func TestReserve(t *testing.T) {
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
		t.Fatal(err)
	}
	low := was
	low.Cur = 200
	if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &low); err != nil {
		t.Fatal(err)
	}
	var files []*os.File
	defer func() {
		for _, f := range files {
			f.Close()
		}
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &was); err != nil {
			t.Error(err)
		}
	}()
	take := func() {
		for {
			f, err := os.Open(os.DevNull)
			if err != nil {
				return
			}
			files = append(files, f)
		}
	}
	run := func() error {
		var out bytes.Buffer
		res, err := Runner{}.Run(t.Context(),
			platform.Cmd{Path: "/bin/sh", Args: []string{"sh", "-c", "echo here"}, Stdout: &out, Contained: true})
		if err == nil && (!res.OK() || out.String() != "here\n") {
			t.Errorf("%+v, %q", res, out.String())
		}
		return err
	}
	take()
	if err := run(); !errors.Is(err, syscall.EMFILE) || !platform.Unknown(err) {
		t.Errorf("without a reserve: %v", err)
	}
	for _, f := range files {
		f.Close()
	}
	files = nil
	Reserve()
	take()
	for range 3 {
		if err := run(); err != nil {
			t.Errorf("with a reserve: %v", err)
		}
	}
}
