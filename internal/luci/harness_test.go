package luci

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/internal/conga"
	"github.com/haobox/haobox/internal/ctl"
	"github.com/haobox/haobox/internal/fencing"
	"github.com/haobox/haobox/internal/overview"
	"github.com/haobox/haobox/internal/rgm"
	"github.com/haobox/haobox/internal/rgmctl"
	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/ricci/agent"
	"github.com/haobox/haobox/internal/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/testskip"
	"github.com/haobox/haobox/platform/transport"
)

// All passwords of these tests contain hush. No page and no log may.
const (
	hush          = "hush"
	ricciPassword = "ricci-" + hush
	userPassword  = "user-" + hush
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func eventually(t *testing.T, what func() string, done func() bool) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); !done(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			t.Fatalf("waited in vain for %s", what())
		}
	}
}

func newTLS() *tls.Config {
	config, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	config.CurvePreferences = []tls.CurveID{tls.CurveP256}
	return must(config, err)
}

// machine is a real ricci on a folder. In place of daemons it says that all nodes are
// members and all services run on the first.
type machine struct {
	Node
	env *platformtest.Env
	// down refuses connections; stopped is a node that has left the cluster.
	down, stopped atomic.Bool
	// gate holds up the programs of haobox while it is locked.
	gate sync.Mutex
	ran  platformtest.Buffer

	mu    sync.Mutex
	tls   *tls.Config
	conns []net.Conn
	// failure is the reason why all services have failed, if they have.
	failure string
}

func (*machine) Infof(string, ...any) {}
func (*machine) Warnf(string, ...any) {}

func (m *machine) file() string {
	text, _ := m.env.FS.ReadFile(clusterconf.Path)
	return string(text)
}

func (m *machine) conf() *clusterconf.Config {
	return clusterconf.Decode(must(clusterconf.Parse("", []byte(cmp.Or(m.file(), "<cluster/>")))))
}

type daemons struct{ m *machine }

func (d daemons) Name(*clusterconf.Config) string { return d.m.Name }

func (d daemons) Daemon(string) *ctl.Client {
	return &ctl.Client{Dial: func(context.Context) (net.Conn, error) { return nil, errors.New("<blink>no daemon") }}
}

func (d daemons) Output(context.Context, ...string) (string, error) {
	return `[{"verdict":"<blink>","check":"<blink>","text":"<blink>","fix":"<blink>"}]`, nil
}

func (d daemons) Facts(context.Context) overview.Facts {
	if off := errors.New("not running"); d.m.stopped.Load() {
		return overview.Facts{Engine: off, RGManager: off, Fenced: off}
	}
	conf := d.m.conf()
	s := &rgmctl.Status{Cluster: conf.Name, Quorate: true, ConfigVersion: conf.Version, Local: 1}
	for _, n := range conf.Nodes {
		s.Nodes = append(s.Nodes, rgmctl.Node{ID: uint32(n.ID), Name: n.Name, Online: true, RGManager: true})
	}
	d.m.mu.Lock()
	defer d.m.mu.Unlock()
	for _, e := range serviceGroups(conf.Doc) {
		v := rgmctl.Service{Name: e.Name + ":" + nameOf(e), State: rgm.Started, Owner: 1, Reason: d.m.failure}
		if v.Reason != "" {
			v.State, v.Owner = rgm.Failed, 0
		}
		s.Services = append(s.Services, v)
	}
	return overview.Facts{Status: s, Domain: fencing.Info{Joined: true}}
}

// alter changes the machine and ends its connections.
func (m *machine) alter(change func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	change()
	for _, c := range m.conns {
		c.Close()
	}
}

func (m *machine) programs() map[string]platformtest.Program {
	return map[string]platformtest.Program{"rpm": {Stdout: "1"},
		"systemctl": {Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
			if start := slices.Contains(cmd.Args, "start"); start || slices.Contains(cmd.Args, "stop") {
				m.stopped.Store(!start)
			}
			fmt.Fprintln(cmd.Stdout, "LoadState=loaded")
			return platform.Result{}, nil
		}},
		"unix_chkpwd": {Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
			fmt.Fprintln(&m.ran, "password")
			if string(must(io.ReadAll(cmd.Stdin))) != ricciPassword+"\x00" {
				return platform.Result{ExitCode: 7}, nil
			}
			return platform.Result{}, nil
		}}}
}

// newMachine starts a node. One whose name begins with "old" is of an older release.
func newMachine(t *testing.T, name, conf string) *machine {
	testskip.IfForeign(t, "hundreds of TLS handshakes with ricci are too slow there")
	socket := must(net.Listen("tcp", "127.0.0.1:0"))
	m := &machine{Node: Node{Name: name, Host: "127.0.0.1", Port: socket.Addr().(*net.TCPAddr).Port}, env: platformtest.NewEnv(t), tls: newTLS()}
	m.env.Env.Clock, m.env.Runner.Programs = platform.SystemClock{}, m.programs()
	for _, dir := range []string{"/etc/cluster", "/usr/bin/dnf", agent.CertDir} {
		check(t, m.env.FS.MkdirAll(dir, 0o700))
	}
	if m.stopped.Store(conf == ""); conf != "" {
		check(t, m.env.FS.WriteFile(clusterconf.Path, []byte(conf), 0o600))
	}
	view := func(context.Context) (*xmldoc.Element, error) {
		e := xmldoc.NewElement("cluster", "name", m.conf().Name, "config_version", fmt.Sprint(m.conf().Version), "quorate", "true")
		e.Append(xmldoc.NewElement("node", "name", name, "clustered", "true", "online", "true"))
		return e, nil
	}
	w := &agent.Worker{Env: m.env.Env, Log: m, Dir: agent.QueueDir, Status: view, View: view,
		Own: func(_ context.Context, args ...string) error {
			m.gate.Lock()
			defer m.gate.Unlock()
			if fmt.Fprintln(&m.ran, strings.Join(args, " ")); args[0] == "fence_node" {
				return errors.New("the device is broken")
			}
			return nil
		},
		Hello: func() ricci.Hello { return ricci.Hello{Hostname: name, Cluster: m.conf().Name} },
		Hold:  func(context.Context) (func(), error) { return func() {}, nil },
		Check: func(context.Context, string, []byte) error { return nil }}
	if !strings.HasPrefix(name, "old") {
		w.Node = daemons{m}
	}
	check(t, w.Load(t.Context()))
	var all sync.WaitGroup
	l := &agent.Listener{Clock: platform.SystemClock{}, Log: m, Clients: &agent.Clients{FS: m.env.FS},
		TLS: &tls.Config{ClientAuth: tls.RequestClientCert, GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			m.mu.Lock()
			defer m.mu.Unlock()
			return &m.tls.Certificates[0], nil
		}},
		Worker: func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			all.Go(func() { _ = w.Serve(t.Context(), theirs); theirs.Close() })
			return ours, nil
		}}
	all.Go(func() {
		for conn, err := socket.Accept(); err == nil; conn, err = socket.Accept() {
			m.mu.Lock()
			if m.conns = append(m.conns, conn); m.down.Load() {
				conn.Close()
			}
			m.mu.Unlock()
			all.Go(func() { l.Serve(t.Context(), conn) })
		}
	})
	t.Cleanup(func() { socket.Close(); all.Wait() })
	return m
}

// has waits until the node's cluster.conf has each text, or lacks it if it begins with "!".
func (m *machine) has(t *testing.T, texts ...string) {
	t.Helper()
	eventually(t, func() string { return fmt.Sprintf("%q in\n%s", texts, m.file()) }, func() bool { return holds(m.file(), texts) })
}

func holds(in string, texts []string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool {
		text, not := strings.CutPrefix(text, "!")
		return strings.Contains(in, text) == not
	})
}

// clock shows a time that only the test moves. It is in the future, as deadlines need.
// Its waits are real, but short.
type clock struct {
	platform.SystemClock
	began time.Time
	ahead atomic.Int64
}

func (c *clock) Now() time.Time { return c.began.Add(time.Duration(c.ahead.Load())) }
func (c *clock) Sleep(ctx context.Context, d time.Duration) error {
	return c.SystemClock.Sleep(ctx, d/10)
}

// console is a running luci.
type console struct {
	*Server
	t     *testing.T
	clock *clock
	url   string
	stop  func()
}

func newConsole(t *testing.T) *console {
	t.Parallel()
	env, c := platformtest.NewEnv(t), &console{t: t, clock: &clock{began: time.Now().Add(time.Hour)}}
	env.Env.Clock = c.clock
	c.start(Options{Dial: new(net.Dialer).DialContext, Env: env.Env, Dir: "/", Idle: DefaultIdle, Certificate: &newTLS().Certificates[0],
		SystemPassword: func(_ context.Context, _, password string) (bool, error) { return password == userPassword, nil }})
	t.Cleanup(func() {
		c.stop()
		if text, _ := env.FS.ReadFile(c.auditFile()); strings.Contains(string(text)+env.Log.String(), hush) {
			t.Errorf("a password is in the log:\n%s%s", text, env.Log)
		}
	})
	return c
}

func (c *console) start(o Options) {
	l := must(tls.Listen("tcp", "127.0.0.1:0", newTLS()))
	ctx, cancel := context.WithCancel(c.t.Context())
	done := make(chan error)
	c.Server, c.url = New(o), "https://"+l.Addr().String()
	c.stop = func() { cancel(); check(c.t, <-done) }
	go func() { done <- c.Serve(ctx, l) }()
}

const services = `<fencedevices><fencedevice name="zvm" agent="fence_zvmip" ipaddr="vm" login="me" passwd="fence-hush" odd="odd-hush"/></fencedevices>
<!-- the password was old-hush -->
<rm><failoverdomains><failoverdomain name="dom"/></failoverdomains>
<resources><ip address="10.0.0.1/24"/><netfs name="share" mountpoint="/m" host="h" export="/e" options="ro,password=mount-hush"/></resources>
<service name="web" domain="dom"><ip ref="10.0.0.1/24"/></service></rm>`

func sample(name string, nodes ...string) string {
	text := fmt.Sprintf(`<cluster name=%q config_version="1"><clusternodes>`, name)
	for i, n := range nodes {
		text += fmt.Sprintf(`<clusternode name=%q nodeid="%d"><fence><method name="m"><device name="zvm" port="G%[2]d"/></method></fence></clusternode>`, n, i+1)
	}
	return text + "</clusternodes>" + services + "</cluster>"
}

// manage starts nodes with a configuration, and adds them as the command line does.
func (c *console) manage(conf string, names ...string) (all []*machine) {
	var nodes []Node
	for i, name := range names {
		all = append(all, newMachine(c.t, name, conf))
		nodes = append(nodes, all[i].Node)
	}
	name, err := New(c.Options).Import(c.t.Context(), nodes, ricciPassword)
	check(c.t, err)
	c.settle(name, func(*conga.Status) bool { return true })
	return all
}

// settle waits until luci has the configuration, and each node's status is as wanted.
func (c *console) settle(name string, want func(*conga.Status) bool) {
	c.t.Helper()
	eventually(c.t, func() string { return "the nodes of " + name }, func() bool {
		k := c.cluster(name)
		return k != nil && k.snapshot().confKey != "" && !slices.ContainsFunc(k.snapshot().peers, func(p *peer) bool { return p.status == nil || !want(p.status) })
	})
}

// browser follows links and sends forms by their labels. It runs no scripts.
type browser struct {
	t      *testing.T
	client *http.Client
	at     *url.URL
	status int
	doc    *html.Node
}

func (c *console) browser() *browser {
	way := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	c.t.Cleanup(way.CloseIdleConnections)
	return &browser{t: c.t, at: must(url.Parse(c.url)), client: &http.Client{Jar: must(cookiejar.New(nil)), Transport: way}}
}

// as returns a browser that is logged in, with permissions for the cluster "c".
func (c *console) as(name string, may ...permission) *browser {
	check(c.t, c.updateUser(name, true, func(u *user) error { u.Clusters["c"] = may; return nil }))
	return c.browser().open("/").login(name, userPassword).sees("Homebase")
}

func (b *browser) login(name, password string) *browser {
	return b.fill("Username", name, "Password", password).click("Login")
}

func (b *browser) address(to string) string { return must(b.at.Parse(to)).String() }

func (b *browser) open(to string) *browser {
	b.t.Helper()
	return b.load(b.client.Get(b.address(to)))
}

func (b *browser) post(to string, form url.Values) *browser {
	b.t.Helper()
	return b.load(b.client.PostForm(b.address(to), form))
}

func (b *browser) load(res *http.Response, err error) *browser {
	b.t.Helper()
	check(b.t, err)
	defer res.Body.Close()
	text := string(must(io.ReadAll(res.Body)))
	b.at, b.status, b.doc = res.Request.URL, res.StatusCode, must(html.Parse(strings.NewReader(text)))
	if !holds(text, []string{"!-" + hush, "!<blink", "!ZgotmplZ", "!template: ", "!Template: "}) {
		b.t.Fatalf("%s has a password, a node's markup or a broken template:\n%q", b.at, text)
	}
	return b
}

func attr(n *html.Node, name string) string {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val
		}
	}
	return ""
}

func flag(n *html.Node, name string) bool {
	return slices.ContainsFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name })
}

func setAttr(n *html.Node, name, value string) {
	if n.Attr = slices.DeleteFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name }); value != "" {
		n.Attr = append(n.Attr, html.Attribute{Key: name, Val: value})
	}
}

func textOf(n *html.Node) string {
	var words []string
	for d := range n.Descendants() {
		if d.Type == html.TextNode {
			words = append(words, strings.Fields(d.Data)...)
		}
	}
	return strings.Join(words, " ")
}

func tags(n *html.Node, names ...string) (out []*html.Node) {
	for d := range n.Descendants() {
		if d.Type == html.ElementNode && slices.Contains(names, d.Data) {
			out = append(out, d)
		}
	}
	return out
}

// find returns the last element with this text, label or id.
func (b *browser) find(in *html.Node, label string, names ...string) *html.Node {
	b.t.Helper()
	for _, n := range slices.Backward(tags(in, names...)) {
		if textOf(n) == label || attr(n, "aria-label") == label || attr(n, "id") == label {
			return n
		}
	}
	b.t.Fatalf("%s has no %q:\n%s", b.at, label, textOf(b.doc))
	return nil
}

// fill takes labels, or "LEGEND > LABEL", and values in turn. A box is ticked by "on".
func (b *browser) fill(pairs ...string) *browser {
	b.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		in, label := b.doc, pair[0]
		if legend, rest, ok := strings.Cut(label, " > "); ok {
			in, label = b.find(in, legend, "legend").Parent, rest
		}
		n := b.find(in, label, "label", "input")
		if id := attr(n, "for"); id != "" {
			n = b.find(in, id, "input", "select")
		} else if n.Data == "label" {
			n = n.FirstChild
		}
		switch cmp.Or(attr(n, "type"), n.Data) {
		case "select":
			for _, o := range tags(n, "option") {
				setAttr(o, "selected", tick(o == b.find(n, pair[1], "option")))
			}
		case radio:
			for _, o := range tags(n.Parent.Parent, "input") {
				setAttr(o, "checked", tick(o == n))
			}
		case checkbox:
			setAttr(n, "checked", pair[1])
		default:
			setAttr(n, "value", pair[1])
		}
	}
	return b
}

func (b *browser) formOf(n *html.Node) *html.Node {
	if id := attr(n, "form"); id != "" {
		return b.find(b.doc, id, "form")
	}
	for n.Data != "form" {
		n = n.Parent
	}
	return n
}

func (b *browser) values(button *html.Node) url.Values {
	values := url.Values{}
	for _, n := range append(tags(b.doc, "input", "option"), button) {
		box := attr(n, "type") == checkbox || attr(n, "type") == radio
		switch {
		case box && !flag(n, "checked"), b.formOf(n) != b.formOf(button):
		case flag(n, "selected"):
			values.Add(attr(n.Parent, "name"), attr(n, "value"))
		case flag(n, "name"):
			values.Add(attr(n, "name"), attr(n, "value"))
		}
	}
	return values
}

// click follows links and presses buttons, one after the other.
func (b *browser) click(labels ...string) *browser {
	b.t.Helper()
	for _, label := range labels {
		switch n := b.find(b.doc, label, "a", "button"); {
		case n.Data == "a":
			b.open(attr(n, "href"))
		case attr(b.formOf(n), "method") == "get":
			b.open("?" + b.values(n).Encode())
		default:
			b.post(cmp.Or(attr(n, "formaction"), attr(b.formOf(n), "action")), b.values(n))
		}
	}
	return b
}

// sees checks that the page has each text, or lacks it if it begins with "!".
func (b *browser) sees(texts ...string) *browser {
	b.t.Helper()
	if !holds(textOf(b.doc), texts) {
		b.t.Fatalf("%s: want %q in:\n%s", b.at, texts, textOf(b.doc))
	}
	return b
}

// awaits reloads the page until sees would pass.
func (b *browser) awaits(texts ...string) *browser {
	b.t.Helper()
	eventually(b.t, func() string { return fmt.Sprintf("%q in\n%s", texts, textOf(b.doc)) }, func() bool { return holds(textOf(b.open("").doc), texts) })
	return b
}

func (b *browser) apply() *browser {
	b.t.Helper()
	return b.open("/cluster/c/review").click("Apply").sees("is applied")
}

// enter fills in the row of a node.
func (b *browser) enter(row int, m *machine, password string) *browser {
	b.t.Helper()
	in := fmt.Sprintf("Node %d > ", row)
	return b.fill(in+"Node Name", m.Name, in+"Password", password, in+"Ricci Hostname", m.Host, in+"Ricci Port", fmt.Sprint(m.Port))
}
