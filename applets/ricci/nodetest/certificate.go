//go:build linux

package nodetest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"time"
)

// Issued is a certificate with its key, both also in PEM form.
type Issued struct {
	tls.Certificate
	CertPEM, KeyPEM string
}

// Issue makes a certificate for a name, which is valid for the 20 years up to end. With authority, it may sign others.
// With a nil signer it signs itself. Issue is for tests, and panics on an error.
func Issue(name string, authority bool, end time.Time, signer *tls.Certificate) Issued {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	c := &x509.Certificate{Subject: pkix.Name{CommonName: name}, DNSNames: []string{name},
		NotBefore: end.AddDate(-20, 0, 0), NotAfter: end,
		BasicConstraintsValid: true, IsCA: authority}
	if signer == nil {
		signer = &tls.Certificate{Leaf: c, PrivateKey: key}
	}
	der := must(x509.CreateCertificate(rand.Reader, c, signer.Leaf, &key.PublicKey, signer.PrivateKey))
	keyDER := must(x509.MarshalPKCS8PrivateKey(key))
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	pair := must(tls.X509KeyPair(certPEM, keyPEM))
	return Issued{Certificate: pair, CertPEM: string(certPEM), KeyPEM: string(keyPEM)}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
