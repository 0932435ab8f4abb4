//go:build !linux

package prober

import "syscall"

// halfOpen needs Linux. Elsewhere the server sees an ordinary connection.
func halfOpen(_, _ string, _ syscall.RawConn) error { return nil }
