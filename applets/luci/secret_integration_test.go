//go:build linux && (integration || system)

package luci

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
)

// planted has passwords wherever people put them. fence-hush also stands where no word tells it.
var planted = strings.NewReplacer(`<logging to_syslog="no"/>`, `<logging to_syslog="no">
<alert name="chat" url="https://chat/url-hush" secret="key-hush">
<header name="X-Own" value="header-hush"/></alert></logging>
<quorumd label="q"><heuristic program="mysqladmin -P 3306 -pmysql-hush ping"/>
<heuristic program="curl -u mon:curl-hush https://gw/"/>
<heuristic program="/usr/local/bin/mine fence-hush"/></quorumd>`,
	`port="G1"`, `port="G1" token="token-hush" passwd_script="echo script-hush" apikey="secret:cloud"`,
	`<script name="web" file="/etc/init.d/web"/>`, `<script name="web" file="/etc/init.d/web"/><netfs ref="share"/>
<ocf name="proxy" agent="heartbeat:nginx" status10url="https://mon:a@b-hush@localhost/"
 db_pass="db-hush" auth_token="auth-hush"
 options="--password 'two words-hush'" check="redis-cli -a redis-hush ping" mine="fence-hush"/>`)

// blab has a node repeat passwords in all that it tells.
func blab(r rpc.Request) *rpc.Reply {
	const said = "refused fence-hush and mysql-hush; curl -u a:other-hush"
	results := map[string]any{
		nodeview.Doctor.Name:   []map[string]string{{"verdict": "problem", "text": said, "fix": said}},
		nodeview.Timeline.Name: []status.Mark{{Text: said, Why: said}},
		clusterops.GetFences.Name: clusterops.FenceList{Devices: []clusterops.FenceRow{
			{Node: "n1", Device: "zvm", State: clusterops.FenceFailed, Detail: said}}},
		clusterops.GetProofs.Name: []api.ProofStatus{{Name: "n1", Proof: &api.Proof{
			Answers: []api.DeviceAnswer{{Device: "zvm", Outcome: api.OutcomeFailed, Detail: said}}}}},
		nodeview.FenceHistory.Name: []map[string]string{{"detail": said}},
		nodeview.Watch.Name: json.RawMessage(`{"status":
			{"cluster":"c","node":"n1","member":true,"quorate":true,"complete":true,"config_version":1,
			"problems":[{"level":"bad","text":"` + said + `"}],"nodes":[{"name":"n1","state":"online"}],
			"services":[{"name":"web","state":"failed","level":"bad","reason":"` + said + `"}]}}`),
	}
	if result := results[r.Operation]; result != nil {
		return &rpc.Reply{Output: must(json.Marshal(result))}
	}
	return nil
}

// TestNobodySeesPasswords relies on browser.load, which fails for a page with one.
func TestNobodySeesPasswords(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, planted.Replace(sample("c", "n1", "n2")), "n1")
	n := nodes[0]
	n.Tell(blab)
	c.add(nodes)
	viewer := c.as("guest", access.View).click("c").awaits("refused ***")
	viewer.crawl()
	for _, row := range accessTable { // it has each route
		if method, address := requestOf(row.request); method == http.MethodGet {
			viewer.send(method, address, "")
		}
	}
	viewer.open("/cluster/c/versions/1").sees("mysqladmin ***", "mine ***", `apikey="secret:cloud"`)
	for _, page := range []string{"timeline", "doctor", "fences", "services"} {
		viewer.open("/cluster/c/" + page).sees("refused ***")
	}
	// A search must not confirm a password letter by letter.
	viewer.open("/cluster/c/timeline?q=fence-hu").sees("No event")

	// An editor changes something else, and the passwords stay.
	editor := c.as(root)
	editor.crawl()
	editor.open("/cluster/c/configure/qdisk")
	editor.fill("Heuristic 1 > Score", "2", "Heuristic 2 > Path to Program", "curl -v -u *** https://gw/").
		click("Review and Apply").sees("Type the password again")
	editor.fill("Heuristic 2 > Path to Program", "curl -u *** https://gw/").click("Review and Apply").
		open("/cluster/c/review").sees(`score="2"`)
	draft, _ := replay(c.cluster("c").snapshot().conf.Doc, c.cluster("c").pending(root))
	if text := string(draft.Bytes()); !holds(text, []string{"-pmysql-hush ping", "mon:curl-hush", "!" + masked}) {
		t.Errorf("the form has destroyed a password:\n%s", text)
	}

	const file = " " + config.Path
	for _, command := range []string{"haobox config explain", "haobox config explain --format=json",
		"haobox config export --to pcs",
		"haobox doctor --times",
		"haobox config migrate" + file, "ccs_config_validate", "ccs_tool lsnode -v", "ccs_tool lsfence -v",
		"rg_test test" + file,
		"ccs --lsquorum --lsservices --lsfencedev --lsfenceinst --lsmisc -f" + file} {
		out, _ := n.Command(t.Context(), strings.Fields(command)...).CombinedOutput() // some find faults in this file
		if len(out) < 50 || strings.Contains(string(out), "-"+hush) {
			t.Errorf("%s shows a password, or nothing:\n%s", command, out)
		}
	}
}

// TestViewersSeeNoCommands has secrets that only their place in a command gives away.
func TestViewersSeeNoCommands(t *testing.T) {
	c := newConsole(t)
	c.add(install(t, strings.NewReplacer(
		`<logging to_syslog="no"/>`, `<logging to_syslog="no"/>
<quorumd label="q"><heuristic program="check bare-hush"/></quorumd>`,
		`</rm>`, `<service name="db" copies="all"><postgres name="db" data="/srv/pg" clone_command="get clone-hush"
 settings="archive_command='A=''a-hush'' push b-hush %p'"/></service></rm>`).Replace(sample("c", "n1", "n2")), "n1"))
	viewer := c.as("guest", access.View).click("c")
	viewer.open("/cluster/c/versions/1").sees("archive_command=&apos;***&apos;", "check ***")
	viewer.crawl()
}

// TestErrorPageHidesTypedSecret relies on browser.load, too. The field's name does not say that it has a password.
func TestErrorPageHidesTypedSecret(t *testing.T) {
	c := newConsole(t)
	c.add(install(t, sample("c", "n1", "n2"), "n1"))
	b := c.as("ed", access.View, access.Configure).open("/cluster/c/secret").
		fill("Name", "my-name", "Value", "typed-hush")
	const forbidden = "/admin/add"
	b.post(forbidden, b.values(b.find(b.doc, "Set", "button"))).sees("What You Typed", "my-name")
}
