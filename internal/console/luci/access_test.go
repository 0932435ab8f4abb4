//go:build linux

package luci

import (
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/access"
)

// The expectations in this file come from docs/luci.md and the labels of the permissions.

// people are the columns of the table. Somebody who is not logged in is "anonymous".
var people = []user{
	{Name: "nobody"},
	{Name: "neighbour", Clusters: map[string][]access.Permission{
		"other": {"view", "config", "service_cmd", "node_cmd", "membership", "remove"}}},
	{Name: "view", Clusters: map[string][]access.Permission{"c": {"view"}}},
	{Name: "config", Clusters: map[string][]access.Permission{"c": {"config"}}},
	{Name: "services", Clusters: map[string][]access.Permission{"c": {"service_cmd"}}},
	{Name: "nodes", Clusters: map[string][]access.Permission{"c": {"node_cmd"}}},
	{Name: "members", Clusters: map[string][]access.Permission{"c": {"membership"}}},
	{Name: "remove", Clusters: map[string][]access.Permission{"c": {"remove"}}},
	{Name: "viewer", Role: "viewer"},
	{Name: "operator", Role: "operator"},
	{Name: "owner", Role: "owner"},
	{Name: "creator", Global: []access.Permission{"create_cluster"}},
	{Name: "importer", Global: []access.Permission{"import_cluster"}},
	{Name: "admin", Global: []access.Permission{"managers"}},
}

const (
	admins    = "admin" // root cannot log in beside it
	owners    = "owner " + admins
	editors   = "config " + owners
	viewers   = "view services nodes members remove viewer operator " + editors
	users     = "nobody neighbour creator importer " + viewers
	everybody = "anonymous " + users

	// The forms have gaps for what only the running test knows.
	enrolForm = "hostname0=spare&riccihost0=SPARE&password0=" + ricciPassword + "&trusted=PIN"
	atShare   = `?at=/cluster/rm/resources/netfs[@name="share"]`
)

// accessTable has a row for each route and method: a request, who may send it, and for a POST
// a form that changes something. An address that begins with "c/" is in /cluster/.
// The first person of each row really sends the form, in this order.
var accessTable = []struct{ request, who, form string }{
	{"GET /login", everybody, ""},
	{"GET /unlock?user=view&token=UNLOCK", everybody, ""},
	{"GET /login/oidc", everybody, ""},
	{"GET /login/oidc/callback", everybody, ""},
	{"GET /", users, ""},
	{"GET /cluster/", users, ""},
	{"GET /events", users, ""},
	{"GET /events?cluster=c", viewers, ""},
	{"GET /about", users, ""},
	{"GET /preferences", users, ""},
	{"GET /tokens", users, ""},
	{"GET /create", "creator " + admins, ""},
	{"GET /import", "importer " + admins, ""},
	{"GET /admin", admins, ""},
	{"GET /admin/add", admins, ""},
	{"GET /admin/add-group", admins, ""},
	{"GET /admin/logins", admins, ""},
	{"GET /admin/users/view", admins, ""},
	{"GET /admin/audit", admins, ""},
	{"GET /admin/audit.jsonl", admins, ""},
	{"GET /nowhere", "", ""},
	{"POST /nowhere", "", ""},

	{"GET c/", viewers, ""},
	{"GET c/timeline", viewers, ""},
	{"GET c/logs", viewers, ""},
	{"GET c/doctor", viewers, ""},
	{"GET c/nodes", viewers, ""},
	{"GET c/nodes/n2", viewers, ""},
	{"GET c/fences", viewers, ""},
	{"GET c/fences/zvm", viewers, ""},
	{"GET c/failovers", viewers, ""},
	{"GET c/resources", viewers, ""},
	{"GET c/services", viewers, ""},
	{"GET c/services/web", viewers, ""},
	{"GET c/versions", viewers, ""},
	{"GET c/versions/1", viewers, ""},
	{"GET c/alerts", viewers, ""},
	{"GET c/cluster.conf", viewers, ""},
	{"GET c/cluster-with-passwords.conf", admins, "secret"},
	{"GET c/upload", editors, ""},
	{"GET c/drills", viewers, ""},
	{"GET c/drill", "operator " + owners, ""},
	{"GET c/disarm", "nodes operator " + owners, ""},
	{"GET c/report", editors, ""},
	{"GET c/report.tar.gz?name=n2", editors, "-"}, // see TestReport
	{"GET c/setup", "members " + owners, ""},
	{"GET c/configure/general", editors, ""},
	{"GET c/edit/domain", editors, ""},
	{"GET c/quorum-device", viewers, ""},
	{"GET c/add-service", editors, ""},
	{"GET c/secret", editors, ""},
	{"GET c/review", editors, ""},
	{"GET c/add-nodes", "members " + owners, ""},
	{"GET c/connect", "members " + owners, ""},
	{"GET c/trust", "members " + owners, ""},

	// The task is that of "view". Somebody else's takes the permission for nodes.
	{"POST c/dismiss", "view nodes operator " + owners, "task=failed"},
	{"POST c/apply", editors, "reviewed=REVIEWED"},
	{"POST c/upload", editors, "-"}, // see TestFile
	{"POST c/versions/1", editors, ""},
	{"POST c/discard", editors, "confirmed=1"},
	{"POST c/configure/general", editors, "config_version=40"},
	{"POST c/edit/domain", editors, "name=new"},
	{"POST c/move" + atShare, editors, "way=up"},
	{"POST c/delete" + atShare, editors, ""},
	{"POST c/add-service", editors, "-"},          // see TestNewService
	{"POST c/remove-quorum-device", editors, "-"}, // It needs corosync.
	{"POST c/secret", editors, "name=new&value=new-hush"},
	{"POST c/sync", editors, "version=2"},
	{"POST c/service-action", "services operator " + owners, "do=stop&name=web&confirmed=1"},
	{"POST c/promote", "services operator " + owners, "-"}, // see TestRoles_Promote
	{"POST c/node-action", "nodes operator " + owners, "do=standby&name=n1&confirmed=1"},
	{"POST c/fence-check", "nodes operator " + owners, ""},
	{"POST c/test-alerts", "nodes operator " + owners, "node=n1"},
	{"POST c/drill", "operator " + owners, "-"}, // see TestDrill
	{"POST c/stop-drill", "nodes operator " + owners, "-"},
	{"POST c/forget-drills", "nodes operator " + owners, "name=web&confirmed=1"},
	{"POST c/disarm", "nodes operator " + owners, "minutes=5"},
	{"POST c/arm", "nodes operator " + owners, "confirmed=1"},
	{"POST c/unlock", "services operator " + owners, ""},
	{"POST c/restore-file", editors, "name=n1&confirmed=1"},
	{"POST c/new-key", "members " + owners, "-"}, // It needs corosync.
	{"POST c/setup", "members " + owners, "-"},   // see TestSetup_Unfinished
	{"POST c/give-up", owners, "-"},
	{"POST c/add-nodes", "members " + owners, enrolForm},
	{"POST c/connect", "members " + owners, enrolForm},
	{"POST c/revoke", "members " + owners, "id=VISITOR&confirmed=1"},
	{"POST c/delete-nodes", "members " + owners, "name=n2&confirmed=1"},
	{"POST c/remove", "remove " + owners, "confirmed=1"},

	{"POST /create", "creator " + admins, "cluster_name=new&" + enrolForm},
	{"POST /import", "importer " + admins, enrolForm},
	{"POST /preferences", users, "theme=dark"},
	{"POST /tokens", users, "name=new"},
	{"POST /tokens/revoke", users, "-"}, // see TestTokens_Page
	{"POST /admin/add", admins, "name=new"},
	{"POST /admin/add-group", admins, "name=new"},
	{"POST /admin/logins/end?user=new", admins, "-"}, // see TestLogins_Page
	{"POST /admin/users/new", admins, "role=owner"},
	{"POST /admin/users/new/delete", admins, "confirmed=1"},
	// TestWrongPasswords and TestLoginsEnd show what these two do.
	{"POST /login", everybody, "-"},
	{"POST /logout", everybody, "-"},
}

func requestOf(row string) (method, address string) {
	method, address, _ = strings.Cut(row, " ")
	if address[0] != '/' {
		address = "/cluster/" + address
	}
	return method, address
}

func TestAccess_HasEachRoute(t *testing.T) {
	t.Parallel()
	mux, rows := http.NewServeMux(), map[string]bool{}
	for _, to := range routes() {
		mux.Handle(to.pattern, http.NotFoundHandler())
	}
	for _, row := range accessTable {
		method, address := requestOf(row.request)
		_, pattern := mux.Handler(must(http.NewRequest(method, address, nil)))
		rows[method+" "+strings.TrimPrefix(pattern, method+" ")] = true
	}
	for _, to := range routes() {
		if !rows[to.pattern] && !(rows["GET "+to.pattern] && rows["POST "+to.pattern]) {
			t.Errorf("the route %s has no row in the table of access, or not one for each method", to.pattern)
		}
	}
}

// send returns luci's answer to a request, and follows no redirect.
func (b *browser) send(method, address, form string) *http.Response {
	b.t.Helper()
	req := must(http.NewRequest(method, b.address(address), strings.NewReader(form)))
	req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	client := *b.client
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	res, err := client.Do(req)
	check(b.t, err)
	if res.Header.Get("Content-Type") == "text/event-stream" {
		res.Body.Close() // It has no end.
	} else {
		b.load(res, nil)
	}
	return res
}

// state returns luci's files but the audit log, and what the nodes were asked to do.
func (c *console) state(nodes ...machine) map[string]string {
	all, files := map[string]string{}, os.DirFS(c.Env.FS.Path(c.Dir))
	for _, name := range append(must(fs.Glob(files, "*/*.json")), must(fs.Glob(files, "*/*/*.json"))...) {
		all[name] = string(must(fs.ReadFile(files, name)))
	}
	for _, n := range nodes {
		all["node "+n.Name] = n.Asked() + n.file()
	}
	return all
}

// TestAccess sends each request of the table as each person.
func TestAccess(t *testing.T) {
	c := newConsole(t)
	n1, other := c.manage(sample("c", "n1", "n2"), "n1")[0], c.manageStopped(sample("other", "o1"), "o1")[0]
	spare := install(t, sample("third", "spare"), "spare")[0]
	browsers := map[string]*browser{"anonymous": c.browser()}
	for _, p := range people {
		check(t, c.updateUser(p.Name, true, func(u *user) error { *u = p; return nil }))
		browsers[p.Name] = c.browser().open("/").login(p.Name, userPassword)
	}

	// Everybody has the same change pending, like somebody who has lost a permission.
	b := browsers["admin"].editWeb(restarts, "3").click("Submit", "Review and Apply")
	pending := c.cluster("c").pending("admin")
	check(t, c.cluster("c").store(func(r *record) {
		for _, p := range people {
			r.Pending[p.Name] = slices.Clone(pending)
		}
		r.Tasks = []task{{ID: "failed", User: "view", Steps: []string{"trying"}, Error: "It broke."}}
	}))
	button := b.find(b.doc, "Apply", "button")
	gaps := strings.NewReplacer("VISITOR", c.visitor(n1), "SPARE", spare.Host,
		"PIN", url.QueryEscape(spare.contact().address()+" "+spare.reinstall(t)),
		"REVIEWED",
		must(url.Parse(attr(button, "formaction")+attr(b.formOf(button), "action"))).Query().Get("reviewed"))

	// Whoever is not in a row is refused, learns nothing, and changes nothing.
	for _, row := range accessTable {
		method, address := requestOf(row.request)
		before := c.state(n1, other, spare)
		for name, b := range browsers {
			if slices.Contains(strings.Fields(row.who), name) {
				continue
			}
			blind := !slices.Contains(strings.Fields(viewers), name)
			want := "403 "
			switch {
			case name == "anonymous" && method == "GET" && !strings.HasPrefix(address, "/events"):
				want = "303 /login"
			case name == "anonymous":
				want = "401 "
			case row.who == "",
				blind && (strings.HasPrefix(address, "/cluster/c/") || strings.HasSuffix(address, "=c")):
				want = "404 "
			}
			res := b.send(method, address, gaps.Replace(row.form))
			if got := fmt.Sprint(res.StatusCode, " ", res.Header.Get("Location")); !strings.HasPrefix(got, want) {
				t.Errorf("%s as %s: got %s, want %s", row.request, name, got, want)
			}
			if blind {
				b.sees("!n1", "!web")
			}
		}
		if diff := cmp.Diff(before, c.state(n1, other, spare)); diff != "" {
			t.Fatalf("%s was refused, but had an effect (-before +after):\n%s", row.request, diff)
		}
	}

	// The others get through. The form of one of them has an effect, so it would have
	// had one above.
	for _, row := range accessTable {
		method, address := requestOf(row.request)
		for i, name := range slices.Backward(strings.Fields(row.who)) {
			if row.form == "secret" { // The browser would fail the test; see TestFile.
				continue
			}
			form, before := "", map[string]string(nil)
			if i == 0 && method == "POST" && row.form != "-" {
				form, before = gaps.Replace(row.form), c.state(n1, other, spare)
			} else if address == "/login" {
				form = "username=nobody&password=" + userPassword
			}
			b := browsers[name]
			res := b.send(method,
				strings.Replace(address, "UNLOCK", c.browserToken("view", unlocked, UnlockLifetime), 1),
				form)
			status, kind := res.StatusCode, res.Header.Get("Content-Type")
			if method == "GET" && !strings.Contains(address, ".") && !strings.HasPrefix(kind, "text/html") &&
				kind != "text/event-stream" {
				t.Errorf("%s is a download that the audit log misses: end its address like the name of a file",
					row.request)
			}
			if before != nil && !c.namedFirst() {
				t.Errorf("%s does not call record before it acts", row.request)
			}
			if method == "GET" && row.form != "-" && status != http.StatusOK ||
				slices.Contains([]int{401, 403, 404}, status) {
				t.Errorf("%s as %s: status %d: %s", row.request, name, status, textOf(b.doc))
			}
			if before != nil && cmp.Equal(before, c.state(n1, other, spare)) {
				t.Errorf("%s as %s had no effect: status %d: %s", row.request, name, status, textOf(b.doc))
			}
		}
		if strings.HasSuffix(address, "-action") {
			c.finished()
		}
	}
}

// TestAccess_RootOfLuci: luci's user root is not root on a node.
func TestAccess_RootOfLuci(t *testing.T) {
	t.Parallel()
	if u := (&user{Name: root}); u.may(access.Root, "c") || !u.may(access.Administer, "") {
		t.Error("root does not have just the permissions of an administrator")
	}
}
