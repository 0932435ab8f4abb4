package libvirt

// The client library has dialers too. Theirs have no limit for the handshake, and never close the connection
// of ssh.

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"path"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// lookUp finds the addresses of the host. It comes before the limit of the login begins.
func (h Host) lookUp(ctx context.Context, env platform.Env) *transport.Target {
	if h.transport == "unix" {
		return nil
	}
	name, _, _ := net.SplitHostPort(h.address) // parseURI has joined it.
	return agentproto.AddressBook(env, h.lookupLimit, nil).LookUp(ctx, name, 0, h.transport != "tcp")
}

// dial returns a stream to the daemon. ctx bounds only the dialing. target is the result of lookUp.
func (h Host) dial(ctx context.Context, env platform.Env, target *transport.Target) (conn net.Conn, err error) {
	if h.transport == "unix" {
		if err := transport.CheckReach(""); err != nil {
			return nil, err
		}
		for _, socket := range h.sockets() {
			conn, err = new(net.Dialer).DialContext(ctx, "unix", socket)
			if err == nil {
				break
			}
		}
		return conn, err
	}
	return target.Dial(ctx, "tcp", h.address, func(tcp net.Conn) (conn net.Conn, err error) {
		defer context.AfterFunc(ctx, func() { tcp.Close() })()
		switch h.transport {
		case "ssh":
			conn, err = h.overSSH(env, tcp)
		case "tls":
			conn, err = h.overTLS(ctx, env.FS, tcp)
		default:
			conn = tcp
		}
		if err != nil {
			tcp.Close()
		}
		return conn, err
	})
}

// tlsConfig reads the certificates that virsh uses. Source: libvirt.org/kbase/tlscerts.html.
func (h Host) tlsConfig(fs platform.FS) (*tls.Config, error) {
	var pem [3][]byte
	for i, name := range []string{
		"/etc/pki/CA/cacert.pem", "/etc/pki/libvirt/clientcert.pem", "/etc/pki/libvirt/private/clientkey.pem",
	} {
		if h.pkiPath != "" {
			name = path.Join(h.pkiPath, path.Base(name))
		}
		text, err := fs.ReadFile(name)
		if err != nil {
			return nil, err
		}
		pem[i] = text
	}
	authorities := x509.NewCertPool()
	if !authorities.AppendCertsFromPEM(pem[0]) {
		return nil, errors.New("cacert.pem has no certificate")
	}
	own, err := tls.X509KeyPair(pem[1], pem[2])
	if err != nil {
		return nil, fmt.Errorf("read clientcert.pem and clientkey.pem: %w", err)
	}
	server, _, _ := net.SplitHostPort(h.address) // parseURI has joined it.
	return &tls.Config{
		ServerName: server, RootCAs: authorities, Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12,
	}, nil
}

// overTLS logs in with a certificate.
func (h Host) overTLS(ctx context.Context, fs platform.FS, tcp net.Conn) (net.Conn, error) {
	config, err := h.tlsConfig(fs)
	if err != nil {
		return nil, err
	}
	conn := tls.Client(tcp, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return nil, err
	}
	// The daemon sends the byte 1 if it accepts the client.
	var accepted [1]byte
	_, err = io.ReadFull(conn, accepted[:])
	if ctx.Err() != nil { // A slow daemon has not refused anything.
		return nil, fmt.Errorf("wait for libvirt to accept clientcert.pem: %w", ctx.Err())
	}
	if err != nil || accepted[0] != 1 {
		return nil, errors.New("libvirt does not accept clientcert.pem; its log says why")
	}
	return conn, nil
}
