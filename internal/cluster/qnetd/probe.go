// This file tries the connection to corosync-qnetd. It stops before the message that would make this node a client,
// so it has no effect on any vote.

package qnetd

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
)

// ProbeLimit bounds the connection and all answers. Our choice: luci waits 10 s for the check of a file.
const ProbeLimit = 5 * time.Second

// A message is a type of 16 bits, a length of 32 bits, and options. An option is a type and a length of 16 bits each,
// and a value. All numbers are big-endian.
const (
	msgPreinit      = 0
	msgPreinitReply = 1
	msgStartTLS     = 2
	msgEcho         = 8

	optClusterName = 1
	optTLS         = 2

	tlsUnsupported = 0
	tlsRequired    = 2

	messageHead, optionHead = 6, 4
	// maxMessage is net_initial_msg_receive_size in corosync-qdevice(8).
	maxMessage = 32768
	// serverName is net_nss_qnetd_cn there.
	serverName = "Qnetd Server"
)

var errProtocol = errors.New("the server does not respond like corosync-qnetd")

// Check returns why this node would not get the votes of the quorum device of conf, and what to do, or nil.
func Check(ctx context.Context, env platform.Env, conf *config.Config) error {
	q := conf.Qdevice
	_, err := env.Runner.Run(ctx,
		platform.Cmd{Path: "corosync-qdevice", Args: []string{"corosync-qdevice", "-h"}, Limit: toolLimit})
	if err != nil {
		return fmt.Errorf("%w; install the package corosync-qdevice", err)
	}
	addresses, _ := host.Addresses(ctx, env.Runner, q.Host) // No answer is the same as no address.
	own := func(a netip.Addr) bool { return a.IsLoopback() || slices.Contains(host.Local(), a.Unmap()) }
	switch {
	case len(addresses) == 0:
		return fmt.Errorf("cannot resolve %s; add it to /etc/hosts or to DNS", q.Host)
	case slices.ContainsFunc(addresses, own):
		return fmt.Errorf("%s is this node itself; run corosync-qnetd on a machine outside the cluster", q.Host)
	}
	var c *Certificate
	switch {
	case q.Certificate != "":
		c, err = load(env.FS, q.Certificate)
	case q.TLS != config.QdeviceTLSOff && !hasOwnDatabase(env.FS):
		err = fmt.Errorf(`this node has no certificate; "haobox quorum device add %s" creates one for all nodes`,
			q.Host)
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, ProbeLimit)
	defer cancel()
	server := net.JoinHostPort(q.Host, strconv.Itoa(q.Port))
	conn, err := dial(ctx, addresses, q.Port)
	if err != nil {
		return fmt.Errorf("connect to %s: %w; start corosync-qnetd there, and open that port", server, err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	err = probe(conn, conf.Name, q.TLS, c)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("%s does not answer within %v; check corosync-qnetd there", server,
			phrase.Duration(ProbeLimit))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", server, err)
	}
	return nil
}

// hasOwnDatabase reports whether the administrator has made a certificate database for corosync-qdevice on this node.
// It is either set aside in the folder backup, while haobox's own is in its place, or it is the present one and haobox
// has not installed it.
func hasOwnDatabase(files platform.FS) bool {
	if exists(files, backup) {
		return true
	}
	return exists(files, Database) && Installed(files) == ""
}

// dial connects to the first address that answers. All addresses together get half of ProbeLimit, which leaves time
// for the messages.
func dial(ctx context.Context, addresses []netip.Addr, port int) (conn net.Conn, err error) {
	dialer := net.Dialer{Timeout: ProbeLimit / 2 / time.Duration(len(addresses))}
	for _, a := range addresses {
		conn, err = dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(a.Unmap(), uint16(port)).String())
		if err == nil {
			return conn, nil
		}
	}
	if detail, is := errors.AsType[*net.OpError](err); is {
		err = detail.Err
	}
	return nil, err
}

// probe compares the settings for TLS, and tries the certificate unless c is nil.
func probe(conn net.Conn, cluster, useTLS string, c *Certificate) error {
	// The only option of the first message is the cluster's name. The answer has an option of one byte, which says
	// whether the server has TLS.
	nameHead := binary.BigEndian.AppendUint16([]byte{0, optClusterName}, uint16(len(cluster)))
	kind, options, err := exchange(conn, msgPreinit, append(nameHead, cluster...))
	offer := option(options, optTLS)
	switch {
	case err != nil, kind != msgPreinitReply, len(offer) != 1:
		return fmt.Errorf("%w; check the host and the port", errProtocol)
	case offer[0] == tlsRequired && useTLS == config.QdeviceTLSOff:
		return errors.New(`corosync-qnetd requires TLS; use "haobox quorum device add" without --no-tls`)
	case offer[0] == tlsUnsupported && useTLS == config.QdeviceTLSRequired:
		return errors.New(`corosync-qnetd has TLS disabled; remove "-s off" from its options, or use --no-tls`)
	case offer[0] == tlsUnsupported, useTLS == config.QdeviceTLSOff:
		return nil // The connection will have no TLS.
	case c == nil:
		return nil // The certificate is in the administrator's own database.
	}
	err = send(conn, msgStartTLS, nil)
	if err == nil {
		// Any answer will do: the server closes the connection if the certificate is wrong, or has another name.
		_, _, err = exchange(tls.Client(conn, c.tlsConfig()), msgEcho, nil)
	}
	if err != nil {
		return fmt.Errorf(`the certificates do not match (%w); compare the clocks, or get a new certificate with `+
			`"haobox quorum device add"`, err)
	}
	return nil
}

func (c *Certificate) tlsConfig() *tls.Config {
	own := &tls.Certificate{Certificate: [][]byte{c.cluster.Raw}, PrivateKey: c.key}
	return &tls.Config{
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return own, nil },
		// The server's certificate has only a common name, which Go would not accept. VerifyConnection checks it.
		InsecureSkipVerify: true,
		VerifyConnection: func(s tls.ConnectionState) error {
			// crypto/tls gives a client at least one certificate of the server.
			roots, server := x509.NewCertPool(), s.PeerCertificates[0]
			roots.AddCert(c.ca)
			if server.Subject.CommonName != serverName {
				return fmt.Errorf("the server's certificate is not for %q", serverName)
			}
			_, err := server.Verify(x509.VerifyOptions{Roots: roots})
			return err
		},
	}
}

func send(w io.Writer, kind uint16, options []byte) error {
	head := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(nil, kind), uint32(len(options)))
	_, err := w.Write(append(head, options...))
	return err
}

// exchange sends a message, and returns the type and the options of the answer.
func exchange(conn io.ReadWriter, kind uint16, options []byte) (uint16, []byte, error) {
	head := make([]byte, messageHead)
	err := send(conn, kind, options)
	if err == nil {
		_, err = io.ReadFull(conn, head)
	}
	if err != nil {
		return 0, nil, err
	}
	size := binary.BigEndian.Uint32(head[2:])
	if size > maxMessage {
		return 0, nil, errProtocol
	}
	answer := make([]byte, size)
	_, err = io.ReadFull(conn, answer)
	return binary.BigEndian.Uint16(head), answer, err
}

// option returns the value of an option, or nil.
func option(options []byte, kind uint16) []byte {
	for len(options) >= optionHead {
		end := optionHead + int(binary.BigEndian.Uint16(options[2:]))
		if end > len(options) {
			return nil
		}
		if binary.BigEndian.Uint16(options) == kind {
			return options[optionHead:end]
		}
		options = options[end:]
	}
	return nil
}
