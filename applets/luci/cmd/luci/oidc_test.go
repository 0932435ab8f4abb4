//go:build linux

package luci

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
)

func TestProvider_Options(t *testing.T) {
	t.Parallel()
	env, server := platformtest.NewEnv(t), httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	for name, text := range map[string][]byte{"/ca": ca, "/secret": []byte("\ufeffhush \r\n")} {
		if err := env.FS.WriteFile(name, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p, err := options{"oidc-issuer": server.URL, "oidc-client-id": "luci",
		"oidc-redirect-url": "https://luci.example/login/oidc/callback",
		"oidc-ca":           "/ca", "oidc-secret-file": "/secret",
		"oidc-scopes": "openid,groups offline_access"}.provider(env.Env)
	if err != nil || p.Secret != "hush" || !slices.Equal(p.Scopes, []string{"groups", "offline_access"}) {
		t.Fatalf("got %+v, %v", p, err)
	}
	res, err := (&http.Client{Transport: p.Transport}).Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	res.Body.Close()
}
