//go:build linux && (integration || system)

package luci

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

func TestErrorsAtTheirFields(t *testing.T) {
	c := newConsole(t)
	c.manageStopped(sample("c", "n1", "n2"), "n1")
	const (
		ip, hook     = "edit/resource?type=ip", "edit/alert?type=url"
		domain, disk = "edit/domain", "configure/qdisk"
		web          = `edit/service?at=/cluster/rm/service[@name="web"]`
	)
	b, url := c.as(root), webhook(t)
	for _, tt := range []struct {
		page        string
		typed       []string
		field, says string
	}{
		{ip, []string{"IP Address", "172.17.16.300"}, "address", "Not an IP address"},
		{ip, []string{"IP Address", "172.17.16.300", "Netmask Bits (optional)", "24"}, "address", "Not an IP"},
		{ip, []string{"IP Address", "172.17.16.3/99"}, "address", "prefix length"},
		{ip, []string{"IP Address", "172.17.16.3", "Netmask Bits (optional)", "99"}, "netmask", "up to 32"},
		{ip, []string{"IP Address", "10.0.0.1", "Netmask Bits (optional)", "24"}, "address", "already"},
		{hook, []string{"Name", "a", "URL", "chat-hush"}, "url", "must begin with http"},
		{hook, []string{"Name", "a", "URL", url, "Events", "node-lots"}, "events", "No event matches"},
		{hook, []string{"Name", "a", "URL", url, "Proxy", "proxy"}, "proxy", "must look like"},
		{hook, []string{"Name", "a b", "URL", url}, "name", "cannot be the name"},
		{"edit/alert?type=program", []string{"Name", "a", "Full Path to Program", "mail"}, "program", "absolute"},
		{web, []string{"Maximum Number of Restart Failures", "-3"}, "max_restarts", "not negative"},
		{web, []string{"Health Check", "ftp://x"}, "health.url", "ftp"},
		{"configure/network", []string{"Multicast Address", "10.0.0.1"}, "multicast.addr", "Not a multicast"},
		{"configure/general", []string{"Configuration Version", "0"}, "config_version", "at least 1"},
		{domain, []string{"Name", "dom"}, "name", "already exists"},
		{domain, []string{"Name", "d", "n1 > Member", "on", "n1 > Priority", "500"}, "n1.priority", "100"},
		{domain, []string{"Name", "d", "n1 > Member", "on", "n1 > Priority", "1", "n2 > Priority", "1"},
			"n2.priority", "tick Member"},
		{disk, []string{"Path to Program", "/ping"}, "new0.program", "Use a Quorum Disk"},
		{disk, []string{"Watchdog Device", "/dev/watchdog"}, "quorumd.watchdog", "Use a Quorum Disk"},
		{disk, []string{"Use a Quorum Disk", "on", "Label", "q", "Score", "2"}, "new0.score", "enter the program"},
		{"edit/resource?type=ocf", []string{"Another Parameter: Value", "1"}, "other.value", "Parameter: Name"},
		{"add-part?name=web", []string{"IP Address", "10.0.0.300"}, "ip", "10.0.0.300"},
		{"rename-service?name=web", []string{"New Name", "a b"}, "new-name", "name"},
		{"../../create", []string{"Cluster Name", "a b"}, "cluster_name", "cannot be the name"},
		{"../../create", []string{"Cluster Name", "c"}, "cluster_name", "already manages"},
		{"../../create", []string{"Cluster Name", "sixteen-letters-x"}, "cluster_name", "more than 15"},
		{"../../create", []string{"Cluster Name", "d", "Node 1 > Node Name", "n9"}, "password0", "password"},
		{"add-nodes", []string{"Ricci Hostname", "n9"}, "riccihost0", "Node Name"},
		{"add-nodes", []string{"Ricci Port", "70000"}, "port0", "65535"},
	} {
		b.open("/cluster/c/" + tt.page).fill(tt.typed...)
		form := b.formOf(b.find(b.doc, "f-"+tt.field, "input"))
		b.click(textOf(tags(form, "button")[0])).marks(tt.field, tt.says)
		if !flag(b.find(b.doc, "f-"+tt.field, "input"), "aria-invalid") {
			t.Errorf("%s, %q: %s is not marked", tt.page, tt.typed, tt.field)
		}
	}
	b.open("/cluster/c/review").sees("no pending changes")
	b.open("/cluster/c/configure/fence").fill("Post Join Delay (seconds)", "-1").click("Review and Apply").
		sees(`post_join_delay="-1"`)
}

func TestRemovedRowsStay(t *testing.T) {
	c := newConsole(t)
	conf := strings.Replace(sample("c", "n1"), "<fence>", `<attribute name="rack" value="7"/><fence>`, 1)
	c.manage(withAlert(conf, webhook(t)), "n1")
	b := c.as(root)
	for _, part := range [][3]string{
		{"services/web", "web", "web Script"}, {"nodes/n1", "zvm", "zvm Device"}, {"nodes/n1", "m", "m Method"},
		{"nodes/n1", "rack", "rack 7"},
	} {
		b.open("/cluster/c/" + part[0]).click("Remove: " + part[1]).sees(part[2] + " " + toBeRemoved)
		b.click("Review and Apply", "Discard All")
	}
	for _, row := range [][2]string{
		{"services", "web"}, {"failovers", "dom"}, {"resources", "share"}, {"alerts", "chat"}, {"fences", "zvm"},
	} {
		b.open("/cluster/c/"+row[0]).sees("!"+toBeRemoved).click("Remove: "+row[1]).sees(row[1], toBeRemoved)
	}
	b.click("zvm").sees(toBeRemoved, "port=G1")
	b.click("Services").sees("Running on n1").click("web").sees(toBeRemoved, "Running on n1", "!Add Resource")
}

func TestTestsUseThePage(t *testing.T) {
	c := newConsole(t)
	paths := make(chan string, 9)
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		paths <- r.URL.Path
		if r.URL.Path == "/wrong-hush" {
			http.NotFound(w, r)
		}
	}))
	defer hook.Close()
	n := c.manage(withAlert(sample("c", "n1"), hook.URL+"/"), "n1")[0]
	b := c.as(root).open("/cluster/c/fences").click("Edit").fill("SMAPI Password", "wrong-hush").click("Submit")
	b.sees(notApplied, "!Worked").click("Check Now").sees("would not fence n1", "!devices work")
	b.post("/cluster/c/fence-check", nil).sees("The fence devices work", onlyAppliedTested)
	b.click("Edit").fill("SMAPI Password", "fence-hush", "SMAPI Host", "localhost").click("Submit", "Check Now").
		sees("work with your pending changes")

	b.click("Config", "Alerts", "Edit").fill("URL", hook.URL+"/wrong-hush").click("Submit").sees(notApplied)
	b.click("Send a Test").sees("404", "!was delivered")
	b.click("Edit").fill("URL", hook.URL+"/next-hush").click("Submit", "Send a Test").sees("was delivered from n1")
	if diff := cmp.Diff([]string{"/wrong-hush", "/next-hush"}, []string{<-paths, <-paths}); diff != "" {
		t.Errorf("the webhook got (-want +got):\n%s", diff)
	}
	n.has(t, `config_version="1"`)
}

func TestNewService_MissingHealthCommand(t *testing.T) {
	c := newConsole(t)
	c.manage(sample("c", "n1"), "n1")
	c.as(root).open("/cluster/c/add-service").
		fill("Service Name", "shop", "Script", "/etc/init.d/db", "f-health-command", "/opt/no-such/check --quick").
		click("Dry Run").sees("!would accept").marks("health-command", "/opt/no-such/check is missing")
}

// The work fails only after the browser has left.
func TestLateFailureKeepsTheValues(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, sample("c", "n1"), "n1")
	fail := make(chan struct{})
	release := sync.OnceFunc(func() { close(fail) })
	defer release()
	nodes[0].Tell(func(r rpc.Request) *rpc.Reply {
		if r.Operation != service.Set.Name {
			return nil
		}
		<-fail
		return new(rpc.Refuse(refusal("it was rolled back")))
	})
	c.add(nodes)
	b := c.as(root).open("/cluster/c/add-part?name=web").fill("IP Address", "10.0.0.7")
	b.hangUpWhen("Add", func() bool { return len(c.cluster("c").snapshot().tasks) > 0 })
	c.awaitClicks()
	release()
	c.as("ann", access.Configure).open("/cluster/c/services").awaits("rolled back").sees("!Back to the Form")
	b.open("/cluster/c/services").click("Back to the Form")
	if got := attr(b.find(b.doc, "f-ip", "input"), "value"); got != "10.0.0.7" {
		t.Errorf("the form has come back with %q", got)
	}
}
