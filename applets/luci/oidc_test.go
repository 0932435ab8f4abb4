//go:build linux

package luci

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"github.com/coreos/go-oidc/v3/oidc/oidctest"
	"golang.org/x/oauth2"

	"github.com/haobox/haobox/platform/sizelimit"
)

// fakeProvider vouches for whatever the test wants, and takes a code any number of times.
type fakeProvider struct {
	*httptest.Server
	c   *console
	key ed25519.PrivateKey

	mu sync.Mutex
	// asked is the last request for a login. claims replace those of a good token.
	asked  url.Values
	claims claims
	forge  func(claims string) string
	// status is the answer to everything, if it is set.
	status    int
	noRefresh bool
	// groupsAt is the path at which the provider tells the groups that a token has left out.
	groupsAt string
}

func newProvider(c *console) *fakeProvider {
	p := &fakeProvider{c: c, key: ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))}
	keys := &oidctest.Server{Algorithms: []string{oidc.EdDSA, "none", "HS256"},
		PublicKeys: []oidctest.PublicKey{{PublicKey: p.key.Public(), KeyID: "k", Algorithm: oidc.EdDSA}}}
	p.Server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.mu.Lock()
		defer p.mu.Unlock()
		switch {
		case p.status != 0:
			http.Error(w, "client-"+hush, p.status)
		case r.URL.Path == "/auth":
			p.asked = r.URL.Query()
			http.Redirect(w, r, address(p.asked.Get("redirect_uri"), "state", p.asked.Get("state"), "code", "good"),
				http.StatusFound)
		case r.URL.Path == "/token":
			p.token(w, r)
		case r.URL.Path == "/userinfo":
			_, _ = io.WriteString(w, `{"sub":"1"}`)
		case r.URL.Path == p.groupsAt && r.Method == "POST" && r.Header.Get("Authorization") == "Bearer a":
			_, _ = io.WriteString(w, `{"value":["other","ops"]}`)
		case r.URL.Path == "/.well-known/openid-configuration":
			_ = json.NewEncoder(w).Encode(claims{"issuer": p.URL, "authorization_endpoint": p.URL + "/auth",
				"token_endpoint": p.URL + "/token", "jwks_uri": p.URL + "/keys",
				"userinfo_endpoint": p.URL + "/userinfo", "id_token_signing_alg_values_supported": keys.Algorithms})
		default:
			keys.ServeHTTP(w, r)
		}
	}))
	c.t.Cleanup(p.Close)
	keys.SetIssuer(p.URL)
	c.trust(p.Server, p.URL)
	return p
}

// trust gives luci a provider, whose group ops may see all clusters.
func (c *console) trust(server *httptest.Server, issuer string) {
	c.OIDC = &OIDC{Issuer: issuer, ClientID: "luci", Secret: "client-" + hush, RedirectURL: c.url + CallbackPath,
		NameClaim: "name", GroupsClaim: "groups", Transport: server.Client().Transport}
	c.give("oidc-group:ops", "viewer")
}

func (p *fakeProvider) token(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("refresh_token") == "" &&
		oauth2.S256ChallengeFromVerifier(r.FormValue("code_verifier")) != p.asked.Get("code_challenge") {
		http.Error(w, "wrong verifier", http.StatusBadRequest)
		return
	}
	all := claims{"iss": p.URL, "aud": "luci", "sub": "1", "name": "ann", "groups": []string{"ops"},
		"nonce": p.asked.Get("nonce"), "exp": p.c.clock.Now().Add(time.Minute).Unix()}
	maps.Copy(all, p.claims)
	text := string(must(json.Marshal(all)))
	answer := map[string]string{
		"access_token": "a", "refresh_token": "r", "id_token": oidctest.SignIDToken(p.key, "k", oidc.EdDSA, text),
	}
	if p.forge != nil {
		answer["id_token"] = p.forge(text)
	}
	if p.noRefresh {
		delete(answer, "refresh_token")
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(answer)
}

func (p *fakeProvider) set(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims, p.forge, p.status, p.noRefresh = nil, nil, 0, false
	change()
}

func (p *fakeProvider) says(c claims) *fakeProvider { p.set(func() { p.claims = c }); return p }

func (p *fakeProvider) login() *browser {
	return p.c.browser().open("/about").click("Log In with OpenID Connect")
}

// wayBack begins a login, and returns the address to which the provider sends the browser.
func (b *browser) wayBack(next string) string {
	there := b.send("GET", address(oidcPath, "next", next), "").Header.Get("Location")
	return b.send("GET", there, "").Header.Get("Location")
}

func TestOIDC_RefusesForgedAndForeignTokens(t *testing.T) {
	c := newConsole(t)
	p := newProvider(c)
	encode := func(text string) string { return base64.RawURLEncoding.EncodeToString([]byte(text)) }
	for name, change := range map[string]func(){
		"another issuer":      func() { p.claims = claims{"iss": "https://example.org"} },
		"another client":      func() { p.claims = claims{"aud": "other"} },
		"asked by another":    func() { p.claims = claims{"azp": "other"} },
		"shared with another": func() { p.claims = claims{"aud": []string{"luci", "other"}} },
		"another login":       func() { p.claims = claims{"nonce": "old"} },
		"no nonce":            func() { p.claims = claims{"nonce": nil} },
		"nobody":              func() { p.claims = claims{"sub": ""} },
		"expired":             func() { p.claims = claims{"exp": c.clock.Now().Unix() - 1} },
		"too large": func() {
			p.claims = claims{"more": strings.Repeat("x", sizelimit.ProviderReply.Max())}
		},
		"no token": func() { p.forge = func(string) string { return "" } },
		"not signed": func() {
			p.forge = func(c string) string { return encode(`{"alg":"none"}`) + "." + encode(c) + "." }
		},
		"another key": func() {
			p.forge = func(c string) string {
				return oidctest.SignIDToken(ed25519.NewKeyFromSeed(p.key[32:]), "k", oidc.EdDSA, c)
			}
		},
		"the public key as a secret": func() {
			p.forge = func(c string) string { return oidctest.SignIDToken([]byte(p.key[32:]), "k", "HS256", c) }
		},
	} {
		p.set(change)
		if !strings.Contains(textOf(p.login().doc), "did not work") || len(c.pruneLogins()) > 0 {
			t.Fatalf("a token was not refused: %s", name)
		}
	}
	worked := slices.DeleteFunc(c.audited(), func(e string) bool { return strings.HasSuffix(e, "!") })
	if len(worked) != 1 || len(c.stored("users")) != 1 || len(c.relying.usedNonces) > 0 {
		t.Errorf("strangers have left %q and %q", c.audited(), c.stored("users"))
	}
	p.says(nil).login().click("Continue").sees("oidc:ann", "Release")
}

func TestOIDC_BelongsToOneBrowserOnce(t *testing.T) {
	c := newConsole(t)
	newProvider(c)
	ann, eve := c.browser(), c.browser()
	const refused = "did not begin in this browser"
	eve.wayBack("/")
	back := ann.wayBack("//example.org")
	c.browser().open(back).sees(refused).open(CallbackPath + "?state=&code=good").sees(refused)
	eve.open(back).sees(refused)

	stolen := ann.client.Jar.Cookies(ann.at)
	res := ann.send("GET", back, "")
	if res.StatusCode != http.StatusOK || res.Header.Get("Refresh") != "0; url=/" {
		t.Errorf("the way back ends with %d, %v", res.StatusCode, res.Header)
	}
	ann.isIn()
	thief := c.browser()
	thief.client.Jar.SetCookies(thief.at, stolen)
	thief.open(back).sees(refused).isOut()

	eve.open(eve.wayBack("/") + "&iss=https://example.org").sees("did not work")
	back = eve.wayBack("/")
	c.clock.ahead.Add(int64(flowLimit + 1))
	eve.open(back).sees(refused)
	if cookie := eve.send("GET", oidcPath, "").
		Header.Get("Set-Cookie"); !strings.HasSuffix(cookie, "HttpOnly; Secure; SameSite=Lax") {
		t.Errorf("the cookie is %s", cookie)
	}
}

func TestOIDC_NamesGiveNothing(t *testing.T) {
	c := newConsole(t)
	p := newProvider(c)
	c.give("group:wheel", "admin")
	c.give("oidc-group:boss", "admin")
	p.says(claims{"groups": "boss"}).login().gets("200", "GET", "/admin", "")
	c.give("oidc:ann", "admin")
	for _, name := range []string{root, "ann", "../group:wheel"} {
		p.says(claims{"sub": name, "name": name, "groups": []string{"ops", "wheel"}}).login().isIn().
			gets("403", "GET", "/admin", "")
	}
	p.says(claims{"sub": "2", "groups": []string{"wheel", "group:wheel", "OPS"}}).login().
		sees("has a permission in luci")
	if last := c.audited()[len(c.audited())-1]; last != ": Log in with OpenID Connect!" {
		t.Errorf("the audit log ends with %q", last)
	}
	c.refuses("oidc:ann")

	// A new name does not get rid of a lock.
	check(t, c.updateUser("oidc:ann", false, func(u *user) error { u.Locked = true; return nil }))
	p.says(claims{"name": "new"}).login().sees("locked in luci").isOut()
}

func TestOIDC_LoginEndsWithTheProvidersWord(t *testing.T) {
	c := newConsole(t)
	p := newProvider(c)
	for _, change := range []func(){
		func() { p.status = http.StatusBadRequest },
		func() { p.claims = claims{"groups": []string{}} },
		func() { p.claims = claims{"sub": "2"} },
	} {
		b := p.says(nil).login()
		c.clock.ahead.Add(int64(2 * time.Minute))
		c.recheck(t.Context())
		p.set(func() { p.status = http.StatusServiceUnavailable })
		c.recheck(t.Context())
		b.isIn()
		p.set(change)
		c.recheck(t.Context())
		b.isOut()
	}
	p.set(func() { p.noRefresh = true })
	b := p.login().isIn()
	c.clock.ahead.Add(int64(time.Minute + 1))
	b.post("/preferences", url.Values{"theme": {"dark"}}).click("Send the Form").sees("Your login has ended")

	// The form waits in its tab.
	other := *b
	other.click("Log In with OpenID Connect")
	b.click("Send the Form")
	if must(c.user("oidc:ann")).Theme != "dark" {
		t.Errorf("the form is lost: %s", textOf(b.doc))
	}
}

func TestOIDC_TooManyGroups(t *testing.T) {
	c := newConsole(t)
	p := newProvider(c)
	other := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		t.Error("the access token has gone to another server")
	}))
	defer other.Close()
	overage := func(endpoint, groupsAt string) *fakeProvider {
		p.set(func() {
			p.groupsAt, p.claims = groupsAt, claims{"groups": nil, "_claim_names": claims{"groups": "src1"},
				"_claim_sources": claims{"src1": claims{"endpoint": endpoint}}}
		})
		return p
	}
	overage(p.URL+"/many", "").login().sees("too many groups").isOut()
	overage(other.URL+"/many", ownGroupsPath).login().isIn()
	b := overage(p.URL+"/many", "/many").login().isIn()

	// Groups that are unknown for a while have not changed.
	overage(p.URL+"/many", "")
	c.recheck(t.Context())
	b.isIn()

	// A permission of one's own needs no group.
	c.give("oidc:ann", "create_cluster")
	own := p.login().isIn()
	for range 2 {
		b.isIn()
		own.isIn()
		c.recheck(t.Context())
		c.clock.ahead.Add(int64(unconfirmedLimit / 2))
	}
	c.recheck(t.Context())
	b.isOut()
	own.isIn()
}

func TestOIDC_ProviderIsDown(t *testing.T) {
	c := newConsole(t)
	p := newProvider(c)
	p.Close()
	p.login().sees("did not work").login(root, userPassword).sees("Release")

	p = newProvider(c)
	p.login().sees("did not work") // Strangers do not make luci ask again and again.
	c.clock.ahead.Add(int64(providerPause))
	p.login().isIn()
}

func TestClaims_Get(t *testing.T) {
	t.Parallel()
	all := claims{"a.b": "dot", "realm": map[string]any{"roles": []any{"x", 7, "y"}}, "n": 7}
	for name, want := range map[string][]string{
		"a.b": {"dot"}, "realm.roles": {"x", "y"}, "realm": nil, "n": nil, "n.x": nil,
	} {
		if got := all.get(name); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
