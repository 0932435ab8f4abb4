package libvirt

// This file connects to libvirt's daemon. The dialers of the client library are not used, because they have no time
// limit for the handshake, and never close an SSH connection.

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"path"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/pemfile"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/transport"
)

// lookUp finds the addresses of the host. It is separate from dial, so that a slow name server does not use up the
// time for the login. The result is nil if there is no name to look up; Target.Dial accepts that.
func (h Host) lookUp(ctx context.Context, env platform.Env) *transport.Target {
	if h.transport == "unix" {
		return nil
	}
	name, _, _ := net.SplitHostPort(h.address) // parseURI has joined it.
	const anyFamily = 0
	hostProvesIdentity := h.transport != "tcp" // SSH and TLS would notice an address that is out of date.
	return agentproto.AddressBook(env, h.lookupLimit, nil).LookUp(ctx, name, anyFamily, hostProvesIdentity)
}

// dial returns a stream to the daemon. ctx bounds only the dialing. target is the result of lookUp.
func (h Host) dial(ctx context.Context, env platform.Env, target *transport.Target) (conn net.Conn, err error) {
	if h.transport == "unix" {
		// A demo is confined to one IP network, and must not reach a real hypervisor through a local socket.
		if err := transport.CheckReach(""); err != nil {
			return nil, err
		}
		for _, socket := range h.sockets() { // parseURI ensures that there is at least one.
			conn, err = new(net.Dialer).DialContext(ctx, "unix", socket)
			if err == nil {
				break
			}
		}
		return conn, err
	}
	return target.Dial(ctx, "tcp", h.address, func(tcp net.Conn) (conn net.Conn, err error) {
		// If ctx ends during the handshake, closing the connection interrupts it.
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
	read := func(name string) ([]byte, error) {
		if h.pkiPath != "" {
			name = path.Join(h.pkiPath, path.Base(name))
		}
		return platform.ReadFileAtMost(fs, name, sizelimit.Certificates)
	}
	caPEM, err := read("/etc/pki/CA/cacert.pem")
	if err != nil {
		return nil, err
	}
	certPEM, err := read("/etc/pki/libvirt/clientcert.pem")
	if err != nil {
		return nil, err
	}
	keyPEM, err := read("/etc/pki/libvirt/private/clientkey.pem")
	if err != nil {
		return nil, err
	}
	authorities, err := pemfile.Pool(caPEM)
	if err != nil {
		return nil, fmt.Errorf("read cacert.pem: %w", err)
	}
	own, err := pemfile.KeyPair(certPEM, keyPEM)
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
