package transport

import (
	"crypto/x509"
	"errors"
	"strings"
	"testing"
	"time"
)

// TestPinned: a fingerprint takes the place of an authority, but not of the name and the dates.
func TestPinned(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, tc := range map[string]struct {
		server ServerTLS
		pin    bool
		works  bool
	}{
		"pinned":           {ServerTLS{}, true, true},
		"another one":      {ServerTLS{}, false, false},
		"for another host": {ServerTLS{Names: []string{"other"}}, true, false},
		"expired": {
			ServerTLS{NotBefore: now.Add(-2 * time.Hour), NotAfter: now.Add(-time.Hour)}, true, false,
		},
	} {
		e, _ := tlsServer(t, tc.server)
		_, otherCA := tlsServer(t, ServerTLS{})
		d := Dialer{Endpoint: e, TLS: ClientTLS{CAFile: otherCA, Pinned: []Fingerprint{{1}}}}
		before, err := d.Inspect(t.Context())
		if err == nil || before.Err == nil {
			t.Fatalf("%s: a stranger is trusted", name)
		}
		if tc.pin {
			d.TLS.Pinned, _ = ParseFingerprints(strings.ToLower(FingerprintOf(before.Server).String()))
		}
		v, err := d.Inspect(t.Context())
		if (err == nil) != tc.works || tc.works && !v.FirstToExpire.Equal(before.Server) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestPinned_KeepsTheAuthorities(t *testing.T) {
	t.Parallel()
	e, ca := tlsServer(t, ServerTLS{})
	_, err := (&Dialer{Endpoint: e, TLS: ClientTLS{CAFile: ca, Pinned: []Fingerprint{{1}}}}).Inspect(t.Context())
	_, short := ParseFingerprints("AB:CD")
	if err != nil || short == nil {
		t.Error(errors.Join(err, short))
	}
}

func TestFirstToExpire(t *testing.T) {
	t.Parallel()
	until := func(day int64) *x509.Certificate { return &x509.Certificate{NotAfter: time.Unix(day*86400, 0)} }
	server, oldRoot, newRoot := until(9), until(2), until(5)
	if got := FirstToExpire([][]*x509.Certificate{{server, oldRoot}, {server, newRoot}}); got != newRoot {
		t.Errorf("got the one that ends at %v", got.NotAfter)
	}
}
