//go:build linux

package hostcert

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/platform/platformtest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// site is a machine whose names a test can change.
type site struct {
	*Certificate
	env                 *platformtest.Env
	name, full, address string
}

func newSite(t *testing.T) *site {
	t.Parallel()
	s := &site{env: platformtest.NewEnv(t), name: "box", full: "box.example.com.", address: "192.0.2.1"}
	s.env.Env.Hostname = func() (string, error) { return s.name, nil }
	s.Certificate = must(
		New(s.env.Env, "/host.pem", "console.example", "Alias.example, 198.51.100.1"))
	s.fullName = func(context.Context, string) (string, error) { return s.full, nil }
	s.addresses = func() []netip.Addr {
		return []netip.Addr{netip.MustParseAddr(s.address), netip.MustParseAddr("fe80::1")}
	}
	check(t, s.Refresh(t.Context()))
	return s
}

func (s *site) shown() *x509.Certificate { return must(s.Get(nil)).Leaf }

func (s *site) write(t *testing.T, text string) {
	check(t, os.WriteFile(s.env.Root+s.file, []byte(text), 0o600))
}

// TestCertificate_SignsNothing: who has luci's key can pose as luci, and as nobody else.
func TestCertificate_SignsNothing(t *testing.T) {
	s := newSite(t)
	leaf := s.shown()
	names := []string{"box", "alias.example", "console.example", "localhost", "box.example.com"}
	if !slices.Equal(leaf.DNSNames, names) {
		t.Errorf("the names are %s, want %s", leaf.DNSNames, names)
	}
	var addresses []string
	for _, ip := range leaf.IPAddresses {
		addresses = append(addresses, ip.String())
	}
	if want := []string{"198.51.100.1", "127.0.0.1", "::1", "192.0.2.1"}; !slices.Equal(addresses, want) {
		t.Errorf("the addresses are %s, want %s", addresses, want)
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), CurrentTime: s.env.Clock.Now()}
	o.Roots.AddCert(leaf)
	_, err := leaf.Verify(o)
	check(t, err)
	if _, err := nodetest.Issue("bank.example", false, leaf.NotAfter, s.pair).Leaf.Verify(o); err == nil {
		t.Error("a certificate that luci's key has signed is trusted")
	}
	o.KeyUsages = []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageCodeSigning}
	if _, err := leaf.Verify(o); err == nil {
		t.Error("the certificate is good for more than a server")
	}
}

// TestCertificate_ChangesOnlyWhenAsked has steps that build on each other.
func TestCertificate_ChangesOnlyWhenAsked(t *testing.T) {
	s := newSite(t)
	later := s.env.Clock.Now().AddDate(9, 0, 0)
	authority := nodetest.Issue("box", true, later, nil)
	signed := nodetest.Issue("box", false, later, new(nodetest.Issue("authority", true, later, nil).Certificate))
	for _, step := range []struct {
		what    string
		do      func()
		changes bool
		warning string
	}{
		{"nothing", func() {}, false, ""},
		{"a new address", func() { s.address = "192.0.2.2" }, false, ""},
		{"no name service", func() { s.full = "" }, false, ""},
		{"a new domain", func() { s.full = "box.example.org." }, false, ""},
		{"a new host name", func() { s.name = "new" }, false, ""},
		{"a name less", func() { s.given = s.given[1:] }, false, ""},
		{"most of its life", func() { s.env.Clock.Advance(lifetime - warningPeriod - time.Hour) }, false, ""},
		{"its last months", func() { s.env.Clock.Advance(2 * time.Hour) }, false, "expires on"},
		{"its end", func() { s.env.Clock.Advance(warningPeriod) }, false, "expired on"},
		{"no file", func() { check(t, s.env.FS.Remove(s.file)) }, true, ""},
		{"a name more", func() { s.given = append(s.given, "more.example") }, true, ""},
		{"the administrator's", func() { s.write(t, authority.CertPEM+authority.KeyPEM) }, false, "is an authority"},
		{"the administrator's, from Notepad", func() {
			s.write(t, "\ufeff"+signed.CertPEM+"\ufeff"+signed.KeyPEM)
		}, false, ""},
		{"the administrator's below luci's first line", func() {
			s.write(t, selfMade+"\n"+signed.CertPEM+signed.KeyPEM)
		}, false, ""},
	} {
		step.do()
		before := s.shown()
		check(t, s.Refresh(t.Context()))
		if changed := !s.shown().Equal(before); changed != step.changes {
			t.Errorf("%s: changed is %t", step.what, changed)
		}
		warning := s.Warning()
		if (warning != nil) != (step.warning != "") || !strings.Contains(fmt.Sprint(warning), step.warning) ||
			!strings.Contains(s.env.Log.String(), step.warning) {
			t.Errorf("%s: want the warning %q, got %v and the log\n%s", step.what, step.warning, warning, s.env.Log)
		}
	}
}

func TestCertificate_NameServiceAddsNoStranger(t *testing.T) {
	s := newSite(t)
	s.full = "bank.example."
	if names := s.names(t.Context()); slices.Contains(names, "bank.example") {
		t.Errorf("the names are %s", names)
	}
}

func TestCertificate_WarnsWhileLuciRuns(t *testing.T) {
	s := newSite(t)
	go s.follow(t.Context(), nil)
	platformtest.Eventually(t, "a warning", func() error {
		if !strings.Contains(s.env.Log.String(), "expired on") {
			s.env.Clock.Advance(lifetime)
			return os.ErrNotExist
		}
		return nil
	})
}

func TestCertificate_Replaced(t *testing.T) {
	s := newSite(t)
	first, now := s.shown(), s.env.Clock.Now()
	authority := nodetest.Issue("authority", true, now.AddDate(1, 0, 0), nil)
	own := nodetest.Issue("box", false, now.AddDate(0, 1, 0), &authority.Certificate)
	expired := nodetest.Issue("box", false, now.Add(-time.Hour), nil)
	for _, tc := range []struct{ text, why string }{
		{"", "there is no certificate"},
		{own.CertPEM + authority.CertPEM, `ending in "PRIVATE KEY"`},
		{own.KeyPEM + own.CertPEM + authority.CertPEM[:200], "truncated"},
		{own.CertPEM + authority.KeyPEM, "does not match"},
		{own.KeyPEM + own.CertPEM + strings.ReplaceAll(own.KeyPEM, "PRIVATE KEY", "CERTIFICATE"), "x509: "},
		{expired.CertPEM + expired.KeyPEM, "it expired on"},
	} {
		s.write(t, tc.text)
		s.shown() // The second look must not log again.
		if !s.shown().Equal(first) || strings.Count(s.env.Stderr.String(), tc.why) != 1 {
			t.Errorf("want the old certificate, and %q once in\n%s", tc.why, s.env.Stderr)
		}
		if s.Refresh(t.Context()) == nil || string(must(s.env.FS.ReadFile(s.file))) != tc.text {
			t.Errorf("%s: a reload takes the file, or replaces it", tc.why)
		}
	}
	check(t, s.env.FS.Remove(s.file))
	check(t, s.env.FS.Symlink("live.pem", s.file))
	if s.Refresh(t.Context()) == nil {
		t.Error("a link that leads nowhere was replaced")
	}
	s.write(t, own.CertPEM+authority.CertPEM+own.KeyPEM)
	if got := must(s.Get(nil)); !got.Leaf.Equal(own.Leaf) || len(got.Certificate) != 2 {
		t.Errorf("luci shows %v in a chain of %d", got.Leaf.Subject, len(got.Certificate))
	}
}
