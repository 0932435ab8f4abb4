package transport

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haobox/haobox/platform/platformtest"
)

// TestTransport_OldTLS: what servers of older z/VM systems have, and OpenSSL
// accepts, is accepted with a warning.
func TestTransport_OldTLS(t *testing.T) {
	t.Parallel()
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	san := []string{"localhost"}
	tests := []struct {
		name       string
		commonName string
		names      []string
		suites     []uint16
		host       string
		want       error
		// warning is what the connection warns of; "" for nothing.
		warning string
		// text is a part of the error.
		text string
	}{
		{name: "new", names: san},
		{name: "RSA key exchange, AES-GCM", names: san, suites: []uint16{tls.TLS_RSA_WITH_AES_256_GCM_SHA384},
			warning: warnNoForwardSecrecy},
		{name: "RSA key exchange, AES-CBC", names: san, suites: []uint16{tls.TLS_RSA_WITH_AES_128_CBC_SHA},
			warning: warnNoForwardSecrecy},
		{name: "RSA key exchange is the last choice", names: san,
			suites: []uint16{tls.TLS_RSA_WITH_AES_256_GCM_SHA384, tls.TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA}},
		{name: "only 3DES", names: san, suites: []uint16{tls.TLS_RSA_WITH_3DES_EDE_CBC_SHA}, want: ErrCipherSuite},
		{name: "Common Name", commonName: "localhost", warning: warnCommonName},
		{name: "Common Name in capitals", commonName: "LOCALHOST", warning: warnCommonName},
		{name: "Common Name with an address", commonName: "127.0.0.1", host: "127.0.0.1", warning: warnCommonName},
		{name: "Common Name of another host", commonName: "zvm9.example.com", want: ErrWrongHost,
			text: "connect by a name in the certificate: zvm9.example.com"},
		{name: "Common Name beside other names", commonName: "localhost", names: []string{"zvm9.example.com"},
			want: ErrWrongHost, text: "zvm9.example.com"},
		{name: "no name at all", want: ErrWrongHost, text: "it has none"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			template := x509.Certificate{
				SerialNumber: big.NewInt(1),
				Subject:      pkix.Name{Organization: []string{"ZVM"}, CommonName: tc.commonName},
				NotBefore:    time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), DNSNames: tc.names,
			}
			der, err := x509.CreateCertificate(rand.Reader, &template, &template, &key.PublicKey, key)
			if err != nil {
				t.Fatal(err)
			}
			ca := filepath.Join(t.TempDir(), "ca.pem")
			if err := os.WriteFile(ca, encodeChain([][]byte{der}), 0o600); err != nil {
				t.Fatal(err)
			}
			l := listen(t, "tls:127.0.0.1:0", &tls.Config{
				Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}},
				MaxVersion:   tls.VersionTLS12, CipherSuites: tc.suites,
			})
			serve(t, l, echo)
			var mu sync.Mutex
			var warnings []string
			d := Dialer{Endpoint: l.Endpoint,
				TLS: ClientTLS{CAFile: ca, ServerName: "localhost", Warn: func(text string) {
					mu.Lock()
					warnings = append(warnings, text)
					mu.Unlock()
				}}}
			if tc.host != "" {
				d.TLS.ServerName = tc.host
			}
			if tc.want == nil {
				roundTrip(t, d)
			} else if _, err := d.Dial(t.Context()); !errors.Is(err, tc.want) ||
				!strings.Contains(fmt.Sprint(err), tc.text) {
				t.Errorf("error %v, want %v with %q", err, tc.want, tc.text)
			}
			mu.Lock()
			defer mu.Unlock()
			if tc.warning == "" && len(warnings) > 0 || tc.warning != "" && !slices.Contains(warnings, tc.warning) {
				t.Errorf("warnings %q, want %q", warnings, tc.warning)
			}
		})
	}
}

func TestExplainTLS_OldSignature(t *testing.T) {
	t.Parallel()
	for _, err := range []error{
		x509.InsecureAlgorithmError(x509.SHA1WithRSA),
		&net.OpError{
			Op: "remote error",
			Err: errors.New("x509: certificate signed by unknown authority (possibly because of \"x509: " +
				"cannot verify signature: insecure algorithm SHA1-RSA\")"),
		},
	} {
		if got := explainTLS(err); !errors.Is(got, ErrWeakSignature) {
			t.Errorf("%v is explained as %v", err, got)
		}
	}
}

// TestFIPS: the error names FIPS mode if a server has only cipher suites that it forbids.
func TestFIPS(t *testing.T) {
	if !platformtest.InFIPSMode(t) {
		return
	}
	config, _, err := ServerTLS{MaxVersion: tls.VersionTLS12}.Config(Endpoint{})
	if err != nil {
		t.Fatal(err)
	}
	config.CipherSuites = []uint16{tls.TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA}
	l := listen(t, "tls:127.0.0.1:0", config)
	serve(t, l, echo)
	d := Dialer{Endpoint: l.Endpoint, TLS: ClientTLS{Insecure: true}}
	if _, err := d.Dial(t.Context()); !errors.Is(err, ErrFIPSCipherSuite) {
		t.Errorf("error %v, want %v", err, ErrFIPSCipherSuite)
	}
}
