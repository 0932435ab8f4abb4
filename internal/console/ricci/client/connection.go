package client

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/console/ricci"
)

// greetLimit bounds the dial, and then the way to ricci's greeting. ccs(8) tries a node's other address after 10 s.
const greetLimit = 10 * time.Second

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// endpoint says how to reach ricci on one node.
type endpoint struct {
	// dial is nil for that of package net.
	dial DialFunc
	// address is host:port.
	address string
	// own identifies this client.
	own *tls.Certificate
	// verify refuses the node's certificate (DER), before anything is sent. If it is nil, all are accepted.
	verify func(certificate []byte) error
	// allowance may be nil.
	allowance *Allowance
}

// connection is a TLS connection to ricci that has been greeted. It is not safe for concurrent use, but for close.
type connection struct {
	raw      *meter
	tls      *tls.Conn
	messages *ricci.Conn
	hello    ricci.Hello
	// fingerprint is the SHA-256 of the node's certificate, in hexadecimal.
	fingerprint string
}

// dialError means that nothing has accepted the connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// connect opens a connection and reads the greeting. All that talks to ricci begins here.
func (e endpoint) connect(ctx context.Context) (*connection, error) {
	if e.dial == nil {
		e.dial = new(net.Dialer).DialContext
	}
	limited, cancel := context.WithTimeout(ctx, greetLimit)
	defer cancel()
	raw, err := e.dial(limited, "tcp", e.address)
	if err != nil {
		return nil, dialError{err}
	}
	c := &connection{raw: &meter{Conn: raw}}
	if e.allowance != nil {
		c.raw.turns = e.allowance.large
	}
	c.tls = tls.Client(c.raw, &tls.Config{
		Certificates: []tls.Certificate{*e.own}, MinVersion: tls.VersionTLS12,
		InsecureSkipVerify: true, // Nodes sign their own certificates, so the fingerprint decides.
		VerifyConnection: func(s tls.ConnectionState) error {
			c.fingerprint = trust.ID(s.PeerCertificates[0].Raw)
			if e.verify == nil {
				return nil
			}
			return e.verify(s.PeerCertificates[0].Raw)
		},
	})
	c.messages = ricci.NewConn(c.tls)
	greeting, err := c.receive(ctx, greetLimit, maxGreeting, c.messages.Hello)
	if err != nil {
		c.close()
		return nil, err
	}
	c.hello = greeting.Hello
	return c, nil
}

// do sends a request, and reads an answer of at most size bytes. An answer whose Code is not OK is returned with
// that as the error.
func (c *connection) do(ctx context.Context, limit time.Duration, size int, r *ricci.Request) (*ricci.Answer, error) {
	return c.receive(ctx, limit, size, func() (*ricci.Answer, error) { return c.messages.Do(r) })
}

// receive calls read, which may read size bytes. When limit is over or ctx ends, the error is
// os.ErrDeadlineExceeded, and the connection is of no further use.
func (c *connection) receive(
	ctx context.Context, limit time.Duration, size int, read func() (*ricci.Answer, error),
) (*ricci.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = c.raw.SetDeadline(time.Unix(1, 0)) })()
	defer c.raw.begin(ctx, size)()
	a, err := read()
	return a, shortenError(err)
}

func (c *connection) close() { c.raw.Close() }
