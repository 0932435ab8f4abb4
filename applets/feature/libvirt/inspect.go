package libvirt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"path"

	"github.com/haobox/haobox/applets/fenced/guestwatch"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Inspect implements [guestwatch.Driver]. It connects to each host in the input of a fence agent without logging in
// to libvirt, and returns their certificates. The result is nil for another agent, and for input that is not valid.
func (Driver) Inspect(ctx context.Context, env platform.Env, agent string, input []byte) []guestwatch.Certificate {
	v, err := agentproto.FromText(options, input)
	if path.Base(agent) != AgentName || err != nil {
		return nil
	}
	hosts, _ := Hosts(v) // fenced's test of the device reports invalid options.
	var all []guestwatch.Certificate
	for _, h := range hosts {
		all = append(all, h.inspect(ctx, env)...)
	}
	return all
}

// Reach tests nothing. The watcher's connection already shows whether this node reaches each host, and a further
// connection over ssh would be a login.
func (Driver) Reach(context.Context, platform.Env, string, []byte) error { return nil }

// inspect connects to the host, which keeps its address known for a time when no name server answers. With TLS, it
// also returns the certificate that expires first: the host's, the authority's, or this node's.
func (h Host) inspect(ctx context.Context, env platform.Env) []guestwatch.Certificate {
	target := h.lookUp(ctx, env)
	if target == nil && h.transport != "tls" { // There is neither an address to remember nor a certificate.
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, guestwatch.InspectLimit)
	defer cancel()
	conn, dialErr := h.dial(ctx, env, target)
	if dialErr == nil {
		defer conn.Close()
	}
	if h.transport != "tls" {
		return nil
	}
	config, err := h.tlsConfig(env.FS)
	if err != nil {
		return nil // Every connection fails for the same reason, so fenced's test of the device reports it.
	}
	own := config.Certificates[0].Leaf // tlsConfig loads exactly one certificate, that of this node.
	c := guestwatch.Certificate{Address: h.URI}
	needed := []*x509.Certificate{own}
	untrusted, _ := errors.AsType[*tls.CertificateVerificationError](dialErr)
	secure, reached := conn.(*tls.Conn)
	switch {
	case reached:
		needed = append(needed, transport.FirstToExpire(secure.ConnectionState().VerifiedChains))
	case untrusted != nil: // The fault is about the host's own certificate, which is the first that it has sent.
		needed, c.Fault = untrusted.UnverifiedCertificates[:1], untrusted.Err.Error()
	case env.Clock.Now().Before(own.NotAfter):
		// The host was not reached, so the expiry stays unknown. If this node's certificate has expired, that may be
		// the cause, and is reported below.
		return []guestwatch.Certificate{c}
	}
	first := transport.FirstToExpire([][]*x509.Certificate{needed})
	c.Subject, c.Expires = first.Subject.String(), first.NotAfter
	return []guestwatch.Certificate{c}
}

// SendsInClear returns false, because the agent has no password.
func (Driver) SendsInClear(platform.Env, string, []byte) bool { return false }
