package transport

import (
	"crypto/x509"
	"testing"
)

// TestServerTLS_IsNoAuthority covers the certificates of luci, ricci, ccs and smapid.
func TestServerTLS_IsNoAuthority(t *testing.T) {
	t.Parallel()
	config, _, err := ServerTLS{}.Config(Endpoint{})
	if err != nil {
		t.Fatal(err)
	}
	c, err := x509.ParseCertificate(config.Certificates[0].Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	if c.IsCA || !c.BasicConstraintsValid || c.KeyUsage != x509.KeyUsageDigitalSignature {
		t.Errorf("authority: %t, said so: %t, key usage: %b", c.IsCA, c.BasicConstraintsValid, c.KeyUsage)
	}
}
