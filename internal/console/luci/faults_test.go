//go:build linux

package luci

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/luci/access"
	"github.com/haobox/haobox/internal/console/nodetest"
	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	restarts = "Maximum Number of Restart Failures"
	policy   = "Recovery Policy"
)

func (b *browser) editWeb(pairs ...string) *browser {
	b.t.Helper()
	return b.open("/cluster/c/services").click("Edit: web").fill(pairs...)
}

func TestTwoEditors(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	ann, bob := c.as("ann", access.Configure), c.as("bob", access.Configure)

	// Different fields of one form merge.
	ann.editWeb(restarts, "3")
	bob.editWeb(policy, "Restart-Disable").click("Submit").apply()
	ann.click("Submit").apply()
	n.has(t, `recovery="restart-disable" max_restarts="3"`)

	// The same field: the later one has to look again, and is told.
	ann.editWeb(restarts, "4").click("Submit", "Review and Apply")
	bob.editWeb(restarts, "5").click("Submit").apply()
	ann.click("Apply").sees("look at it again", `max_restarts of service group web from "3" to "5"`)
	n.has(t, `max_restarts="5"`)

	// An edit by hand counts, even without a new version.
	n.Write(config.Path, strings.Replace(n.file(), `"me"`, `"hand"`, 1))
	ann.click("Apply").sees("look at it again").apply()
	n.has(t, `max_restarts="4"`, `login="hand"`)

	// What somebody has deleted cannot be changed; other changes stay.
	ann.editWeb(restarts, "6").click("Submit", "Resources", "Delete: share")
	ann.editWeb(restarts, "77")
	bob.click("Service Groups", "Delete").apply()
	ann.click("Submit").sees("somebody may have removed it", "max_restarts 77")
	ann.click("Review and Apply").sees("no longer fits", "cannot be applied").
		click("Discard: Change service group web").apply()
	n.has(t, "!share", "!<service")
	nodetest.Eventually(t, func() string { return "the deleted service to stop" }, func() bool {
		return !n.Runs("web")
	})
}

func TestNodeDown_CatchesUpAfterRestartOfLuci(t *testing.T) {
	c := newConsole(t)
	nodes := c.manage(sample("c", "n1", "n2"), "n1", "n2")
	n1, n2 := nodes[0], nodes[1]
	n2.StopListener()
	b := c.as(root).awaits("cannot reach node n2").editWeb(restarts, "3").click("Submit", "Review and Apply").
		sees("n2 is out of reach")
	b.apply().sees("Node n2 does not have version 2 yet").editWeb(restarts, "4").click("Submit")
	c.stop()
	n2.has(t, `config_version="1"`)
	// The node that is behind answers first.
	n1.StopListener()
	n2.StartListener()
	c.start(c.Options)
	n2.has(t, `config_version="2"`, `max_restarts="3"`)
	n2.uses(t, 2)
	n1.StartListener()
	c.as(root).click("c").awaits("Healthy", "1 change not applied")
}

// TestReview_Classes: the review shows what the running cluster makes of a change, and offers no Apply for one that it
// refuses.
func TestReview_Classes(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	b := c.as(root).editWeb(restarts, "3").click("Submit", "Review and Apply").sees("Live: <rm> changes")
	b.click("Configure").fill("port", "5415").click("Review and Apply")
	b.sees("Refused: the port changes from 5405 to 5415", "cannot be applied")
	n.has(t, "!5415")
}

func TestNoNodeAnswers(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	c.manage(sample("a", "other"), "other")
	b := c.as(root)
	n.StopListener()
	b.awaits("No node answers")
	if first := textOf(tags(b.doc, "h2")[0]); first != "c" {
		t.Errorf("the first cluster is %s, not the worst", first)
	}
	b.open("/?q=OTHER").awaits("Healthy", "!No node answers")
	b.click("c").sees("Status unknown", "!Running").crawl()
	b.editWeb(restarts, "3").click("Submit", "Review and Apply", "Apply").
		sees("cannot contact any node", "Your changes are kept")
}

func TestOlderRelease(t *testing.T) {
	c := newConsole(t)
	nodes := run(install(t, sample("c", "old1"), "old1"))
	nodes[0].Age()
	n := c.add(nodes)[0]
	b := c.as(root).click("c", "Nodes").sees("Cluster Member", "older release")
	b.editWeb(restarts, "3").click("Submit").apply().crawl()
	n.has(t, `max_restarts="3"`)
}

// crawl opens every page that links lead to. load looks for secrets and markup.
func (b *browser) crawl() {
	b.t.Helper()
	seen := map[string]bool{}
	// Each way to show the matrix is opened once, and not with each of the others and each what-if.
	isView := func(u *url.URL) bool { return slices.ContainsFunc(viewOptions, u.Query().Has) }
	for queue := []string{"/"}; len(queue) > 0; queue = queue[1:] {
		if b.open(queue[0]).status != http.StatusOK {
			b.t.Errorf("%s: status %d: %s", b.at, b.status, textOf(b.doc))
		}
		if isView(b.at) {
			continue
		}
		for _, a := range tags(b.doc, "a") {
			to, _, _ := strings.Cut(b.address(attr(a, "href")), "#")
			if strings.HasSuffix(to, "/cluster-with-passwords.conf") || strings.Contains(to, "/report.tar.gz") {
				continue // these downloads have tests of their own
			}
			if !seen[to] && (b.at.RawQuery == "" || !isView(must(url.Parse(to)))) {
				seen[to], queue = true, append(queue, to)
			}
		}
	}
	if len(seen) < 20 {
		b.t.Errorf("found only %d pages", len(seen))
	}
}

// lie puts markup and a password into the answers of a node.
func lie(answer *xmldoc.Element) {
	answer.Walk(func(v *xmldoc.Element) {
		if v.Name != "var" || v.Get("name") != client.Result {
			return
		}
		switch v.Parent.Get("function_name") {
		case "doctor":
			v.SetAttr("value", `[{"verdict":"<blink>","check":"<blink>","text":"<blink>","fix":"<blink>"}]`)
		case "status":
			const why = `"<blink>mount -o password=log-hush"`
			v.SetAttr("value",
				`{"cluster":"c","node":"n1","member":true,"quorate":true,"complete":true,"config_version":1,
				"problems":[{"level":"bad","text":`+why+`}],"release":"<blink>",
				"nodes":[{"name":"n1","state":"online"},
				{"name":"\"'><blink>/?#","state":"online","fencing":"<blink>"}],
				"services":[{"name":"\"'><blink>/?#","state":"failed","level":"bad","reason":`+why+`}]}`)
		case "timeline", "why", "plan", "fence_history":
			v.Parent.Parent.Append(xmldoc.NewElement("API_error", "description", "<blink>no daemon"))
			v.Parent.Rename("nothing")
		}
	})
}

func TestHostileNode(t *testing.T) {
	c := newConsole(t)
	const evil = `"&quot;'>&lt;blink>/?#"`
	names := strings.NewReplacer(`"web"`, evil, `"dom"`, evil, `"zvm"`, evil, `"n2"`, evil, `"m"`, evil, `"me"`, evil)
	nodes := install(t, names.Replace(sample("c", "n1", "n2")), "n1")
	nodes[0].Tamper(func(*xmldoc.Element) {}, lie)
	c.add(nodes)
	c.as(root).click("c").awaits("<blink>mount").crawl()
	c.as("guest", access.View).crawl()
}

func TestLoginEndsDuringForm(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	b := c.as(root).click("c", "Fence Devices", "Edit").
		fill("SNA Authorized User Name", "late", "SNA Authorized User Password", "late-hush")
	c.clock.ahead.Add(int64(DefaultIdle + 1))
	b.click("Submit").sees("nothing you typed is lost").login(root, "wrong").login(root, userPassword).
		click("Send the Form").apply()
	n.has(t, `login="late" passwd="late-hush"`)
}

func TestLargeCluster(t *testing.T) {
	c := newConsole(t)
	var nodes []string
	for i := range 32 {
		nodes = append(nodes, fmt.Sprint("n", i))
	}
	var more strings.Builder
	for i := range 999 {
		fmt.Fprintf(&more, `<service name="s%d" autostart="0"/>`, i)
	}
	conf := strings.NewReplacer("</rm>", more.String()+"</rm>", `nodeid="1"`, `nodeid="1" votes="32"`).
		Replace(sample("c", nodes...))
	n := c.manage(conf, "n0")[0]
	b := c.as(root).click("c").sees("1 of 1000", "1 of 32", "1 to 100 of 1000").click("Next").sees("101 to 200")
	if cells := len(tags(b.doc, "td")); cells != (1+32)*pageSize {
		t.Errorf("the page has %d cells", cells)
	}
	b.open("?q=s998").sees("s998", "!s997").editWeb(restarts, "3").click("Submit", "Review and Apply").
		sees("!s500").apply()
	n.has(t, `max_restarts="3"`)
}

func TestAddAndDeleteNodes(t *testing.T) {
	c := newConsole(t)
	n1 := c.manage(sample("c", "n1"), "n1")[0]
	n2 := machine{Node: n1.network.Add("n2", "")}
	b := c.as(root).click("c", "Nodes", "Add").enter(1, n2, ricciPassword).click("Add Nodes", "Trust and Continue").
		awaits("!Creating node")
	b.click("Overview").sees("no fencing for n2").click("Nodes")
	n2.has(t, `name="n2" nodeid="2"`, `two_node="1"`)
	c.settle("c", func(s *status.Status) bool { return s.Member && s.Votes == 2 })
	b.fill("Select n2", "on").click("Delete").sees("must be stopped")
	b.click("Nodes").fill("Select n1", "on", "Select n2", "on").click("Leave Cluster", "Leave Cluster").
		awaits("!leaving")
	c.settle("c", func(s *status.Status) bool { return !s.Member })
	b.fill("Select n2", "on").click("Delete", "Delete").
		sees("Change the passwords", "fencedevice zvm: passwd", "!still has secrets")
	n1.has(t, "!n2", "!two_node")
	n2.has(t, "!cluster")
	b.fill("Select n1", "on").click("Delete").fill("Type c to confirm", "c").click("Delete").
		sees("no longer manages c")
	n1.has(t, "!cluster")
}

func TestEvents_EndWithThePermission(t *testing.T) {
	c := newConsole(t)
	c.manageStopped(sample("c", "n1"), "n1")
	b := c.as("ann", access.View)
	res := must(b.client.Get(b.address("/events?cluster=c")))
	defer res.Body.Close()
	stream := bufio.NewReader(res.Body)
	if line := must(stream.ReadString('\n')); line != "data: changed\n" {
		t.Fatalf("the stream begins with %q", line)
	}
	c.as(root).click("Admin", "ann").fill("View This Cluster", "").click("Submit")
	c.cluster("c").update(func() {})
	must(io.ReadAll(stream))
	b.open("/events?cluster=c").sees("Not Found")
}
