//go:build linux && system

package luci

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
)

const glewlwydConf = `port=%d
bind_address="127.0.0.1"
external_url=%q
login_url="login.html"
api_prefix="api"
log_mode="console"
log_level="WARNING"
cookie_secure=1
admin_scope="g_admin"
profile_scope="g_profile"
user_module_path="/usr/lib/glewlwyd/user"
client_module_path="/usr/lib/glewlwyd/client"
user_auth_scheme_module_path="/usr/lib/glewlwyd/scheme"
plugin_module_path="/usr/lib/glewlwyd/plugin"
hash_algorithm="SHA512"
database={type="sqlite3"; path="db";}
`

// startGlewlwyd runs Debian's provider behind a proxy with TLS. Its users can have groups.
func startGlewlwyd(t *testing.T) *httptest.Server {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: l.Addr().String()})
	proxy.ErrorLog = log.New(io.Discard, "", 0)
	front, dir := httptest.NewTLSServer(proxy), t.TempDir()
	t.Cleanup(front.Close)
	check(t, os.WriteFile(dir+"/conf", fmt.Appendf(nil, glewlwydConf, l.Addr().(*net.TCPAddr).Port, front.URL), 0o600))
	schema := string(must(os.ReadFile("/usr/share/dbconfig-common/data/glewlwyd/install/sqlite3")))
	schema = strings.Replace(schema, `"picture":`, `"groups":{"multiple":true,"read":true,"write":true},"picture":`, 1)
	db := exec.Command("sqlite3", dir+"/db")
	db.Stdin = strings.NewReader("PRAGMA synchronous=OFF;\n" + schema)
	check(t, db.Run())

	cmd, out := exec.CommandContext(t.Context(), "glewlwyd", "--config-file=conf"), &platformtest.Buffer{}
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, out, out
	l.Close()
	check(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(out)
		}
	})
	platformtest.Eventually(t, "glewlwyd", func() error {
		conn, err := net.Dial("tcp", l.Addr().String())
		if err == nil {
			conn.Close()
		}
		return err
	})
	return front
}

// providerKey returns a P-256 key whose coordinates do not begin with a zero byte. glewlwyd 2.7.5 would publish such a
// coordinate too short, and nobody could log in; see tools/findings/rhonabwy-shortens-a-coordinate.sh.
func providerKey() tls.Certificate {
	for {
		pair := newTLS().Certificates[0]
		public := must(x509.ParseCertificate(pair.Certificate[0])).RawSubjectPublicKeyInfo // it ends with x and y
		if public[len(public)-64] != 0 && public[len(public)-32] != 0 {
			return pair
		}
	}
}

// TestOIDC_Glewlwyd logs in with a real provider, which then takes a group away, and revokes the tokens.
func TestOIDC_Glewlwyd(t *testing.T) {
	testskip.IfForeign(t, "needs glewlwyd")
	c := newConsole(t)
	front := startGlewlwyd(t)
	call := func(b *browser, method, path, format string, args ...any) {
		t.Helper()
		req := must(http.NewRequest(method, front.URL+"/api/"+path, strings.NewReader(fmt.Sprintf(format, args...))))
		req.Header.Set("Content-Type", "application/json")
		b.load(b.client.Do(req))
		if b.status != http.StatusOK {
			t.Fatalf("%s %s: status %d: %s", method, path, b.status, textOf(b.doc))
		}
	}
	admin, issuer, pair := c.browser(), front.URL+"/api/oidc", providerKey()
	call(admin, "POST", "auth", `{"username":"admin","password":"password"}`)
	call(admin, "POST", "mod/plugin", `{"module":"oidc","name":"oidc","display_name":"oidc","parameters":{"iss":%q,
		"jwt-type":"ecdsa","jwt-key-size":"256","key":%q,"cert":%q,"jwks-show":true,
		"subject-type":"public","allowed-scope":["openid"],
		"access-token-duration":7200,"refresh-token-duration":7200,"code-duration":600,
		"refresh-token-one-use":"always",
		"auth-type-code-enabled":true,"auth-type-refresh-enabled":true,"pkce-allowed":true,
		"pkce-required":true,"name-claim":"mandatory",
		"claims":[{"name":"groups","user-property":"groups","type":"string","mandatory":true}]}}`, issuer,
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: must(x509.MarshalPKCS8PrivateKey(pair.PrivateKey))}),
		pem.EncodeToMemory(&pem.Block{
			Type: "PUBLIC KEY", Bytes: must(x509.ParseCertificate(pair.Certificate[0])).RawSubjectPublicKeyInfo,
		}))
	c.trust(front, issuer)
	call(admin, "POST", "client",
		`{"client_id":"luci","confidential":true,"client_secret":%q,"redirect_uri":[%q],"enabled":true,"scope":[],
		"authorization_type":["code","refresh_token"],"token_endpoint_auth_method":["client_secret_basic"]}`,
		c.OIDC.Secret, c.OIDC.RedirectURL)
	const ann = `{"username":"ann","name":"Ann Lee","scope":["openid"],"groups":[%s],"enabled":true%s}`
	call(admin, "POST", "user", ann, `"ops"`, `,"password":"ann-secret"`)

	// The provider's page for logins is a script that makes these two calls, and adds g_continue.
	b := c.browser()
	call(b, "POST", "auth", `{"username":"ann","password":"ann-secret"}`)
	call(b, "PUT", "auth/grant/luci", `{"scope":"openid"}`)
	login := func() *browser {
		return b.open(b.send("GET", c.url+oidcPath, "").Header.Get("Location") + "&g_continue")
	}
	login().sees("Welcome", "oidc:Ann_Lee").gets("403", "GET", "/admin", "")
	for range 2 { // Each refresh token is good once.
		c.recheck(t.Context())
	}
	if l := c.pruneLogins(); len(l) != 1 || l[0].renew == nil || must(l[0].renew(t.Context())).Groups == nil {
		t.Fatalf("the provider does not vouch for %+v", l)
	}

	call(admin, "PUT", "user/ann", ann, `"other"`, "")
	c.recheck(t.Context())
	b.isOut()
	login().sees("has a permission in luci")

	call(admin, "PUT", "user/ann", ann, `"ops","other"`, "")
	login().isIn()
	call(b, "DELETE", "oidc/token", "")
	c.recheck(t.Context())
	b.open(c.url).isOut()
}
