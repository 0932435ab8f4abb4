package server

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"testing"

	"github.com/haobox/haobox/internal/console/ricci"
)

func TestOriginOf(t *testing.T) {
	t.Parallel()
	s := &session{certs: []*x509.Certificate{{Subject: pkix.Name{CommonName: `luci@a", user "b`}}}}
	client := "from 10.0.0.1, certificate 1, " + s.names(&ricci.Request{User: "fred as root"})
	got := originOf(context.WithValue(t.Context(), clientKey{}, client))
	if got.By != "fred as root" || got.Command != `ricci for luci@a", user "b` {
		t.Errorf("%s: %+v", client, got)
	}
}
