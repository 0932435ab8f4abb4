// This file serves clients with and without TLS at one port. A real z/VM needs two ports for that; here it lets one
// simulator stand for either kind of site.

package smapid

import (
	"bufio"
	"crypto/tls"
	"net"
	"sync"
)

// handshakeRecord is the first byte of TLS (RFC 8446, 5.1). That of SMAPI is the highest of a length, and so 0.
const handshakeRecord = 22

// optionalListener accepts an optionalConn.
type optionalListener struct {
	net.Listener
	config *tls.Config
}

func (l optionalListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &optionalConn{raw, sync.OnceValue(func() net.Conn {
		conn := bufferedConn{raw, bufio.NewReader(raw)}
		first, err := conn.in.Peek(1)
		if err == nil && first[0] == handshakeRecord {
			return tls.Server(conn, l.config)
		}
		return conn // After an error, its next read fails too.
	})}, nil
}

// optionalConn speaks TLS if the client begins with that.
type optionalConn struct {
	net.Conn
	// stream waits for the client's first byte.
	stream func() net.Conn
}

func (c *optionalConn) Read(p []byte) (int, error)  { return c.stream().Read(p) }
func (c *optionalConn) Write(p []byte) (int, error) { return c.stream().Write(p) }

type bufferedConn struct {
	net.Conn
	in *bufio.Reader
}

func (c bufferedConn) Read(p []byte) (int, error) { return c.in.Read(p) }
