//go:build linux

package luci

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform/platformtest"
)

// program calls the API with a token.
type program struct {
	*browser
	token string
	// text is the last answer.
	text string
}

func (c *console) program(token string) *program { return &program{browser: c.browser(), token: token} }

// tokenOf adds a user with permissions for the cluster "c", and makes a token as the command line does.
func (c *console) tokenOf(name, limit string, may ...access.Permission) *program {
	c.t.Helper()
	check(c.t, c.updateUser(name, true, func(u *user) error {
		if may != nil {
			u.Clusters["c"] = may
		}
		return nil
	}))
	made, err := New(c.Options).AddToken(c.t.Context(), name, webapi.TokenRequest{Name: "test", Limit: limit})
	check(c.t, err)
	return c.program(made.Secret)
}

// call sends a request such as "GET /about", and returns the status. A path that begins with "c/" is in /clusters/.
func (p *program) call(request, body string) int {
	p.t.Helper()
	method, path, _ := strings.Cut(request, " ")
	if path[0] != '/' {
		path = "/clusters/" + path
	}
	req := must(http.NewRequest(method, p.address(webapi.Prefix+path), strings.NewReader(body)))
	if p.token != "" {
		req.Header.Set("Authorization", "Bearer "+p.token)
	}
	res, err := p.client.Do(req)
	check(p.t, err)
	defer res.Body.Close()
	p.text = string(must(io.ReadAll(res.Body)))
	if strings.Contains(p.text, "-"+hush) || strings.Contains(p.text, ":null") || res.Header.Get("Set-Cookie") != "" {
		p.t.Fatalf("the answer to %s has a password, a null or a cookie:\n%s", request, p.text)
	}
	return res.StatusCode
}

// gets is call that wants a status, and each text, or its absence if it begins with "!".
func (p *program) gets(status int, request, body string, texts ...string) *program {
	p.t.Helper()
	if got := p.call(request, body); got != status || !holds(p.text, texts) {
		p.t.Fatalf("%s: want %d with %q, got %d with\n%s", request, status, texts, got, p.text)
	}
	return p
}

// field returns a text in the last answer.
func (p *program) field(name string) string {
	var all map[string]any
	check(p.t, json.Unmarshal([]byte(p.text), &all))
	return fmt.Sprint(all[name])
}

func TestTokens_Page(t *testing.T) {
	c := newConsole(t)
	b := c.as("ann").click("Tokens").fill("What It Is For", "laptop", "Days Until It Expires", "400").
		click("Make Token").sees("from 1 to 366 days").fill("Days Until It Expires", "2").click("Make Token")
	secret := regexp.MustCompile(`haobox_\w+`).FindString(textOf(b.doc))
	p := c.program(secret).gets(200, "GET /about", "", `"user":"ann"`, `"name":"laptop"`)
	b.click("Done").sees("laptop", "just now", "!"+secret)
	for name, text := range c.state() {
		if strings.Contains(text, secret[len(secret)-20:]) {
			t.Errorf("%s has the secret", name)
		}
	}
	id, expires := c.Tokens()[0].ID, c.Tokens()[0].Expires
	c.tokenOf("bob", "").gets(200, "GET /tokens", "", "!laptop").gets(409, "POST /tokens/revoke", `{"id":"`+id+`"}`)

	// A token cannot outlive itself through another one.
	p.gets(200, "POST /tokens", `{"name":"child","days":300}`, expires.Format(time.DateOnly))
	child := c.program(p.field("secret")).gets(200, "GET /about", "").gets(409, "POST /tokens", `{"name":"x"}`)
	b.open("/tokens").click("Revoke: laptop").sees("Revoked laptop", "!child")
	p.gets(401, "GET /about", "")
	child.gets(401, "GET /about", "")
	log := string(must(c.Env.FS.ReadFile(c.auditFile())))
	if !holds(log, []string{"Make token " + id, "with token " + id, "Revoke token " + id, "!" + secret}) {
		t.Errorf("the audit log is\n%s", log)
	}
}

func TestTokens_EndWithTheirAccount(t *testing.T) {
	t.Parallel()
	change := func(f func(*user)) func(*console) {
		return func(c *console) {
			check(c.t, c.updateUser("ann", false, func(u *user) error { f(u); return nil }))
		}
	}
	system := func(a Account) func(*console) {
		return func(c *console) {
			c.accounts.all.Store("ann", &a)
			c.clock.ahead.Add(int64(recheckInterval))
		}
	}
	for name, end := range map[string]func(*console){
		"expiry":         func(c *console) { c.clock.ahead.Add(int64(91 * 24 * time.Hour)) },
		"revoked":        func(c *console) { check(c.t, New(c.Options).RevokeToken(c.Tokens()[0].ID)) },
		"lock":           change(func(u *user) { u.Locked = true }),
		"new password":   change(func(u *user) { _ = u.setPassword(userPassword) }),
		"deleted":        func(c *console) { check(c.t, c.Env.FS.Remove(c.file("users", "ann"))) },
		"account closed": system(Account{}),
		"another owner":  system(Account{Open: true, Stamp: "other"}),
	} {
		t.Run(name, func(t *testing.T) {
			c := newConsole(t)
			p := c.tokenOf("ann", "").gets(200, "GET /about", "")
			end(c)
			p.gets(401, "GET /about", "")
			if left := c.stored("tokens"); len(left) > 0 {
				t.Errorf("the token could come back: %v", left)
			}
		})
	}
}

func TestTokens_FollowTheAccount(t *testing.T) {
	c := newConsole(t)
	check(t, c.Grant("group:admins", []string{"admin"}, true))
	later := func(d time.Duration) { c.clock.ahead.Add(int64(d)) }
	c.accounts.join("ann", "admins")
	p := c.tokenOf("ann", "").gets(200, "GET /users", "")
	c.accounts.join("ann")
	later(recheckInterval)
	p.gets(403, "GET /users", "")

	// No answer is neither good nor bad.
	c.accounts.all.Store("ann", (*Account)(nil))
	later(recheckInterval)
	p.gets(200, "GET /about", "")
	later(unconfirmedLimit)
	p.gets(503, "GET /about", "")
	c.accounts.join("ann")
	later(recheckInterval)
	p.gets(200, "GET /about", "")
}

// A viewer's token may send a POST only for an operation that changes nothing.
func TestTokens_ViewerOnlyReads(t *testing.T) {
	d := newAuditor(t)
	for _, readOnly := range []bool{true, false} {
		r := d.newRequest(nil, httptest.NewRequest("POST", "/", nil))
		r.user, r.api = &user{limit: "viewer"}, &apiCall{readOnly: readOnly}
		if refused := (apiRequest{r}).exceedsTokenLimit(); refused == readOnly {
			t.Errorf("the operation only reads: %t; it is refused: %t", readOnly, refused)
		}
	}
}

func TestTokens_GuessesAreLimited(t *testing.T) {
	c := newConsole(t)
	used, fresh := c.tokenOf("ann", "").gets(200, "GET /about", ""), c.tokenOf("bob", "")
	guesser := c.program(fresh.token[:len(fresh.token)-1] + "0")
	for range gate.NetworkBurst {
		guesser.gets(401, "GET /about", "")
	}
	guesser.gets(429, "GET /about", "")
	fresh.gets(200, "GET /about", "")
	used.gets(200, "GET /about", "")
	c.browser().open("/").login("ann", userPassword).isIn()
	c.clock.ahead.Add(int64(gate.NetworkInterval))
	guesser.gets(401, "GET /about", "")
}

func TestTokens_EndedOneBlocksOnlyItself(t *testing.T) {
	c := newConsole(t)
	expired := c.tokenOf("ann", "")
	c.clock.ahead.Add(int64(91 * 24 * time.Hour))
	revoked := c.tokenOf("ann", "")
	check(t, c.RevokeToken(strings.Split(revoked.token, "_")[1]))
	for range 2 * gate.NetworkBurst {
		expired.gets(401, "GET /about", "")
		revoked.gets(401, "GET /about", "")
	}
	c.tokenOf("ann", "").gets(200, "GET /about", "")
	c.browser().open("/").login("ann", userPassword).isIn()
}

func TestTokens_BlanksAreHarmless(t *testing.T) {
	c := newConsole(t)
	secret := c.tokenOf("ann", "").token
	c.program("  "+secret+"\t\u00a0").gets(200, "GET /about", "")
	c.program(secret+" more").gets(401, "GET /about", "")
}

func TestAPI_BodyFromAnEditor(t *testing.T) {
	c := newConsole(t)
	p := c.tokenOf("ann", "")
	for name, body := range platformtest.Saved("{\n\"theme\": \"dark\"\n}\n") {
		p.gets(200, "POST /preferences", `{"theme":"light"}`).gets(200, "POST /preferences", body)
		if theme := must(c.user("ann")).Theme; theme != "dark" {
			t.Errorf("%s: the theme is %q", name, theme)
		}
	}
}

func TestTokens_ReloadMakesNoSecond(t *testing.T) {
	c := newConsole(t)
	b := c.as("ann").click("Tokens").fill("What It Is For", "laptop", "Days Until It Expires", "0").click("Make Token")
	b.faultAt("days", "from 1 to 366").fill("Days Until It Expires", "1")
	b.gets("303 /tokens", "POST", "/tokens", b.values(b.find(b.doc, "Make Token", "button")).Encode())
	b.open("/tokens").sees(tokenPrefix).open("/tokens").sees("laptop", "!"+tokenPrefix)
	if n := len(c.Tokens()); n != 1 {
		t.Errorf("there are %d tokens", n)
	}
}

// faultAt checks that a field is marked, with an error that has the text.
func (b *browser) faultAt(name, text string) *browser {
	b.t.Helper()
	marked := attr(b.find(b.doc, "f-"+name, "input", "select"), "aria-invalid") == "true"
	if !marked || !strings.Contains(textOf(b.find(b.doc, "h-"+name, "small")), text) {
		b.t.Fatalf("want %q at the field %s in:\n%s", text, name, textOf(b.doc))
	}
	return b
}

func TestAPI_Administers(t *testing.T) {
	c := newConsole(t)
	check(t, c.SetPassword("admin", userPassword, true))
	p := c.tokenOf("admin", "")
	p.gets(200, "POST /users", `{"name":"ann","password":"`+userPassword+`"}`)
	p.gets(409, "POST /users", `{"name":"ann"}`, "already exists")
	p.gets(200, "POST /groups", `{"name":"ops"}`)
	p.gets(200, "POST /users/group:ops/grant", `{"permissions":["operator","create_cluster"]}`)
	p.gets(409, "POST /users/admin/revoke", `{"permissions":["admin"]}`, "from yourself")
	p.gets(200, "GET /users", "", `["create_cluster","operator"]`, `["admin"]`)
	b := c.browser().open("/").login("ann", userPassword)
	p.gets(200, "GET /logins", "", `"user":"ann"`).gets(200, "POST /logins/end", `{"user":"ann"}`, "Ended 1 login")
	b.open("/").sees("Login")
	ann := c.tokenOf("ann", "").gets(200, "POST /preferences", `{"theme":"dark"}`)
	p.gets(200, "POST /users/ann", `{"locked":true}`).gets(200, "POST /users/ann", `{"locked":false}`)
	ann.gets(401, "GET /about", "")
	if u := must(c.user("ann")); u.Theme != "dark" || u.Locked || !u.hasPassword(userPassword) {
		t.Errorf("ann is %+v", u)
	}
	p.gets(428, "POST /users/ann/delete", "").gets(200, "POST /users/ann/delete", `{"confirm":true}`)
	p.gets(200, "GET /users", "", "!ann")
	c.program("").gets(200, "GET /openapi.json", "", `"openapi": "3.0.3"`)
}
