package server

import (
	"crypto"
	"crypto/x509"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
)

func TestGrant(t *testing.T) {
	atDoor(t, func(t *testing.T, d *door) {
		huge := issue("huge", nil, func(c *x509.Certificate, _ *crypto.Signer) {
			c.SubjectKeyId = make([]byte, maxCertFile)
		})
		before := d.state()
		for _, der := range [][]byte{[]byte("junk"), huge.Leaf.Raw} {
			if d.Clients.Grant(der, time.Now()) == nil {
				t.Errorf("%d bytes were taken that the listener cannot read", len(der))
			}
		}
		check(t, d.Clients.Grant(luci.Leaf.Raw, time.Now())) // It is trusted already.
		if diff := cmp.Diff(before, d.state()); diff != "" {
			t.Errorf("(-before +after):\n%s", diff)
		}
		for range 2 {
			check(t, d.Clients.Grant(stranger.Leaf.Raw, time.Now()))
			if by := d.trustIn(stranger).By; by != "haobox luci enable" {
				t.Errorf("it is trusted by %q", by)
			}
			d.end(trust.Revocation{ID: trust.ID(stranger.Leaf.Raw)})
			d.knows("revoked", stranger, false)
		}
	})
}
