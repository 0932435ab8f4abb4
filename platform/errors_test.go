package platform_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"github.com/haobox/haobox/platform"
)

func TestUnknown(t *testing.T) {
	t.Parallel()
	for _, err := range []error{
		&fs.PathError{Op: "open", Path: "/proc", Err: syscall.EMFILE},
		fmt.Errorf("start ls: %w", os.NewSyscallError("fork/exec", syscall.EAGAIN)),
		errors.Join(errors.New("something else"), syscall.ENOBUFS),
		fmt.Errorf("state of nginx: %w", platform.NoAnswer(errors.New("no reply"))),
	} {
		if !platform.Unknown(err) {
			t.Errorf("%v counts as an answer", err)
		}
	}
	busy := fmt.Errorf("dial: %w", os.NewSyscallError("connect", syscall.EAGAIN))
	if !platform.Unknown(platform.NoAnswer(busy)) {
		t.Error("whoever is marked as silent is not")
	}
	for _, err := range []error{nil, busy, syscall.ENOENT, errors.New("no reply"), platform.NoAnswer(nil)} {
		if platform.Unknown(err) {
			t.Errorf("%v counts as no answer", err)
		}
	}
}
