package truststore

import (
	"crypto"
	"crypto/x509"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/platform/sizelimit"
)

func TestGrant(t *testing.T) {
	onNode(t, func(t *testing.T, n *node) {
		huge := issue("huge", nil, func(c *x509.Certificate, _ *crypto.Signer) {
			c.SubjectKeyId = make([]byte, sizelimit.ClientCertificate.Max())
		})
		before := n.state()
		for _, der := range [][]byte{[]byte("junk"), huge.Leaf.Raw} {
			if n.Clients.Grant(der, time.Now()) == nil {
				t.Errorf("%d bytes were taken that the listener cannot read", len(der))
			}
		}
		check(t, n.Clients.Grant(luci.Leaf.Raw, time.Now())) // It is trusted already.
		if diff := cmp.Diff(before, n.state()); diff != "" {
			t.Errorf("(-before +after):\n%s", diff)
		}
		for range 2 {
			check(t, n.Clients.Grant(stranger.Leaf.Raw, time.Now()))
			if by := n.trustIn(stranger).By; by != "haobox cluster luci enable" {
				t.Errorf("it is trusted by %q", by)
			}
			n.end(trust.Revocation{ID: trust.ID(stranger.Leaf.Raw)})
			n.knows("revoked", stranger, false)
		}
	})
}
