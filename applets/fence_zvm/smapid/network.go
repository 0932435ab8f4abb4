package smapid

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/platform/transport"
)

// HostNetwork is the Network of a simulator that listens on real sockets of this machine.
type HostNetwork struct{}

// Listen opens an endpoint. fault says what should be wrong with its TLS, so that clients can be tested. Besides the
// listener, it returns the endpoint with the port that it has really got, and the PEM certificate that clients have to
// trust, which is nil without TLS.
func (HostNetwork) Listen(
	ctx context.Context, endpoint string, cert Certificate, fault TLSFault,
) (net.Listener, string, []byte, error) {
	e, err := transport.ParseListen(endpoint, transport.Defaults{Port: smapi.Port, Program: smapi.Program})
	if err != nil {
		return nil, "", nil, err
	}
	var config *tls.Config
	var certificate []byte
	if e.Scheme == transport.TLS {
		s := transport.ServerTLS{CertFile: cert.CertFile, KeyFile: cert.KeyFile, Names: cert.Names}
		now := time.Now()
		// Without CertFile and KeyFile, the transport makes a self-signed certificate with the given names and dates.
		switch fault {
		case TLSExpired:
			s.CertFile, s.KeyFile = "", ""
			s.NotBefore, s.NotAfter = now.AddDate(-1, 0, 0), now.AddDate(0, 0, -1)
		case TLSWrongHost:
			s.CertFile, s.KeyFile = "", ""
			s.Names = []string{"elsewhere.invalid"}
		case TLSUnknownCA:
			s.CertFile, s.KeyFile = "", ""
		case TLSOld:
			s.MaxVersion = tls.VersionTLS11
		}
		if config, certificate, err = s.Config(e); err != nil {
			return nil, "", nil, err
		}
	}
	// With TLSPlain the endpoint is still announced as one with TLS, but speaks plain TCP.
	open := e
	if fault == TLSPlain || fault == TLSOptional {
		open.Scheme = transport.TCP
	}
	l, err := transport.Listen(ctx, open, config)
	if err != nil {
		return nil, "", nil, err
	}
	if fault == TLSOptional {
		l.Listener = optionalListener{l.Listener, config}
	}
	e.Port = l.Endpoint.Port
	return l, e.String(), certificate, nil
}

// PeerName returns the name of the client, if the transport has verified one.
func (HostNetwork) PeerName(conn net.Conn) (string, bool) { return transport.PeerName(conn) }

// Reset aborts a connection with a reset, if its transport can send one.
func (HostNetwork) Reset(conn net.Conn) {
	if c, ok := conn.(*optionalConn); ok {
		conn = c.Conn
	}
	transport.Reset(conn)
}

// Backlog limits the queue of connections that wait to be accepted. It ignores a failure: clients then see a server
// that accepts and never answers.
func (HostNetwork) Backlog(l net.Listener, n int) {
	if t, ok := l.(*transport.Listener); ok {
		_ = t.Backlog(n)
	}
}
