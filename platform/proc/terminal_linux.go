package proc

import (
	"os"

	"golang.org/x/sys/unix"
)

// HideInput stops a terminal from showing what is typed, until restore. ok is false
// for anything but a terminal.
func HideInput(f *os.File) (restore func(), ok bool) {
	was, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS)
	if err != nil {
		return nil, false
	}
	hidden := *was
	hidden.Lflag &^= unix.ECHO
	if err := unix.IoctlSetTermios(int(f.Fd()), unix.TCSETS, &hidden); err != nil {
		return nil, false
	}
	return func() { _ = unix.IoctlSetTermios(int(f.Fd()), unix.TCSETS, was) }, true
}
