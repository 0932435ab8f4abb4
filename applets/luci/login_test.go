//go:build linux

package luci

import (
	"context"
	"crypto/fips140"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform/sizelimit"
)

// audited returns the audit log, as "USER: ACTION", with a "!" after what has failed.
func (c *console) audited() (all []string) {
	var entries []auditEntry
	check(c.t, c.searchAudit(c.t.Context(), auditQuery{}, func(e auditEntry) bool {
		entries = append(entries, e)
		return true
	}))
	for _, e := range slices.Backward(entries) {
		all = append(all, e.User+": "+e.Action+strings.Repeat("!", min(1, len(e.Error))))
	}
	return all
}

// gets checks the status and the redirect of an answer.
func (b *browser) gets(want, method, address, form string) *browser {
	b.t.Helper()
	res := b.send(method, address, form)
	if got := strings.TrimSpace(fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location"))); got != want {
		b.t.Errorf("%s %s: got %s, want %s", method, address, got, want)
	}
	return b
}

func credentials(name, password string) string {
	return url.Values{"username": {name}, "password": {password}}.Encode()
}

func TestLogin_Answers(t *testing.T) {
	c := newConsole(t)
	check(t, c.updateUser("ann", true, func(*user) error { return nil }))
	b := c.browser().gets("303 /login", "GET", "/", "").gets("303 /login?next=%2Fabout", "GET", "/about", "")
	b.gets("200", "GET", "/login?"+credentials("ann", userPassword), "").gets("401", "GET", "/events", "")
	b.gets("401", "POST", "/preferences", "theme=dark")
	b.gets("303 /login", "POST", "/logout", "")
	b.gets("401", "POST", "/login", credentials("ann", "wrong"))
	// The system would take this password, but nobody has added the user.
	b.gets("401", "POST", "/login", credentials("bob", userPassword))
	for range gate.NetworkBurst { // Right passwords do not count as guesses.
		b.gets("303 /about", "POST", "/login?next=/about", credentials("ann", userPassword))
	}
	b.gets("403", "GET", "/admin", "").gets("403", "POST", "/admin/add", "name=eve").sees("Not Allowed")
	b.gets("404", "GET", "/cluster/c/", "").sees("Not Found")
	b.gets("409", "POST", "/preferences", "theme="+strings.Repeat("x", sizelimit.LuciForm.Max())).
		sees("Cannot read the form: too large: the limit for a form of luci is 256 KiB")
	b.gets("303 /login", "POST", "/logout", "")
	if len(b.client.Jar.Cookies(b.at)) != 1 { // that of a known browser
		t.Error("the browser keeps its cookie after the logout")
	}
	want := slices.Concat([]string{": Post to /preferences!", ": Log in as ann!", ": Log in as an unknown user!"},
		slices.Repeat([]string{"ann: Log in"}, gate.NetworkBurst),
		[]string{"ann: Read /admin!", "ann: Post to /admin/add name=eve!", "ann: Read /cluster/c/!",
			": Post to /preferences!", "ann: Log out"})
	if diff := cmp.Diff(want, c.audited()); diff != "" {
		t.Errorf("the audit log (-want +got):\n%s", diff)
	}
}

func TestLogin_Guesses(t *testing.T) {
	c := newConsole(t)
	b := c.browser()
	for range gate.NetworkBurst {
		b.gets("401", "POST", "/login", credentials(root, "wrong"))
	}
	b.gets("429", "POST", "/login", credentials(root, userPassword))
	if n := len(c.audited()); n != gate.NetworkBurst+1 {
		t.Errorf("the audit log has %d lines, and not one for each attempt", n)
	}
	if n := c.clock.pauses.Load(); n != gate.NetworkBurst {
		t.Errorf("%d wrong passwords were answered after a pause", n)
	}
}

func TestLogin_SystemDoesNotAnswer(t *testing.T) {
	c := newConsole(t)
	c.stop()
	c.SystemPassword = func(context.Context, string, string) (bool, error) { return true, errors.New("PAM is broken") }
	c.start(c.Options)
	c.browser().open("/").login(root, userPassword).sees("could not check the password").open("/").sees("Username")
}

func TestLogin_DamagedUsers(t *testing.T) {
	c := newConsole(t)
	admin, ann := c.as(root), c.as("ann")
	for name, b := range map[string]*browser{root: admin, "ann": ann} {
		// The file still has the right salt and password.
		u := must(c.user(name))
		u.Hash = hashPassword(userPassword, u.Salt)
		check(t, c.save("users", name, map[string]any{"salt": u.Salt, "scrypt": u.Hash, "role": 7}))
		b.open("/").sees("Username").login(name, userPassword).isOut()
		if c.SetPassword(name, userPassword, false) == nil {
			t.Errorf("the damaged file of %s was replaced", name)
		}
	}
}

func TestLogin_ForgetsOldOnes(t *testing.T) {
	c := newConsole(t)
	b, other := c.as(root), c.as("ann")
	old := b.client.Jar.Cookies(b.at)
	b.open("/login").login(root, userPassword).client.Jar.SetCookies(b.at, old)
	b.open("/").sees("Username")
	other.open("/").sees("All Clusters")

	c.clock.ahead.Add(int64(DefaultIdle + 1))
	b.login(root, userPassword)
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.logins) != 1 {
		t.Errorf("luci keeps %d logins", len(c.logins))
	}
}

// TestLogin_SavedForm shows that a form that waited for a login is good for its address alone.
func TestLogin_SavedForm(t *testing.T) {
	c := newConsole(t)
	b := c.browser().post("/admin/add", url.Values{"name": {"ann"}}).login(root, userPassword).sees("Welcome Back")
	form := b.values(b.find(b.doc, "Send the Form", "button")).Encode()
	b.gets("409", "POST", "/preferences", form).sees("cannot read the saved form")
	b.gets("409", "POST", "/admin/add", "resume=%21")
	b.gets("303 /admin/users/ann", "POST", "/admin/add", form)
	b.gets("200", "GET", "/admin/users/ann", "").sees("New Password")

	// Some handlers read the query and the form as one.
	r := &request{s: c.Server, Request: &http.Request{URL: must(url.Parse("/x")), Form: url.Values{},
		PostForm: url.Values{"resume": {c.seal("form /x", "do=start")}}}}
	check(t, r.signIn().resumeForm())
	if r.FormValue("do") != "start" {
		t.Errorf("the form is %v", r.Form)
	}
}

func TestSetPassword(t *testing.T) {
	c := newConsole(t)
	if c.SetPassword("ann", "ääääää7", false) == nil {
		t.Error("a password of seven characters was taken")
	}
	if err := c.updateUser("ann", false, func(*user) error { return nil }); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the user was added: %v", err)
	}
	var salts []string
	for _, step := range []struct {
		admin bool
		want  []access.Permission
	}{{false, nil}, {true, []access.Permission{access.Administer}}, {true, []access.Permission{access.Administer}}} {
		check(t, c.SetPassword("ann", "12345678", step.admin))
		u := must(c.user("ann"))
		if !slices.Equal(u.Global, step.want) || slices.Contains(salts, u.Salt) {
			t.Errorf("with admin=%t: %+v, after the salts %q", step.admin, u, salts)
		}
		salts = append(salts, u.Salt)
	}
	if got := c.audited(); len(got) != 4 || got[0] != ": Set the password of ann (make administrator: false)!" {
		t.Errorf("the audit log has %q", got)
	}
}

// TestUser_AddedAgain shows that a new user does not inherit the logins of a deleted one.
func TestUser_AddedAgain(t *testing.T) {
	c := newConsole(t)
	old := c.as("ann")
	c.as(root).click("Admin", "ann", "Delete", "Delete")
	c.as("ann")
	old.open("/").sees("Username")
}

func TestCheckName(t *testing.T) {
	t.Parallel()
	for name, want := range map[string]bool{
		"a": true, "A_b.c-d:e@f": true, strings.Repeat("a", 200): true,
		"": false, strings.Repeat("a", 201): false, "-a": false, ".a": false, "a/b": false, "a b": false,
	} {
		if err := checkName("user", name); (err == nil) != want {
			t.Errorf("%.20q: %v", name, err)
		}
	}
}

// TestAdmin_Grants ticks boxes, and looks at what the user may do afterwards.
func TestAdmin_Grants(t *testing.T) {
	c := newConsole(t)
	for _, name := range []string{"c", "d"} {
		must(c.register(name, nil))
	}
	admin, ann := c.as(root), c.as("ann")
	const change = "Change the Cluster Configuration"
	for _, step := range []struct {
		fill []string
		may  string
	}{
		{[]string{"c > " + change, "on"}, "/cluster/c/ /cluster/c/review"},
		{[]string{"Can Create Clusters", "on", "c > View This Cluster", "on"},
			"/create /cluster/c/ /cluster/c/review"},
		{[]string{"c > " + change, "", "Can Create Clusters", ""}, "/cluster/c/"},
		{[]string{"Role for All Clusters", roles[1].Label}, "/cluster/c/ /cluster/d/"},
		{[]string{"Role for All Clusters", roles[0].Label, "c > View This Cluster", ""}, ""},
		{[]string{"Luci Administrator", "on"}, "/admin /create /cluster/c/ /cluster/c/review /cluster/d/"},
	} {
		admin.click("Admin", "ann").fill(step.fill...).click("Submit")
		may := slices.DeleteFunc([]string{"/admin", "/create", "/cluster/c/", "/cluster/c/review", "/cluster/d/"},
			func(page string) bool { return ann.open(page).status != http.StatusOK })
		if got := strings.Join(may, " "); got != step.may {
			t.Errorf("after %q, ann may open %q, want %q", step.fill, got, step.may)
		}
		if listed := strings.Contains(textOf(ann.open("/").doc), "No node answers"); listed != (step.may != "") {
			t.Errorf("after %q, ann's home page lists a cluster: %t", step.fill, listed)
		}
	}

	// Nobody locks themselves out, or takes over a user by adding it again.
	ann.gets("303 /admin", "POST", "/admin/users/ann", "was.managers=1").gets("200", "GET", "/admin", "")
	ann.gets("409", "POST", "/admin/users/ann/delete", "confirmed=1").
		gets("409", "POST", "/admin/users/root/delete", "confirmed=1")
	ann.gets("422", "POST", "/admin/add", "name=root&password=mine-hush").sees("already exists")
}

func TestPreferences_NeedTheCurrentPassword(t *testing.T) {
	c := newConsole(t)
	b := c.as("ann").gets("422", "POST", "/preferences", "password=mine-hush")
	if must(c.user("ann")).Hash != nil {
		t.Error("the login of a system account has set a password")
	}
	check(t, c.SetPassword("ann", "first-hush", false))
	b.open("/preferences").login("ann", "first-hush").fill("Current Password", "guess", "New Password", "mine-hush").
		click("Submit")
	b.sees("Wrong user name or password").open("/").sees("All Clusters")
	b.gets("303 /", "POST", "/preferences", "theme=dark&expert=1")
	u, log := must(c.user("ann")), c.audited()
	if u.Theme != "dark" || !u.Expert || log[len(log)-2] != "ann: Change own password!" {
		t.Errorf("ann is %+v, and the audit log has %q", u, log)
	}
}

// TestServe_FindsClusters adds a cluster as the command line does.
func TestServe_FindsClusters(t *testing.T) {
	c := newConsole(t)
	admin := c.as(root).gets("404", "GET", "/cluster/c/", "")
	must(New(c.Options).register("c", nil))
	admin.awaits("Overview")
	c.as("ann").gets("404", "GET", "/cluster/c/", "")
	c.stop()
	c.start(c.Options)
	c.as(root).gets("200", "GET", "/cluster/c/", "")
}

// TestServe_ActionsOutliveTheBrowser shows that a closed tab ends a page, but not half of an action.
func TestServe_ActionsOutliveTheBrowser(t *testing.T) {
	c := newConsole(t)
	b := c.as(root)
	gone, leave := context.WithCancel(t.Context())
	leave()
	for method, want := range map[string]error{"GET": context.Canceled, "POST": nil} {
		r := c.newRequest(nil, must(http.NewRequestWithContext(gone, method, "/", http.NoBody)))
		r.AddCookie(b.client.Jar.Cookies(b.at)[0])
		if err := r.dispatch(
			route{"/a", access.LoggedIn, func(r *request) error { return r.Context().Err() }}); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", method, err, want)
		}
	}
}

func TestLogin_OnlyRootHearsOfTheAdministrator(t *testing.T) {
	c := newConsole(t)
	check(t, c.SetPassword(root, userPassword, false))
	b := c.browser().open("/").login(root, "wrong").sees("Wrong user name or password")
	check(t, c.SetPassword("ann", userPassword, true))
	b.login("ann", "wrong").sees("Wrong user name or password")
}

// TestPassword_Hashes: a stored hash counts in both modes, and only FIPS mode does without scrypt.
func TestPassword_Hashes(t *testing.T) {
	t.Parallel()
	salt := "short"
	if fips140.Enforced() {
		salt = strings.Repeat("s", minSalt)
	}
	if u := (user{Salt: salt, Hash: hashPassword(userPassword, salt)}); !u.hasPassword(userPassword) {
		t.Errorf("a password with the salt %q is refused", salt)
	}
	u := user{Salt: rand.Text(), Rounds: fipsRounds}
	u.Hash = must(pbkdf2.Key(sha256.New, userPassword, []byte(u.Salt), u.Rounds, sha256.Size))
	if !u.hasPassword(userPassword) {
		t.Error("a password from FIPS mode is refused")
	}
	if unknown := (user{Salt: u.Salt}); slices.Equal(unknown.hash(userPassword), u.Hash) != fips140.Enabled() {
		t.Error("an unknown user does not cost the same work as others")
	}
}

// TestLogin_LinkToTheProvider: it leads back to a page. A saved form stays in its own tab.
func TestLogin_LinkToTheProvider(t *testing.T) {
	d := newAuditor(t)
	d.OIDC = &OIDC{RedirectURL: "https://luci" + CallbackPath}
	for form, next := range map[string]string{"": "/about", "saved": ""} {
		show := func(r *request) error { return r.signIn().showLogin(loginView{Next: "/about", Resume: form}) }
		page := d.call("", route{"/login", access.Public, show}, "GET", "/login", "").Body.String()
		if want := `href="` + d.oidcLink(next) + `"`; !strings.Contains(page, want) {
			t.Errorf("want %s in:\n%s", want, page)
		}
	}
}
