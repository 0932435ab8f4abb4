//go:build linux

package luci

import (
	"crypto/sha256"
	_ "embed"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/gate"
)

func TestNodesOfAnotherCluster(t *testing.T) {
	c := newConsole(t)
	theirs := c.manageStopped(sample("other", "n2"), "n2")[0]
	ours := c.manage(sample("c", "n1", "n2"), "n1")[0]
	before := theirs.file() + theirs.Asked()
	b := c.as("eve", access.OfRole("owner")...).click("c").sees("n2 is not connected")
	b.editWeb(restarts, "3").click("Submit").apply()
	b.click("Nodes", "n2", "Reboot").sees("cannot be reached")
	b.click("Nodes", "n2", "Connect").enter(1, theirs, ricciPassword).click("Connect", "Trust and Continue").
		sees("already knows this machine")
	b.post(address("/cluster/c/delete", "at", `/cluster/clusternodes/clusternode[@name="n2"]`), nil).sees("Not Found")
	b.open(address("/cluster/c/edit/fence", "at", `/cluster/fencedevices/fencedevice[@login="me"]`)).
		sees("no longer in the configuration")
	if after := theirs.file() + theirs.Asked(); after != before {
		t.Errorf("the other cluster's node was reached:\n%s", after)
	}

	// A removed cluster still trusts luci. That is not enough to get it back.
	b.click("Manage Clusters", "Remove", "Remove")
	admin := c.as(root).click("Add").enter(1, ours, "guess").click("Connect", "Trust and Continue").
		sees("wrong password")
	admin.enter(1, ours, ricciPassword).click("Connect").sees("Connect Nodes")
	b.open("/cluster/c/").sees("Not Found")
}

func TestChangedCertificate(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	before := n.Asked()
	n.reinstall(t)
	b := c.as(root).awaits("different certificate").click("c", "Nodes", "n1", "Connect").
		fill("Password", ricciPassword).click("Connect")
	third := n.reinstall(t)
	b.click("Trust and Continue").sees(third)
	if n.Asked() != before {
		t.Error("the password went to a certificate that the user has not seen")
	}
	b.click("Trust and Continue").awaits("Healthy")
}

func TestWrongPasswords(t *testing.T) {
	c := newConsole(t)
	b := c.browser().open("/admin/audit").login("typo-hus", userPassword).sees("Wrong user name or password")
	for range gate.NetworkBurst - 1 {
		b.login(root, "wrong-hush").sees("Wrong user name or password")
	}
	b.login(root, userPassword).sees("Too many wrong passwords")
	c.clock.ahead.Add(int64(gate.NetworkInterval))
	b.login(root, userPassword).sees("Log in as root Failed", "Log in as an unknown user", "!typo")
}

func TestLoginsEnd(t *testing.T) {
	c := newConsole(t)
	admin := c.as(root).click("Admin", "Add a User").fill("User to Add", "../ann").click("Submit").
		sees("cannot be the name")
	admin.fill("User to Add", "ann", "Password (optional)", "first-hush").click("Submit").
		fill("Can Create Clusters", "on").click("Submit")
	ann := c.browser().open("/create").login("ann", userPassword).sees("Wrong").login("ann", "first-hush").
		sees("Create New Cluster")
	ann.click("Preferences").fill("Current Password", "first-hush", "New Password", "second-hush").click("Submit").
		login("ann", "second-hush").sees("Homebase")
	admin.click("ann", "Delete", "Delete")
	ann.open("/").sees("Username")

	// A page that updates itself does not keep its login alive.
	c.clock.ahead.Add(int64(DefaultIdle))
	update := must(http.NewRequest("GET", c.url, nil))
	update.Header.Set(updateHeader, "none")
	admin.load(admin.client.Do(update)).sees("Homebase", `"parts"`)
	c.clock.ahead.Add(1)
	admin.open("/").login(root, userPassword)

	stolen := admin.client.Jar.Cookies(admin.at)
	admin.click("Logout").client.Jar.SetCookies(admin.at, stolen)
	admin.open("/").login(root, userPassword)

	for range loginLimit / DefaultIdle {
		c.clock.ahead.Add(int64(DefaultIdle))
		admin.open("/").sees("Homebase")
	}
	c.clock.ahead.Add(1)
	admin.open("/").sees("Username")
}

func TestOtherSites(t *testing.T) {
	c := newConsole(t)
	b := c.browser()
	b.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	res := must(b.client.PostForm(c.url+"/login",
		url.Values{"username": {root}, "password": {userPassword}, "next": {"//example.org"}}))
	res.Body.Close()
	if h := fmt.Sprint(
		res.Header); !holds(h, []string{"Location:[/]", "__Host-luci=", "HttpOnly; Secure; SameSite=Strict",
		"script-src 'nonce-", "frame-ancestors 'none'", "!unsafe", "no-store", "nosniff",
		"Referrer-Policy:[same-origin]"}) {
		t.Errorf("headers: %s", h)
	}
	forged := must(http.NewRequest("POST", c.url+"/logout", nil))
	forged.Header.Set("Sec-Fetch-Site", "same-site")
	if b.load(b.client.Do(forged)).status != http.StatusForbidden {
		t.Errorf("a form of another site got status %d", b.status)
	}
	for _, to := range []string{"https://example.org", `/\example.org`, "/\t/example.org", "javascript:x"} {
		if got := localPath(to); got != "/" {
			t.Errorf("localPath(%q) = %q", to, got)
		}
	}
}

func TestAssets(t *testing.T) {
	c := newConsole(t)
	b, size := c.browser(), int64(0)
	for _, file := range must(embedded.ReadDir("assets")) {
		req := must(http.NewRequest("GET", c.url+"/assets/"+file.Name(), nil))
		req.Header.Set("Accept-Encoding", "gzip")
		res := must(b.client.Do(req))
		size += must(io.Copy(io.Discard, res.Body))
		res.Body.Close()
	}
	t.Logf("%d bytes compressed", size)
	if size < 5_000 || size > 60_000 {
		t.Error("the limit is 60 KB")
	}
	if sum := fmt.Sprintf("%x",
		sha256.Sum256(must(embedded.ReadFile("assets/idiomorph.min.js")))); !strings.Contains(assetNotes, sum) {
		t.Errorf("Idiomorph has the checksum %s, which is not in assets/README.md", sum)
	}
}

//go:embed assets/README.md
var assetNotes string
