package transport

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
)

// Fingerprint is the SHA-256 of a certificate.
type Fingerprint [sha256.Size]byte

// FingerprintOf returns the fingerprint of a certificate.
func FingerprintOf(c *x509.Certificate) Fingerprint { return sha256.Sum256(c.Raw) }

// String returns the fingerprint as "openssl x509 -fingerprint -sha256" prints it.
func (f Fingerprint) String() string { return strings.ReplaceAll(fmt.Sprintf("% X", f[:]), " ", ":") }

// ParseFingerprints reads a list with commas. The digits may have any case, and lack the colons.
func ParseFingerprints(list string) (all []Fingerprint, err error) {
	for word := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		sum, err := hex.DecodeString(strings.ReplaceAll(word, ":", ""))
		if err != nil || len(sum) != sha256.Size {
			return nil, fmt.Errorf("%.100q is not a SHA-256 fingerprint, which has 64 hexadecimal digits", word)
		}
		all = append(all, Fingerprint(sum))
	}
	return all, nil
}

// FirstToExpire returns the certificate whose expiry ends the trust in a server. A chain is valid until its first
// certificate expires, and one valid chain is enough. chains must not be empty.
func FirstToExpire(chains [][]*x509.Certificate) *x509.Certificate {
	byEnd := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	var ends []*x509.Certificate
	for _, chain := range chains {
		ends = append(ends, slices.MinFunc(chain, byEnd))
	}
	return slices.MaxFunc(ends, byEnd)
}

// Verdict is what a client has made of a server's certificate.
type Verdict struct {
	// Server is the server's own certificate.
	Server *x509.Certificate
	// FirstToExpire is Server, or the certificate of an authority that expires before it. It is nil if Err is set.
	FirstToExpire *x509.Certificate
	// Err is why the client does not trust the server, or nil.
	Err error
}

// checkChain checks the certificates that a server has sent, as crypto/tls does, with two differences: a certificate
// in c.Pinned counts as a root, and verifyHost checks the name of the host. sent begins with the server's own
// certificate, and must not be empty. If roots is nil, those of the system are used.
func (c ClientTLS) checkChain(sent []*x509.Certificate, roots *x509.CertPool) Verdict {
	options, pinned := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}, x509.NewCertPool()
	for _, cert := range sent {
		options.Intermediates.AddCert(cert)
		if slices.Contains(c.Pinned, FingerprintOf(cert)) {
			pinned.AddCert(cert)
		}
	}
	chains, err := sent[0].Verify(options)
	// Either kind of root is enough. If both fail, the error about the ordinary roots is the one to report.
	options.Roots = pinned
	pinnedChains, _ := sent[0].Verify(options)
	if pinnedChains != nil {
		chains, err = append(chains, pinnedChains...), nil
	}
	if err == nil {
		err = c.verifyHost(sent[0], c.ServerName)
	}
	if err != nil {
		return Verdict{Server: sent[0], Err: err}
	}
	return Verdict{Server: sent[0], FirstToExpire: FirstToExpire(chains)}
}

// Inspect connects, sends nothing, and returns the verdict on the server's certificate. That has no Server if the
// server was not reached, or did not have to prove who it is. The error is that of Dial.
func (d *Dialer) Inspect(ctx context.Context) (v Verdict, err error) {
	own := *d
	own.TLS.observe = func(seen Verdict) { v = seen }
	conn, err := own.Dial(ctx)
	if err != nil {
		return v, err
	}
	_ = conn.Close() // Nothing was sent.
	return v, nil
}

// NamesHost reports whether a client would take a certificate as that of a host.
func NamesHost(c *x509.Certificate, host string) bool { return ClientTLS{}.verifyHost(c, host) == nil }
