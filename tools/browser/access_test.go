//go:build browser

// This file tests that luci locks nobody out. Each test has a luci of its own, without clusters.

package browser

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
)

const accessPassword = "let me in"

// luciState is the state folder of a luci.
type luciState struct {
	t   *testing.T
	dir string
}

func newLuciState(t *testing.T) luciState { return luciState{t, t.TempDir()} }

// run runs a command of luci. One that asks for a password gets accessPassword.
func (s luciState) run(args ...string) string {
	s.t.Helper()
	cmd := exec.Command(*haobox, append([]string{"luci", "--state", s.dir}, args...)...)
	cmd.Stdin, cmd.Stderr = strings.NewReader(accessPassword+"\n"), os.Stderr
	out, err := cmd.Output()
	check(s.t, err)
	return strings.TrimSpace(string(out))
}

// visit starts luci, and opens its login page. Later options replace earlier ones.
func (s luciState) visit(options ...string) (u *user, pid int) {
	args := append([]string{"luci", "--state", s.dir, "--listen", "127.0.0.1:0"}, options...)
	out, pid := serve(s.t, "https://", args...)
	u = newUser(s.t, demo{luci: regexp.MustCompile(`https://[^/]+`).FindString(out)})
	u.open(u.luci)
	return u, pid
}

// callAbout calls the API on a new connection, and returns the answer without its body.
func (u *user) callAbout(token string) *http.Response {
	u.Helper()
	req, err := http.NewRequest("GET", u.luci+"/api/v1/about", nil)
	check(u, err)
	req.Header.Set("Authorization", "Bearer "+token)
	way := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	res, err := way.RoundTrip(req)
	check(u, err)
	res.Body.Close()
	return res
}

// valueOf returns the text that a script gives.
func (u *user) valueOf(script string) string {
	u.Helper()
	text, err := u.evaluate(script)
	check(u, err)
	return text
}

// pressMouse clicks so many times on the middle of an element, as a real mouse does.
func (u *user) pressMouse(selector string, clicks int) {
	u.Helper()
	var at struct{ X, Y float64 }
	check(u, json.Unmarshal([]byte(u.valueOf(fmt.Sprintf(`(({x, y, width, height}) =>
		JSON.stringify({X: x + width / 2, Y: y + height / 2}))(document.querySelector(%q).getClientRects()[0])`,
		selector))), &at))
	for n := 1; n <= clicks; n++ {
		check(u, chromedp.Do(u.tab, chromedp.MouseClickXY(at.X, at.Y, chromedp.ClickCount(n))))
	}
}

func TestLockedOut_FirstAdministrator(t *testing.T) {
	s := newLuciState(t)
	s.run("--set-password", "root")
	u, _ := s.visit()
	u.logIn("root", accessPassword)

	// Debian has the account and the group daemon, without a password.
	for _, tc := range []struct{ button, label, name, cause string }{
		{"Add a User", "User to Add", "daemon", "has no password"},
		{"Add a Group", "Group to Add", "whee1", "no such group"},
		{"Add a Group", "Group to Add", "daemon", "no member who can log in"},
		{"Add a User", "User to Add", "clusteradn", "is missing"},
	} {
		u.click("Admin", tc.button)
		u.fill(tc.label, tc.name)
		u.click("Submit")
		u.tick("Luci Administrator")
		u.click("Submit")
		u.seeAtLabel("Luci Administrator", tc.cause)
	}
	u.examine("A first administrator is refused")

	// The tick has stayed, so a password is all that is missing.
	u.fill("New Password", accessPassword)
	u.click("Submit")
	u.logIn("clusteradn", accessPassword)
	u.click("Admin")
	u.see("clusteradn Luci Administrator")
}

func TestLockedOut_UntickedRightThatStays(t *testing.T) {
	s := newLuciState(t)
	s.run("--set-password", "admin", "--admin")
	s.run("--set-password", "ann")
	check(t, os.MkdirAll(s.dir+"/clusters", 0o700))
	check(t, os.WriteFile(s.dir+"/clusters/shop.json", []byte(`{"name":"shop"}`), 0o600))
	s.run("--grant", "ann", "operator", "shop.service_cmd")
	u, _ := s.visit()
	u.logIn("admin", accessPassword)
	u.click("Admin", "ann")
	u.see("User ann")
	u.valueOf(`document.getElementById("f-shop.service_cmd").click(), ""`)
	u.click("Submit")
	u.seeAtLabel("Start, Stop, and Move Services", "through the role operator")
	u.fill("Role for All Clusters", "Viewer")
	u.click("Submit")
	u.see("ann Viewer None")
}

func TestLockedOut_NoSuccessWithoutEffect(t *testing.T) {
	s := newLuciState(t)
	s.run("--set-password", "admin", "--admin")
	s.run("--grant", "group:daemon", "viewer")
	u, _ := s.visit()
	u.logIn("admin", accessPassword)
	const lock, password = `{"locked":true}`, `{"password":"something new"}`
	token := s.run("--add-token", "admin")
	for _, name := range []string{"group:daemon", "root", "admin"} {
		u.callAPI("409", token, "POST", "/users/"+name, lock)
	}
	for _, name := range []string{"group:daemon", "root"} {
		u.callAPI("409", token, "POST", "/users/"+name, password)
	}
	u.click("Admin", "Audit Log")
	u.searchAudit("Words", "with token")
	const not = "(Refused|Failed) .*"
	u.seeRows(not+"root cannot log in", not+"cannot have a password", not+"cannot lock yourself",
		not+"root cannot be locked", not+"a group cannot be locked")
}

func TestLockedOut_Tokens(t *testing.T) {
	s := newLuciState(t)
	s.run("--set-password", "admin", "--admin")
	u, _ := s.visit()
	u.logIn("admin", accessPassword)
	u.click("Tokens")
	u.fill("What It Is For", "forgotten")
	u.click("Make Token")
	u.see("Your New Token")
	u.examine("A new token")

	u.pressMouse(".token code", 3)
	token := u.valueOf(`getSelection().toString()`)
	if !regexp.MustCompile(`^haobox_\w+$`).MatchString(token) || u.callAbout(token).StatusCode != http.StatusOK {
		t.Fatalf("a triple click has selected %q", token)
	}
	u.valueOf(`getSelection().empty(), ""`)
	u.pressMouse(".token button", 1)
	u.see("Copied")

	check(t, chromedp.Do(u.tab, chromedp.Reload()))
	u.see("^(?!.*haobox_).*forgotten")
	if list := s.run("--list-tokens"); strings.Count(list, "forgotten") != 1 {
		t.Errorf("after a reload, the tokens are:\n%s", list)
	}
	u.pressMouse("#f-name", 1)
	_, err := chromedp.Call(u.tab, input.DispatchKeyEvent,
		input.DispatchKeyEventParams{Type: "keyDown", Commands: []string{"paste"}})
	check(t, err)
	if pasted := u.valueOf(`document.getElementById("f-name").value`); pasted != token {
		t.Errorf("Copy has copied %q, want %q", pasted, token)
	}

	u.click("Revoke: forgotten")
	u.see("Revoked forgotten")
	for range 10 {
		if status := u.callAbout(token).StatusCode; status != http.StatusUnauthorized {
			t.Errorf("the revoked token gets %d", status)
		}
	}
	if status := u.callAbout("  " + s.run("--add-token", "admin") + " ").StatusCode; status != http.StatusOK {
		t.Errorf("a valid token gets %d", status)
	}
	stranger := newUser(t, u.demo)
	stranger.open(u.luci)
	stranger.logIn("admin", accessPassword)
}

// The certificate has expired, and lacks the machine's name and other addresses.
func TestLockedOut_Certificate(t *testing.T) {
	s := newLuciState(t)
	s.run("--set-password", "admin", "--admin")
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	template := &x509.Certificate{NotBefore: time.Now().AddDate(-3, 0, 0), NotAfter: time.Now().AddDate(0, 0, -1),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	old, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	check(t, err)
	file := s.dir + "/certs/host.pem"
	check(t, os.WriteFile(file, fmt.Appendf(nil, "# Made by luci, which renews it, for old 127.0.0.1\n%s%s",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: old}),
		pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})), 0o600))
	u, pid := s.visit()
	showsOld := func() bool { return string(u.callAbout("").TLS.PeerCertificates[0].Raw) == string(old) }
	check(t, syscall.Kill(pid, syscall.SIGHUP))
	u.logIn("admin", accessPassword)
	u.see("host.pem expired on .* remove the file")
	if !showsOld() {
		t.Fatal("the certificate has changed, although nobody has asked")
	}

	check(t, os.Remove(file))
	check(t, syscall.Kill(pid, syscall.SIGHUP))
	for began := time.Now(); showsOld(); time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > *patience {
			t.Fatal("luci has made no new certificate")
		}
	}
	u.click("Logout")
	u.logIn("admin", accessPassword)
	u.see("^(?!.*expired).*All Clusters")
}

// entra plays Microsoft Entra ID for a user with more than 200 groups. Its Graph refuses until consented is set.
func entra(t *testing.T, consented *atomic.Bool) *httptest.Server {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	check(t, err)
	encode, mux := base64.RawURLEncoding.EncodeToString, http.NewServeMux()
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	answer := func(path string, text func(*http.Request) string) {
		mux.HandleFunc(path, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, text(r))
		})
	}
	answer("/.well-known/openid-configuration", func(*http.Request) string {
		return strings.ReplaceAll(`{"issuer":"@","authorization_endpoint":"@/auth","token_endpoint":"@/token",
			"jwks_uri":"@/keys","userinfo_endpoint":"@/userinfo"}`, "@", server.URL)
	})
	answer("/keys", func(*http.Request) string {
		return fmt.Sprintf(`{"keys":[{"kty":"RSA","n":%q,"e":"AQAB"}]}`, encode(key.N.Bytes()))
	})
	answer("/userinfo", func(*http.Request) string { return `{"sub":"ann"}` })
	mux.HandleFunc("/auth", func(w http.ResponseWriter, r *http.Request) { // The code is the nonce.
		http.Redirect(w, r, fmt.Sprintf("%s?state=%s&code=%s",
			r.FormValue("redirect_uri"), r.FormValue("state"), r.FormValue("nonce")), http.StatusFound)
	})
	answer("/token", func(r *http.Request) string {
		claims := fmt.Appendf(nil, `{"iss":%q,"aud":"luci","sub":"ann","nonce":%q,"exp":%d,
			"_claim_names":{"groups":"src1"},"_claim_sources":{"src1":{"endpoint":"%[1]s/getMemberObjects"}}}`,
			server.URL, r.FormValue("code"), time.Now().Add(time.Hour).Unix())
		text := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(claims)
		sum := sha256.Sum256([]byte(text))
		signature, _ := rsa.SignPKCS1v15(nil, key, crypto.SHA256, sum[:]) // luci refuses a bad one.
		return fmt.Sprintf(`{"access_token":"a","id_token":"%s.%s"}`, text, encode(signature))
	})
	mux.HandleFunc("POST /getMemberObjects", func(w http.ResponseWriter, _ *http.Request) {
		if !consented.Load() {
			w.WriteHeader(http.StatusForbidden)
			return
		}
		io.WriteString(w, `{"value":[`+strings.Repeat(`"other",`, 200)+`"ops"]}`)
	})
	return server
}

func TestLockedOut_ManyGroups(t *testing.T) {
	s, consented := newLuciState(t), new(atomic.Bool)
	s.run("--grant", "oidc-group:strangers", "admin")
	provider, authority := entra(t, consented), t.TempDir()+"/id.pem"
	check(t, os.WriteFile(authority,
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: provider.Certificate().Raw}), 0o644))
	free, err := net.Listen("tcp", "127.0.0.1:0") // The provider must be told luci's port.
	check(t, err)
	free.Close()
	u, _ := s.visit("--listen", free.Addr().String(), "--oidc-issuer", provider.URL, "--oidc-ca", authority,
		"--oidc-client-id", "luci", "--oidc-redirect-url", "https://"+free.Addr().String()+"/login/oidc/callback")
	u.click("Log In with OpenID Connect")
	u.see("too many groups")
	consented.Store(true)
	u.click("Log In with OpenID Connect")
	u.see("nor any of the user's groups has a permission")
	s.run("--grant", "oidc-group:ops", "admin")
	u.click("Log In with OpenID Connect")
	u.see("Admin .*oidc:ann Logout")
	u.click("Admin", "Audit Log")
	u.searchAudit("Result", "Refused")
	u.seeRows("Log in with OpenID Connect Refused .*has a permission in luci",
		"Log in with OpenID Connect Refused .*getMemberObjects: 403")
}
