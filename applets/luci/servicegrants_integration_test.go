//go:build linux && (integration || system)

package luci

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestServiceGrants_OnlyTheNamedOnes: ann may run "web", and tries each way to reach another group.
func TestServiceGrants_OnlyTheNamedOnes(t *testing.T) {
	c := newConsole(t)
	const more = `<service name="db" autostart="0"/><service name="Web" autostart="0"/>` +
		`<vm name="web" autostart="0"/></rm>`
	n1 := c.manage(strings.Replace(sample("c", "n1", "n2"), "</rm>", more, 1), "n1")[0]
	ann, admin := c.as("ann"), c.as(root).open(userURL("ann"))
	admin.fill(onlyThese, "web, WEB").click("Submit").sees(`The cluster has no service "WEB"`)
	admin.fill(onlyThese, "service:web").click("Submit")

	before := c.state(n1)
	for _, verb := range []string{"start", "move", "restart", "stop", "freeze", "thaw"} {
		action := "/cluster/c/service-action?confirmed=1&node=n1&do=" + verb
		for names, want := range map[string]string{
			"name=db": "403", "name=Web": "403", "name=vm:web": "403", "name=web&name=db": "403",
			"name=vm:web&name=web": "403",
			"name=service:db":      "409", "name=DB": "409", "name=web,db": "409", "name=web+db": "409",
			"name=": "409",
		} {
			ann.gets(want, "POST", action, "confirmed=1&"+names)
		}
		ann.gets("403", "POST", action+"&name=db", "confirmed=1&name=web")
	}
	// rgmanager's own words would skip the question, and ricci would take the name in a migration for that of vm:web.
	for _, word := range []string{"migrate", "disable"} {
		ann.gets("404", "POST", "/cluster/c/service-action", "name=web&node=n1&do="+word)
	}
	ann.gets("403", "POST", "/cluster/c/node-action", "do=standby&name=n1&confirmed=1")
	ann.gets("403", "POST", "/cluster/c/add-service", "name=new")
	if diff := cmp.Diff(before, c.state(n1)); diff != "" {
		t.Fatalf("a refused request had an effect (-before +after):\n%s", diff)
	}
	if !slices.Contains(c.audited(), "ann: Move vm:web → n1!") {
		t.Errorf("the audit log lacks a refusal: %q", c.audited())
	}

	for page, want := range map[string]bool{"services": true, "services/web": true, "?if=disable&service=web": true,
		"services/db": false, "services/vm:web": false, "?if=enable&service=db": false} {
		got := false
		for _, b := range tags(ann.open("/cluster/c/"+page).doc, "button") {
			got = got || strings.Contains(attr(b, "formaction"), "service-action")
		}
		if got != want {
			t.Errorf("%s has buttons: %t", page, got)
		}
	}
	for _, box := range tags(ann.open("/cluster/c/services").doc, "input") {
		if attr(box, "name") == "name" && attr(box, "value") != "web" {
			t.Errorf("%s can be ticked", attr(box, "value"))
		}
	}
	ann.fill("Select web", "on").click("Stop", "Stop")
	c.finished()
	if name := exactName(c.cluster("c").snapshot().conf.Doc, "web"); n1.Runs("web") || name != "service:web" {
		t.Errorf("web runs, or rgmanager could take %q for the virtual machine", name)
	}
}
