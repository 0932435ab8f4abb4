package libvirt

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"path"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/fencing/guestwatch"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

// Inspect implements [guestwatch.Driver].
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

// inspect connects to the host. With TLS, it returns the certificate that expires first: the host's, the authority's,
// or this node's.
func (h Host) inspect(ctx context.Context, env platform.Env) []guestwatch.Certificate {
	target := h.lookUp(ctx, env)
	if target == nil && h.transport != "tls" {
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
		return nil
	}
	c, own := guestwatch.Certificate{Address: h.URI}, config.Certificates[0].Leaf
	needed := []*x509.Certificate{own}
	untrusted, _ := errors.AsType[*tls.CertificateVerificationError](dialErr)
	switch secure, reached := conn.(*tls.Conn); {
	case reached:
		needed = append(needed, transport.FirstToExpire(secure.ConnectionState().VerifiedChains))
	case untrusted != nil:
		needed, c.Fault = untrusted.UnverifiedCertificates[:1], untrusted.Err.Error()
	case env.Clock.Now().Before(own.NotAfter):
		return []guestwatch.Certificate{c}
	}
	first := transport.FirstToExpire([][]*x509.Certificate{needed})
	c.Subject, c.Expires = first.Subject.String(), first.NotAfter
	return []guestwatch.Certificate{c}
}
