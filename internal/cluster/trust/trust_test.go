package trust_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestOf_NamesAreHarmless(t *testing.T) {
	t.Parallel()
	for want, cert := range map[string]x509.Certificate{
		"ccs, ann@desk": {Subject: pkix.Name{CommonName: "ann@desk", OrganizationalUnit: []string{"ccs"}},
			DNSNames: []string{"desk"}},
		"localhost on desk": {Subject: pkix.Name{CommonName: "localhost"},
			DNSNames: []string{"localhost", "desk"}},
		"a??[2J???b":             {Subject: pkix.Name{CommonName: "a\n\x1b[2J\t\"\u202eb"}},
		strings.Repeat("x", 100): {Subject: pkix.Name{CommonName: strings.Repeat("x", 5000)}},
	} {
		if got := trust.Of(&cert).Who(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestEnd_OfNode(t *testing.T) {
	t.Parallel()
	e := trust.OfNode("n3.example", []string{"192.0.2.3"}, "console")
	e.At = time.Unix(1000, 0)
	for name, tc := range map[string]struct {
		trust.Trust
		ends bool
	}{
		"its name": {trust.Trust{Kind: trust.Client, Machine: "N3"}, true},
		"its address": {trust.Trust{Kind: trust.Client, Machine: "a lie",
			From: []string{"192.0.2.9", "192.0.2.3"}}, true},
		"of an authority":    {trust.Trust{Kind: trust.Signed, From: []string{"192.0.2.3"}}, true},
		"its invitation":     {trust.Trust{Kind: trust.Invitation, Machine: "n3.example"}, true},
		"another invitation": {trust.Trust{Kind: trust.Invitation, Machine: "n4", From: []string{"192.0.2.3"}}, false},
		"another domain":     {trust.Trust{Kind: trust.Client, Machine: "n3.test"}, false},
		"a longer name":      {trust.Trust{Kind: trust.Client, Machine: "n33"}, false},
		"no name":            {trust.Trust{Kind: trust.Client}, false},
		"the one to keep":    {trust.Trust{Kind: trust.Client, ID: "console", Machine: "n3"}, false},
		"a later password":   {trust.Trust{Kind: trust.Client, Machine: "n3", Since: e.At.Add(1)}, false},
		"an authority":       {trust.Trust{Kind: trust.Authority, Machine: "n3"}, false},
	} {
		if tc.ID == "" {
			tc.ID = "some"
		}
		if got := e.Concerns(tc.Trust); got != tc.ends {
			t.Errorf("%s: ends=%t", name, got)
		}
	}
}

func TestMerge(t *testing.T) {
	t.Parallel()
	at := func(s int64) time.Time { return time.Unix(s, 0) }
	got := trust.Merge(trust.Merge(nil, "n1", []trust.Trust{{ID: "a", From: []string{"x"}, Since: at(2),
		Until: at(8)}}),
		"n2", []trust.Trust{{ID: "a", From: []string{"y", "x"}, Since: at(1), Until: at(9), Renews: true}})
	want := []trust.Trust{
		{ID: "a", From: []string{"x", "y"}, Since: at(1), Until: at(9), Renews: true, Nodes: []string{"n1", "n2"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestPasswords(t *testing.T) {
	t.Parallel()
	doc, err := xmldoc.Parse("",
		[]byte(`<cluster name="c"><totem token="9"/><fencedevices><fencedevice name="vm" login="me" passwd="hush"/>
<fencedevice name="pdu" passwd_script="/x"/></fencedevices><rm><netfs name="share" options="ro,password=hush"/></rm>
</cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"fencedevice pdu: passwd_script", "fencedevice vm: passwd", "netfs share: options"}
	if diff := cmp.Diff(want, trust.Passwords(doc)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
