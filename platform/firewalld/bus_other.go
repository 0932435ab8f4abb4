//go:build !linux

package firewalld

import "context"

// Connect returns ErrNotRunning, because only Linux has firewalld.
func Connect(context.Context) (*Conn, error) {
	return newConn(func(string, string, any, ...any) error { return ErrNotRunning })
}
