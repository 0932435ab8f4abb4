// This file opens the TLS connections to ricci, the management daemon of a node. Nodes sign their own certificates, so
// no authority vouches for them. A node is recognized either by the fingerprint of its certificate (a pin), or because
// it has the cluster's key.

package client

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
)

// greetLimit bounds the dial, the TLS handshake and the wait for ricci's greeting, each by itself. ccs(8) tries a
// node's other address after 10 s.
const greetLimit = 10 * time.Second

// DialFunc opens a connection, as net.Dialer.DialContext does.
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// endpoint says how to reach ricci on one node.
type endpoint struct {
	// dial may be nil. A plain net.Dialer is used then.
	dial DialFunc
	// address is host:port.
	address string
	// own identifies this client.
	own *tls.Certificate
	// verify refuses the node's certificate (DER), before anything is sent. If it is nil, all are accepted.
	verify func(certificate []byte) error
	// key is the cluster's key, or nil. If the node has it too, both sides use it instead of their certificates.
	key peer.Key
	// allowance limits how many large answers the clients of a cluster read at a time. If it is nil, there is no
	// limit.
	allowance *Allowance
}

// connection is a TLS connection to ricci that has been greeted. Only close is safe for concurrent use.
type connection struct {
	// raw is the connection below TLS. It cuts off an answer that is too long.
	raw      *meter
	tls      *tls.Conn
	messages *ricci.Conn
	hello    ricci.Hello
	// fingerprint is the SHA-256 of the node's certificate, in hexadecimal.
	fingerprint string
	// member says that the node has proved to have the endpoint's key.
	member bool
	// pinned leads to the same node again, and to no other.
	pinned endpoint
}

// dialError means that nothing has accepted the connection.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// handshake opens a connection. All that talks to ricci begins here. Without a protocol, ricci speaks XML.
func (e endpoint) handshake(ctx context.Context, protocols ...string) (*connection, error) {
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
	settings, err := e.settings(c)
	if err == nil {
		settings.NextProtos = protocols
		c.tls = tls.Client(c.raw, settings)
		handshake := func() (*ricci.Answer, error) { return nil, c.tls.Handshake() }
		_, err = c.receive(ctx, greetLimit, maxGreeting, handshake)
	}
	if err != nil {
		c.close()
		return nil, err
	}
	c.pinned = e
	c.pinned.verify = pin(c.fingerprint)
	return c, nil
}

// pin returns the check that accepts only the certificate with this fingerprint.
func pin(fingerprint string) func(certificate []byte) error {
	return func(certificate []byte) error {
		if trust.ID(certificate) != fingerprint {
			return ErrCertificate
		}
		return nil
	}
}

// settings returns the TLS configuration of c. During the handshake, its callbacks set c.member and c.fingerprint.
func (e endpoint) settings(c *connection) (_ *tls.Config, err error) {
	asMember := new(tls.Config)
	if e.key != nil {
		if asMember, err = e.key.TLS("ccs"); err != nil {
			return nil, err
		}
	}
	return &tls.Config{
		ServerName: asMember.ServerName, MinVersion: tls.VersionTLS12,
		InsecureSkipVerify: true, // Nodes sign their own certificates, so the key or the fingerprint decides.
		VerifyConnection: func(s tls.ConnectionState) error {
			c.member = e.key != nil && s.Version >= tls.VersionTLS13 && asMember.VerifyConnection(s) == nil
			// crypto/tls refuses a server without a certificate. A member sends that of the key first, and its own
			// last.
			nodeCert := s.PeerCertificates[0]
			if c.member {
				nodeCert = s.PeerCertificates[len(s.PeerCertificates)-1]
			}
			c.fingerprint = trust.ID(nodeCert.Raw)
			if e.verify == nil {
				return nil
			}
			return e.verify(nodeCert.Raw)
		},
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			if c.member {
				return &asMember.Certificates[0], nil
			}
			return e.own, nil
		},
	}, nil
}

// connect opens a connection for XML, and reads the greeting.
func (e endpoint) connect(ctx context.Context) (*connection, error) {
	c, err := e.handshake(ctx)
	if err != nil {
		return nil, err
	}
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
	// A deadline in the past interrupts the read.
	defer context.AfterFunc(ctx, func() { _ = c.raw.SetDeadline(time.Unix(1, 0)) })()
	endAnswer := c.raw.begin(ctx, size)
	defer endAnswer()
	a, err := read()
	return a, shortenError(err)
}

func (c *connection) close() { c.raw.Close() }
