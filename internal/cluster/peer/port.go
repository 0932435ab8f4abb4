// This file shows another machine that root is calling, where a secret alone does not prove that.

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

// DialAsRoot opens a TCP connection from a privileged port, or from another one if this process cannot have any.
func DialAsRoot(ctx context.Context, d net.Dialer, address string) (net.Conn, error) {
	var source net.TCPAddr
	if own, _ := d.LocalAddr.(*net.TCPAddr); own != nil {
		source = *own
	}
	privileged := d
	privileged.LocalAddr, privileged.Control = &source, sharePort
	for _, i := range rand.Perm(FirstUserPort - lowestPort) { // A firewall may still know the last one.
		source.Port = lowestPort + i
		conn, err := privileged.DialContext(ctx, "tcp", address)
		if errors.Is(err, fs.ErrPermission) {
			break
		}
		if !errors.Is(err, syscall.EADDRINUSE) && !errors.Is(err, syscall.EADDRNOTAVAIL) {
			return conn, err
		}
	}
	return d.DialContext(ctx, "tcp", address)
}
