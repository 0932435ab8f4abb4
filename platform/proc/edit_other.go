//go:build !linux

package proc

import (
	"errors"
	"os"
)

// ErrLocked is for Linux.
var ErrLocked = errors.New("another process holds the lock")

// Hold does nothing: AIX has no flock(2), and cluster.conf is edited there only for
// tests.
func Hold(string) (release func(), err error) { return func() {}, nil }

// HideInput is for Linux.
func HideInput(*os.File) (restore func(), ok bool) { return nil, false }
