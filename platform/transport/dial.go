package transport

import (
	"context"
	"fmt"
	"net"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/iucv"
)

// Dialer connects to one endpoint. Safe for concurrent use, apart from LookUp.
type Dialer struct {
	Endpoint Endpoint
	// TLS is for an endpoint with TLS; its zero value verifies against the
	// system's authorities.
	TLS ClientTLS
	// Clock measures pauses between attempts; nil is the machine's.
	Clock platform.Clock

	// target is the result of LookUp, or nil. Its Dial accepts a nil receiver, and then resolves the host itself.
	target *Target
}

// LookUp finds the addresses of the host now, so that Dial need not spend its time on that.
func (d *Dialer) LookUp(ctx context.Context, book AddressBook) {
	if e := d.Endpoint; e.Scheme == TCP || e.Scheme == TLS {
		serverIsVerified := e.Scheme == TLS && !d.TLS.Insecure // TLS would notice an address that is out of date.
		d.target = book.LookUp(ctx, e.Host, e.Family, serverIsVerified)
	}
}

// NewDialer returns the dialer for the endpoint of a server. The error wraps
// ErrEndpoint or ErrCAFile, so that a wrong option is known before it matters.
func NewDialer(text string, def Defaults, tls ClientTLS) (*Dialer, error) {
	e, err := Parse(text, def)
	if err != nil {
		return nil, err
	}
	if e.Scheme == TLS {
		if _, err := tls.config(e.Host); err != nil {
			return nil, err
		}
	}
	return &Dialer{Endpoint: e, TLS: tls}, nil
}

// Dial connects, with TLS up to the end of the handshake. A host with several
// addresses is tried at all of them, both families in parallel. ctx bounds it
// all. An error that the next attempt would meet again has a method Permanent
// that returns true.
func (d *Dialer) Dial(ctx context.Context) (net.Conn, error) {
	conn, err := d.connect(ctx)
	return conn, markPermanent(err)
}

func (d *Dialer) connect(ctx context.Context) (net.Conn, error) {
	e := d.Endpoint
	toHypervisor := e.Scheme == IUCV || e.Scheme == VSock
	// A demo is confined to one IP network, so that it cannot reach a real hypervisor. IUCV and vsock have no IP
	// address, so a demo may not use them at all. For TCP, tcpDialer makes this check.
	const noIPAddress = ""
	if err := CheckReach(noIPAddress); err != nil && toHypervisor {
		return nil, fmt.Errorf("connect to %s: %w", e, err)
	}
	switch e.Scheme {
	case TCP:
		return d.target.Dial(ctx, e.network(), e.address(), func(conn net.Conn) (net.Conn, error) { return conn, nil })
	case TLS:
		config, err := d.TLS.config(e.Host)
		if err != nil {
			return nil, fmt.Errorf("connect to %s with TLS: %w", e.address(), err)
		}
		return d.target.Dial(ctx, e.network(), e.address(), func(conn net.Conn) (net.Conn, error) {
			return handshake(ctx, conn, config, d.TLS, e)
		})
	case IUCV:
		return (&iucv.Dialer{Guest: e.Host, Program: e.Program, Clock: d.Clock}).Dial(ctx)
	case VSock:
		return DialVSock(ctx, e.CID, e.Port)
	case Unix:
		dialer := net.Dialer{}
		if e.Name != "" { // The server learns the client's name from the address that it binds to.
			local, err := localName(e.Name)
			if err != nil {
				return nil, fmt.Errorf("connect to %s: %w", e, err)
			}
			dialer.LocalAddr = local
		}
		return dialer.DialContext(ctx, "unix", e.Host)
	}
	return nil, fmt.Errorf("connect to %q: %w", e.String(), ErrEndpoint)
}
