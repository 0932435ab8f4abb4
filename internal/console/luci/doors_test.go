//go:build linux

package luci

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/admin/nodeapi"
	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/api"
	member "github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/console/remote"
	"github.com/haobox/haobox/internal/console/webapi"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// refused is a request that a node refuses, or asks about.
type refused struct {
	// In input, FILE stands for the node's cluster.conf.
	operation, input string
	// command follows "haobox", and button follows the address of the cluster. Each is "" if there is none.
	command, button string
	// says is a part of the verdict.
	says string
}

const (
	onWeb    = `{"service":"web"}`
	webToN2  = `{"service":"web","node":"n2"}`
	onN1     = `{"node":"n1"}`
	pressWeb = "service-action?name=web&do="
	pressN1  = "node-action?name=n1&do="
	noSuch   = `{"name":"nosuch"}`
)

// situations build on each other. At first n1 runs web, and app which needs it. n2 has never started.
var situations = []struct {
	name     string
	cause    func(machine)
	refusals []refused
}{
	{"running", func(machine) {}, []refused{
		{"service.stop", onWeb, "service stop web", pressWeb + "stop", "app stops on n1"},
		{"service.restart", onWeb, "service restart web", pressWeb + "restart", "Go on?"},
		{"service.move", webToN2, "service move web n2", pressWeb + "move&node=n2", "n2"},
		{"service.start", webToN2, "service start web n2", pressWeb + "start&node=n2", "to move it"},
		{"service.promote", webToN2, "promote web n2", "promote?name=web&node=n2", "promote"},
		{"service.add", `{"service":"new"}`, "service add new", "", "made of"},
		{"service.set", onWeb, "service set web", "", "what is to change"},
		{"config.apply", `{"xml":FILE,"base":7}`, "", "", "changed"},
		{"config.store", `{"xml":FILE}`, "", "", "not stopped"},
		{"attribute.set", `{"name":"a","node":"n9","value":"1"}`, "attribute set --node n9 a 1", "", "no node n9"},
		{"attribute.delete", `{"name":"a","node":"n9"}`, "attribute delete --node n9 a", "", "no node n9"},
		{"alert.test", "", "test-alert", "test-alerts?node=n1", "has no alerts"},
		{"fence.confirm", onN1, "fence confirm n1", pressN1 + "confirm", "nothing to confirm"},
		{"fence.add", noSuch, "", "", "agent"},
		{"fence.set", `{"name":"nosuch","unset":["a"]}`, "", "", "nosuch"},
		{"fence.trust", noSuch, "fence trust nosuch", "", "nosuch"},
		{"fence.remove", noSuch, "fence remove nosuch", "", "nosuch"},
		{"node.idle", onN1, "idle n1", pressN1 + "idle", "knows what it runs"},
		{"cluster.disarm", `{"seconds":0}`, "", "", "at least"},
		{"node.stop", onN1, "node stop n1", pressN1 + "stop", "no other node can run"},
		{"node.fence", onN1, "node fence n1", "", "is this machine"},
		{"node.remove", `{"node":"n2"}`, "node remove n2", "delete-nodes?name=n2", "n2 is removed"},
		{"cluster.stop", "", "stop", "", "services stop"},
		{"cluster.start_alone", `{"off":["n9"]}`, "", "", "not a node"},
		{"cluster.destroy", "", "destroy", "", "Destroy the cluster?"},
		{"cluster.init", `{"cluster":"other"}`, "", "", "belongs to cluster c"},
		{"node.join", `{"host":"n9"}`, "", "", "not a token"},
		{"node.invite", `{"valid_seconds":-1}`, "", "", "negative"},
		{"trust.wipe", `{"cluster":"c","node":"n1"}`, "", "", "is running"},
		{"trust.revoke", `{"ids":["?"]}`, "", "", "too short"},
		{"secret.set", `{"name":"a/b","value":"x"}`, "", "", "name of a secret"},
		{"secret.remove", `{"name":"a/b"}`, "secret remove a/b", "", "name of a secret"},
		{"drill.stop", "", "", "stop-drill", "no drill"},
		{"operation.resume", "", "operation resume", "", "operation"},
		{"operation.cancel", "", "operation cancel", "", "operation"},
	}},
	{"frozen", func(n machine) { n.Run("clusvcadm", "-Z", "web") }, []refused{
		{"service.stop", onWeb, "service stop web", pressWeb + "stop", "is frozen"},
		{"service.move", onWeb, "service move web", pressWeb + "move", "is frozen"},
		{"node.stop", onN1, "node stop n1", pressN1 + "stop", "frozen"},
	}},
	{"failed", func(n machine) {
		n.Run("clusvcadm", "-U", "web")
		n.Jam("web")
		_ = n.Command(context.Background(), "clusvcadm", "-R", "web").Run() // It is meant to fail.
		n.Run("haobox", "status", "--wait-for", "web=failed")
	}, []refused{
		{"service.start", onWeb, "service start web", pressWeb + "start", "can destroy its data"},
	}},
	{"disarmed", func(n machine) { n.Run("haobox", "disarm", "--for", "1h") }, []refused{
		{"service.start", onWeb, "service start web", pressWeb + "start", "is disarmed"},
	}},
}

// whileStopped are refused before the cluster has been started.
var whileStopped = []refused{
	{"cluster.arm", "", "arm", "arm", "running"},
	{"cluster.unlock", "", "", "unlock", "running"},
	{"service.refresh-all", "", "service refresh", "", "running"},
}

// withoutRefusal says why a changing operation has no refusal here.
var withoutRefusal = map[string]string{
	"operation.interrupt": "it does nothing if the call has ended",
	"cluster.start":       "it starts what it can",
	"qdevice.remove":      "it does nothing without a quorum device",
	"trust.sync":          "it only merges records",
	"trust.exchange":      "it only merges records",
	"config.plan":         "its objections are its output",
	"report.make":         "it refuses only during another report",
	"key.change":          "without corosync, only root may use it",
}

// unknownTarget returns a request for a service or a node that does not exist, if the operation acts on one.
func unknownTarget(row rpc.Row) []refused {
	for _, key := range []string{"service", "node"} {
		input := `{"` + key + `":"nosuch"}`
		if !row.RootOnly() && row.Target([]byte(input)) == "nosuch" && !slices.Contains(takeAnyName, row.Name) {
			return []refused{{operation: row.Name, input: input}}
		}
	}
	return nil
}

// takeAnyName are the operations whose target need not exist.
var takeAnyName = []string{"service.add", "node.invite", "node.join", "trust.wipe", "service.propose-check"}

func TestDoors_HasEachOperation(t *testing.T) {
	t.Parallel()
	all := slices.Clone(whileStopped)
	for _, s := range situations {
		all = append(all, s.refusals...)
	}
	for _, row := range nodeapi.Operations() {
		if row.ReadOnly || row.RootOnly() {
			continue
		}
		if (access.Grants{Role: "viewer"}).Allow(row.Permission, "c") {
			t.Errorf("a viewer may call %s, which changes something", row.Name)
		}
		listed := slices.ContainsFunc(all, func(x refused) bool { return x.operation == row.Name })
		if !listed && unknownTarget(row) == nil && withoutRefusal[row.Name] == "" {
			t.Errorf("%s has no refusal; add one to situations", row.Name)
		}
	}
}

// Call makes the plain JSON API an rpc.Endpoint.
func (p *program) Call(_ context.Context, r rpc.Request, _ func(string)) (rpc.Reply, error) {
	if p.call("POST c/"+r.Operation, string(r.Input)) == http.StatusOK {
		return rpc.Reply{}, nil
	}
	var e webapi.Error
	err := json.Unmarshal([]byte(p.text), &e)
	return rpc.Reply{Error: &rpc.Error{Code: e.Kind, Text: e.Text, Question: e.Question}}, err
}

// doors are all ways to one node.
type doors struct {
	t    *testing.T
	node machine
	// socket and member are root's ways. All others are in consoles.
	socket, member rpc.Endpoint
	consoles       map[string]rpc.Endpoint
	browser        *browser
	// server has the options that send a command through luci.
	server string
}

func (c *console) doorsTo(n machine) doors {
	env := platformtest.NewEnv(c.t)
	env.Env.FS, env.Env.Clock = host.NewFS(n.Root), platform.SystemClock{}
	for _, pair := range n.Command(c.t.Context()).Env {
		name, value, _ := strings.Cut(pair, "=")
		env.Vars[name] = value
	}
	b, p := c.as(root), c.tokenOf(root, "")
	fingerprint := trust.ID(b.send("GET", "/", "").TLS.PeerCertificates[0].Raw)
	stream := must(remote.New(remote.Options{URL: c.url, Token: p.token, Fingerprint: fingerprint, Cluster: "c"}))
	c.t.Cleanup(stream.Close)
	n.Write("/token", p.token)
	return doors{
		t: c.t, node: n, browser: b,
		server: fmt.Sprintf("--server %s --fingerprint %s --token-file /token ", c.url, fingerprint),
		socket: rpc.Dialer(func(ctx context.Context) (net.Conn, error) {
			return api.NewClient(env.FS).Dial(ctx, api.NodeAPI)
		}),
		member: member.Client{Env: env.Env, Conf: must(config.Load(env.FS, config.Path))}.Node(n.Name),
		consoles: map[string]rpc.Endpoint{
			"ricci": c.cluster("c").snapshot().peer(n.Name).client, "the JSON API": p, "luci's stream": stream,
		},
	}
}

// verdict returns the error of a request. It is empty if the request was carried out.
func (d doors) verdict(door rpc.Endpoint, operation, input string) rpc.Error {
	d.t.Helper()
	input = strings.Replace(input, "FILE", string(must(json.Marshal(d.node.file()))), 1)
	reply, err := door.Call(d.t.Context(), rpc.Request{Operation: operation, Input: []byte(input)}, func(string) {})
	check(d.t, err)
	if reply.Error == nil {
		return rpc.Error{}
	}
	return *reply.Error
}

// try sends a request through each door, and compares the verdicts with that of the node's socket.
func (d doors) try(situation string, x refused) {
	want := d.verdict(d.socket, x.operation, x.input)
	fail := func(door string, got any) {
		d.t.Errorf("%s, %s %s: %s says\n%+v\nwant\n%+v", situation, x.operation, x.input, door, got, want)
	}
	if want.Code == "" || want.Code == rpc.Unsupported || !strings.Contains(want.Text, x.says) {
		d.t.Errorf("%s, %s %s: got %+v, want a refusal with %q", situation, x.operation, x.input, want, x.says)
		return
	}
	compare := func(name string, door rpc.Endpoint) {
		got := d.verdict(door, x.operation, x.input)
		if got.Text == config.WithoutPasswords(want.Text) { // luci masks the word after "secret.set:".
			got.Text = want.Text
		}
		if !reflect.DeepEqual(got, want) {
			fail(name, got)
		}
	}
	compare("a member", d.member)
	for name, door := range d.consoles {
		compare(name, door)
	}
	texts := strings.Split(want.Text, "\n")
	if q := want.Question; q != nil {
		texts = append(slices.Clone(q.Plan), q.Text)
	}
	plain := func(text string) string { return strings.ToLower(strings.Join(strings.Fields(text), " ")) }
	lacks := func(shown string) bool {
		return slices.ContainsFunc(texts, func(text string) bool {
			return !strings.Contains(plain(shown), plain(text))
		})
	}
	if x.command != "" {
		for _, command := range []string{"haobox " + x.command, "haobox " + d.server + x.command} {
			out, err := d.node.Command(d.t.Context(), strings.Fields(command)...).CombinedOutput()
			if err == nil || lacks(string(out)) {
				fail(command, string(out))
			}
		}
	}
	if x.button != "" {
		// This answers luci's own warning, but no question of the node.
		form := url.Values{"confirmed": {"1"}, askedField: {""}, "again": {"patiently"}}
		if strings.HasSuffix(x.button, "=confirm") || strings.HasSuffix(x.button, "=idle") {
			form.Set("word", "n1")
		}
		if shown := textOf(d.browser.post("/cluster/c/"+x.button, form).doc); lacks(shown) {
			fail("the button", shown)
		}
	}
}

// TestDoors sends each refusal of each operation through every door, and expects the same verdict.
func TestDoors(t *testing.T) {
	c := newConsole(t)
	const dependent = `<service name="app" require="service:web"/></rm>`
	nodes := c.manageStopped(strings.Replace(sample("c", "n1", "n2"), "</rm>", dependent, 1), "n1")
	d := c.doorsTo(nodes[0])
	for _, x := range whileStopped {
		d.try("stopped", x)
	}
	run(nodes)[0].Run("haobox", "status", "--wait-for", "app=started")
	c.settle("c", func(s *status.Status) bool { return s.Member })
	file, viewer, stranger := d.node.file(), c.tokenOf("ann", "", access.View), c.tokenOf("eve", "")
	for _, row := range nodeapi.Operations() {
		stranger.gets(http.StatusNotFound, "POST c/"+row.Name, "")
		if row.Permission != access.View {
			viewer.gets(http.StatusForbidden, "POST c/"+row.Name, "")
		}
		if row.RootOnly() {
			for name, door := range d.consoles {
				if got := d.verdict(door, row.Name, `{"odd":1}`); got.Code != rpc.Forbidden {
					t.Errorf("%s is only for root, but %s says %+v", row.Name, name, got)
				}
			}
			continue
		}
		for _, x := range append(unknownTarget(row), refused{operation: row.Name, input: `{"odd":1}`, says: "odd"}) {
			d.try("running", x)
		}
	}
	for _, s := range situations {
		s.cause(d.node)
		for _, x := range s.refusals {
			d.try(s.name, x)
		}
	}
	if d.node.file() != file || d.node.Starts("web") != 1 || !d.node.Runs("web") {
		t.Errorf("a refused request has changed cluster.conf or touched web:\n%s", d.node.Asked())
	}
}
