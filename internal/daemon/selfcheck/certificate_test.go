package selfcheck

import (
	"regexp"
	"testing"
	"time"
)

func TestCertificates(t *testing.T) {
	t.Parallel()
	now := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	cert := func(address string, left time.Duration, fault string) Certificate {
		return Certificate{Device: "z", Address: address, Expires: now.Add(left), Fault: fault, CanPin: true}
	}
	pinned := func(address, has, last string) Certificate {
		c := cert(address, time.Hour, "")
		c.Fingerprint, c.LastPinned = has, last
		return c
	}
	for want, all := range map[string][]Certificate{
		`^$`: {cert("a", CertificateNotice, ""), {Device: "z", Address: "away"}},
		`^fence-certificate-expires .* at b expires on 2030-01-02 .*trust z --certificate FILE[^\n]*$`: {
			cert("a", 48*time.Hour, ""), cert("b", 24*time.Hour, ""),
		},
		`its replacement \(BB\.\.\.\) is already trusted`: {pinned("a", "AA", "BB")},
		`have it renewed`: {pinned("a", "AA", "BB"), pinned("b", "BB", "BB")},
		`^fence-certificate-invalid .* expired on 2029-12-31`: {cert("a", -time.Hour, "")},
		`^fence-certificate-invalid .* at b is not trusted.*unknown.*"haobox fence trust z"$`: {
			cert("a", time.Hour, ""), cert("b", 10*CertificateNotice, "unknown"),
		},
	} {
		got := ""
		for i, x := range Certificates(now, all) {
			got += "\n"[:min(i, 1)] + string(x.Kind) + " " + x.Line()
		}
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}
