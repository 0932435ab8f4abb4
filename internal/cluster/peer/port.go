// This file dials from a privileged source port. Only root can bind one, so the port shows the other machine that the
// caller is root, where a secret alone does not prove that.

package peer

import (
	"context"
	"errors"
	"io/fs"
	"math/rand/v2"
	"net"
	"syscall"
)

const (
	// FirstUserPort is the lowest port that a user other than root can bind (ip(7)).
	FirstUserPort = 1024
	// lowestPort is the lowest source port to try. NFS has the same: see sunrpc.min_resvport in nfs(5).
	lowestPort = 665
)

// DialAsRoot opens a TCP connection from a privileged port, or from an ordinary one if this process may not bind
// such a port or all are taken. The server decides what a caller on an ordinary port may do.
func DialAsRoot(ctx context.Context, d net.Dialer, address string) (net.Conn, error) {
	var source net.TCPAddr
	if own, _ := d.LocalAddr.(*net.TCPAddr); own != nil {
		source = *own
	}
	privileged := d
	privileged.LocalAddr, privileged.Control = &source, sharePort // sharePort sets SO_REUSEADDR.
	// The order is random, because a firewall may still remember the last connection from the same port.
	for _, i := range rand.Perm(FirstUserPort - lowestPort) {
		source.Port = lowestPort + i
		conn, err := privileged.DialContext(ctx, "tcp", address)
		if errors.Is(err, fs.ErrPermission) {
			break
		}
		portIsTaken := errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, syscall.EADDRNOTAVAIL)
		if !portIsTaken {
			return conn, err
		}
	}
	return d.DialContext(ctx, "tcp", address)
}
