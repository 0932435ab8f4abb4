//go:build linux

package luci

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/net/html"

	"github.com/haobox/haobox/internal/util/access"
)

// TestAdmin_Users: the list says who may do what, and the forms lock nobody out.
func TestAdmin_Users(t *testing.T) {
	c := newConsole(t)
	for _, u := range []user{{Name: "ann", Global: []access.Permission{access.Administer}},
		{Name: "bob", Role: "viewer", Hash: []byte("x")}} {
		check(t, c.updateUser(u.Name, true, func(to *user) error { *to = u; return nil }))
	}
	check(t, c.save("users", "eve", map[string]any{"role": 7}))
	ann := c.as("ann").click("Admin")
	ann.sees("ann Luci Administrator c System account", "bob Viewer None Stored in luci", "eve Damaged",
		"root Luci Administrator")
	ann.gets("404", "GET", "/admin/users/nobody", "").gets("404", "GET", "/admin/users/eve", "")
	for name, fixed := range map[string]bool{root: true, "ann": true, "bob": false} {
		if deletes := strings.Contains(textOf(ann.open(userURL(name)).doc), "Delete"); deletes == fixed {
			t.Errorf("the page of %s offers to delete: %t", name, deletes)
		}
	}
}

// TestAdmin_TwoAtOnce: an old page does not give back what another administrator has taken away.
// The audit log has each change.
func TestAdmin_TwoAtOnce(t *testing.T) {
	c := newConsole(t)
	must(c.register("c", nil))
	first, second := c.as(root), c.as(root)
	first.click("Admin", "Add a User").fill("User to Add", "ann").click("Submit")
	first.fill("Role for All Clusters", roles[1].Label, "c > View This Cluster", "on").click("Submit", "ann")
	second.click("Admin", "ann").fill("Role for All Clusters", roles[0].Label, "c > View This Cluster", "").
		click("Submit")
	first.fill("Can Create Clusters", "on").click("Submit")
	if u := must(c.user("ann")); u.Role != "" || len(u.Clusters) > 0 ||
		!slices.Equal(u.Global, []access.Permission{access.CreateCluster}) {
		t.Errorf("ann is %+v", u)
	}
	want := []string{"root: Add user ann", "root: Change user ann; role=viewer; new password: false; c.view=true",
		"root: Change user ann; role=; new password: false; c.view=false",
		"root: Change user ann; role=viewer; new password: false; create_cluster=true"}
	if diff := cmp.Diff(want, c.audited()[2:]); diff != "" {
		t.Errorf("the audit log (-want +got):\n%s", diff)
	}
}

func TestAdmin_FindsClusters(t *testing.T) {
	c := newConsole(t)
	b := c.as(root)
	for i := range maxSidebar + 1 {
		if slices.ContainsFunc(tags(b.open(userURL(root)).doc, "input"), func(n *html.Node) bool {
			return attr(n, "name") == "q"
		}) {
			t.Fatalf("a search for %d clusters", i)
		}
		must(c.register(fmt.Sprint("c", i), nil))
	}
	b.find(b.open(userURL(root)).doc, "Find a cluster", "input")
	if n := strings.Count(textOf(b.open("?q=c12").doc), "View This Cluster"); n != 1 {
		t.Errorf("the search finds %d clusters", n)
	}
}

// TestAdmin_Delete: a new user of the same name must not find the changes of the old one.
func TestAdmin_Delete(t *testing.T) {
	c := newConsole(t)
	must(c.register("c", nil))
	admin := c.as(root)
	c.as("ann")
	check(t, c.cluster("c").store(func(r *record) { r.Pending = map[string][]change{"ann": {{}}, root: {{}}} }))
	admin.gets("200", "POST", "/admin/users/ann/delete", "").sees("Delete user ann?")
	must(c.user("ann"))
	admin.gets("303 /admin", "POST", "/admin/users/ann/delete", "confirmed=1")
	if len(c.cluster("c").pending("ann")) != 0 || len(c.cluster("c").pending(root)) != 1 {
		t.Error("the wrong changes are pending")
	}
	admin.gets("409", "POST", "/admin/users/ann/delete", "confirmed=1")
	if got := c.audited()[2:]; !slices.Equal(got, []string{"root: Delete user ann", "root: Delete user ann!"}) {
		t.Errorf("the audit log has %q", got)
	}
}

func TestAdmin_Audit(t *testing.T) {
	c := newConsole(t)
	b := c.as(root)
	c.audit(auditEntry{Action: "Apply version 2: ccs --addnode n3"}, os.ErrClosed)
	b.open("/admin/audit").sees("Log in Done", "Apply version 2 ccs --addnode n3 Failed file already closed")
	res := b.send("GET", "/admin/audit.jsonl", "")
	if res.Header.Get("Content-Type") != "application/jsonl" || res.Header.Get("Content-Disposition") != "attachment" {
		t.Errorf("a browser may take the download for a page: %v", res.Header)
	}
	b.sees(`"action":"Log in"`)
	check(t, c.Env.FS.Remove(c.auditFile()))
	check(t, c.Env.FS.MkdirAll(c.auditFile(), 0o700))
	b.open("/admin/audit").sees("Read the audit log").open("/admin/audit.jsonl").sees("cannot write its audit log")
	b.open("/about").sees("Release", "Apache-2.0", "man luci", "All times are shown")
}

func TestAdmin_LoginMethods(t *testing.T) {
	d := newAuditor(t)
	shows := func(u user, text, note string) {
		t.Helper()
		if got := d.loginMethod(&u); got.Text != text || got.Note != note {
			t.Errorf("%s: got %+v, want %q and %q", u.Name, got, text, note)
		}
	}
	shows(user{Name: root}, bySystem, "")
	check(t, d.SetPassword("ann", userPassword, true))
	shows(user{Name: root}, "None", "luci has another administrator.")
	shows(user{Name: "bob", Member: true}, bySystem, "Has access through a group")
	shows(user{Name: "oidc:cem", Subject: "issuer 7"}, byOIDC, "issuer 7")
}

// TestAdmin_Locks: nobody locks root or themselves, and an old page does not undo a lock.
func TestAdmin_Locks(t *testing.T) {
	c := newConsole(t)
	c.as("bob")
	first, second := c.as("ann"), c.as("ann")
	c.give("ann", "admin")
	first.open(userURL(root)).sees("!Locked").open(userURL("ann")).sees("!Locked").open(userURL("bob"))
	second.open(userURL("bob")).fill("Locked", "on").click("Submit")
	first.click("Submit")
	c.refuses("bob")
	if log := fmt.Sprint(c.audited()); !holds(log, []string{"; locked=true", "!locked=false"}) {
		t.Errorf("the audit log has %q", log)
	}
}

func TestAdmin_GroupsAreNotUsers(t *testing.T) {
	c := newConsole(t)
	c.give("group:web", "viewer")
	c.as(root).open(userURL("group:web")).sees("Members of group:web").click("Delete").sees("Its members lose")
}

// TestAdmin_NothingUnrecorded: the disk fills up after the arrival of a request was recorded.
func TestAdmin_NothingUnrecorded(t *testing.T) {
	d := newAuditor(t)
	users := func() string { return fmt.Sprint(d.stored("users"), must(d.user("eve"))) }
	before := users()
	for action, serve := range map[string]func(accountPages) error{
		"Add user ann": accountPages.addUserPage, "Change user eve": accountPages.userPage,
		"Delete user eve": accountPages.deleteUser, "Change own preferences": accountPages.preferencesPage,
	} {
		d.disk.full = false
		d.call(root, route{"POST /act", access.Administer, func(r *request) error {
			d.disk.full = true
			r.SetPathValue("name", "eve")
			return servedBy(serve)(r)
		}}, "POST", "/act", "name=ann&role=owner&theme=dark&confirmed=1")
		if users() != before || !strings.Contains(d.env.Log.String(), action) {
			t.Errorf("%s: the users are %s, and the journal has:\n%s", action, users(), d.env.Log)
		}
	}
}
