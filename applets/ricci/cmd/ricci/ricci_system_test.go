//go:build linux && system

package ricci

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// patience bounds what is not asserted: a busy machine.
const patience = 90 * time.Second

const conf = `<cluster name="unit" config_version="%d">
<totem token="1000"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes>
<rm><service name="web"><script name="web" file="/web"/></service></rm>
</cluster>
`

// client is "openssl s_client", a real TLS client of another make.
type client struct {
	*ricci.Conn
	in  io.WriteCloser
	out io.Reader
	cmd *exec.Cmd
}

func dial(t *testing.T, m *systemdtest.Machine, more ...string) *client {
	t.Helper()
	c := &client{
		cmd: m.Command("timeout",
			append([]string{strconv.Itoa(int(patience.Seconds())), "openssl", "s_client", "-quiet", "-connect",
				"127.0.0.1:11111"}, more...)...),
	}
	var err error
	if c.in, err = c.cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	out, err := c.cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := c.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.close)
	c.out = bufio.NewReader(out)
	c.Conn = ricci.NewConn(struct {
		io.Reader
		io.Writer
	}{c.out, c.in})
	return c
}

func (c *client) close() { c.in.Close(); _ = c.cmd.Process.Kill(); _ = c.cmd.Wait() }

// TestRicci installs haobox under a real systemd, gives the user ricci a password,
// and does with "openssl s_client" what luci does: authenticate once, send a
// cluster.conf, start the cluster in a batch that outlives ricci, ask for its state,
// stop it.
func TestRicci(t *testing.T) {
	corotest.Need(t)
	systemdtest.Need(t)
	t.Parallel()
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{"/etc/hosts": "127.0.0.1 localhost\n10.77.0.1 n1\n", "/web": "#!/bin/sh\n"},
		Binds: map[string]string{"/usr/sbin/haobox": cmdtest.Build(t)},
		Setup: "ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; ip link set br0 up; " +
			"chmod 755 $ROOT/web; rm -rf $ROOT/etc/cluster $ROOT/usr/share/cluster",
	})
	run := func(args ...string) string {
		t.Helper()
		out, err := m.Command("timeout", append([]string{strconv.Itoa(int(patience.Seconds()))}, args...)...).
			CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", strings.Join(args, " "), err, out)
		}
		return strings.TrimSpace(string(out))
	}
	run("haobox", "node", "install", "--no-copy")
	run("systemd-sysusers", "haobox.conf")
	run("sh", "-c", "echo 'ricci:secret-7F' | chpasswd; systemctl daemon-reload")
	run("systemctl", "start", "haobox-ricci")
	run("openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=luci", "-days", "2", "-keyout",
		"/key", "-out", "/cert")
	identity := []string{"-cert", "/cert", "-key", "/key"}

	// Who has no certificate is told so, who does not speak TLS too.
	if e, err := dial(t, m).Receive(sizelimit.RicciFirst); err != nil || e.Name != "Clients_SSL_certificate_required" {
		t.Errorf("without a certificate: %v, %v", e, err)
	}
	if out := run("bash", "-c",
		"exec 3<>/dev/tcp/127.0.0.1/11111; echo '<ricci/>' >&3; cat <&3"); !strings.Contains(out, "<SSL_required/>") {
		t.Errorf("without TLS: %s", out)
	}

	c := dial(t, m, identity...)
	if a, err := c.Hello(); err != nil || a.Authenticated || a.Hostname != "" {
		t.Fatalf("the greeting for a stranger: %+v, %v", a, err)
	}
	if _, err := c.Do(ricci.Run("cluster", "status")); !errors.Is(err, ricci.AuthenticationRequired) {
		t.Errorf("a batch of a stranger: %v", err)
	}
	if _, err := c.Do(&ricci.Request{Function: ricci.Authenticate, Password: "secret-7G"}); !errors.Is(err,
		ricci.AuthenticationFailed) {
		t.Errorf("a wrong password: %v", err)
	}
	if a, err := c.Do(&ricci.Request{Function: ricci.Authenticate, Password: "secret-7F"}); err != nil ||
		!a.Authenticated || a.Hostname == "" {
		t.Fatalf("the right password: %+v, %v", a, err)
	}
	c.close()

	// From now on the certificate is enough.
	c = dial(t, m, identity...)
	if a, err := c.Hello(); err != nil || !a.Authenticated || !strings.Contains(a.OS, "Santiago") || a.Cluster != "" {
		t.Fatalf("the greeting for a client that is known: %+v, %v", a, err)
	}
	if a, err := c.Do(&ricci.Request{Function: ricci.ListModules}); err != nil ||
		!strings.Contains(strings.Join(a.Modules, " "), "cluster") {
		t.Errorf("modules: %+v, %v", a, err)
	}
	do := func(module, function string, vars ...ricci.Var) (ricci.Vars, error) {
		t.Helper()
		a, err := c.Do(ricci.Run(module, function, vars...))
		if err != nil {
			t.Fatalf("%s/%s: %v", module, function, err)
		}
		r, err := a.Batch.Response()
		return r.Vars, err
	}
	if _, err := do("cluster", "start_node"); err == nil || !strings.Contains(err.Error(), "no cluster.conf") {
		t.Errorf("a start without a configuration: %v", err)
	}
	if _, err := do("cluster", "set_cluster.conf",
		ricci.XML("cluster.conf", parse(t, `<cluster name="x" config_version="1"/>`))); err == nil {
		t.Error("a configuration without nodes was taken")
	}
	if _, err := do("cluster", "set_cluster.conf",
		ricci.XML("cluster.conf", parse(t, fmt.Sprintf(conf, 1)))); err != nil {
		t.Fatal(err)
	}
	if got := run("stat", "-c", "%a %U", "/etc/cluster/cluster.conf"); got != "640 root" {
		t.Errorf("cluster.conf is %s", got)
	}

	// ricci ends and starts while the batch runs.
	a, err := c.Do(
		&ricci.Request{Function: ricci.ProcessBatch, Async: true, Batch: &ricci.Batch{Modules: []ricci.Module{
			{Name: "rpm"}, ricci.Task("cluster", "start_node", ricci.Bool("cluster_startup", true)),
			ricci.Task("service", "enable", ricci.Elements("services", parse(t, `<service name="ricci"/>`))),
		}}})
	if err != nil {
		t.Fatal(err)
	}
	run("systemctl", "kill", "--kill-whom=main", "-s", "KILL", "haobox-ricci-worker")
	id := a.Batch.ID
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		a, err := c.Do(&ricci.Request{Function: ricci.BatchReport, BatchID: id})
		if err == nil && a.Batch.Status.Ended() {
			if _, err := a.Batch.Response(); err != nil {
				t.Error(err)
			}
			break
		}
		if time.Now().After(deadline) {
			platformtest.TimedOut(t, "the batch has not ended: %+v, %v", a, err)
		}
	}
	if _, err := c.Do(&ricci.Request{Function: ricci.BatchReport, BatchID: id}); !errors.Is(err, ricci.BatchUnknown) {
		t.Errorf("a second report of the end: %v", err)
	}
	if got := run("systemctl", "is-enabled", "haobox-cluster.target",
		"haobox-ricci.service"); got != "enabled\nenabled" {
		t.Errorf("enabled are %q", got)
	}
	run("systemctl", "start", "haobox-rgmanager") // waits until it works
	run("haobox", "status", "--wait-for", "web=started")
	vars, err := do("cluster", "status")
	if err != nil {
		t.Fatal(err)
	}
	status := vars.XML("status")
	node, web := status.Child("node"), status.Child("service")
	if status.Get("quorate") != "true" || status.Get("votes") != "1" || node.Get("clustered") != "true" ||
		web.Get("running") != "true" || web.Get("nodename") != "n1" {
		t.Errorf("status: %v, node %v, service %v", status.Attrs, node.Attrs, web.Attrs)
	}
	if _, err := do("cluster", "stop_service", ricci.String("servicename", "web")); err != nil {
		t.Error(err)
	}
	run("haobox", "status", "--wait-for", "web=disabled")
	if _, err := do("cluster", "set_cluster.conf", ricci.XML("cluster.conf", parse(t, fmt.Sprintf(conf, 2))),
		ricci.Bool("propagate", true)); err != nil {
		t.Error(err)
	}
	if _, err := do("cluster", "set_cluster_version", ricci.Int("version", 2)); err != nil {
		t.Errorf("a version that another node has activated: %v", err)
	}
	if out := run("cman_tool", "version"); !strings.Contains(out, "config 2") {
		t.Errorf("after a new version: %s", out)
	}
	run("haobox", "security", "key")
	// Our own client sees the same.
	if out := run("env", "HOME=/root", "ccs", "-h", "n1", "-p", "secret-7F",
		"--lsnodes"); out != "n1: nodeid=1, votes=1" {
		t.Errorf("ccs: %s", out)
	}
	run("env", "HOME=/root", "ccs", "-h", "n1", "--sync", "--activate", "--setrm", "status_poll_interval=7")
	if out := run("cman_tool", "version"); !strings.Contains(out, "config 3") {
		t.Errorf("after ccs --sync --activate: %s", out)
	}

	vars, err = do("rpm", "query", ricci.Elements("search", parse(t, `<set name="Cluster Base"/>`)))
	if sets := vars.Elements("result"); err != nil || len(sets) != 1 || sets[0].Get("installed") != "true" {
		t.Errorf("packages: %v, %v", sets, err)
	}

	vars, err = do("log", "get", ricci.Int("age", 18000), ricci.Strings("tags", "cluster"))
	if entries := vars.Elements("log_entries"); err != nil || len(entries) == 0 {
		t.Errorf("log: %d entries, %v", len(entries), err)
	}
	if _, err := do("cluster", "stop_node", ricci.Bool("cluster_shutdown", true),
		ricci.Bool("purge_conf", true)); err != nil {
		t.Error(err)
	}
	if out, _ := m.Command("systemctl", "is-active", "corosync", "haobox-rgmanager").
		CombinedOutput(); string(out) != "inactive\ninactive\n" {
		t.Errorf("after the stop: %q", out)
	}

	// The socket keeps the port while ricci is stopped, and starts it.
	run("systemctl", "stop", "haobox-ricci.service")
	if out := run("ss", "-Hltnp", "sport = 11111"); !strings.Contains(out, `"systemd"`) {
		t.Errorf("without ricci, its port is held by %q", out)
	}
	if _, err := dial(t, m, identity...).Hello(); err != nil {
		t.Errorf("the first client after a stop: %v", err)
	}

	// What the listener may do, and what the log does not have.
	pid := run("systemctl", "show", "-P", "MainPID", "haobox-ricci")
	caps := regexp.MustCompile(`(?m)^Cap(Prm|Eff|Bnd):\t0+$`).FindAllString(run("cat", "/proc/"+pid+"/status"), -1)
	if user := run("stat", "-c", "%U", "/proc/"+pid); len(caps) != 3 || user != "ricci" {
		t.Errorf("the listener is %s's, with %q", user, caps)
	}
	if out := run("journalctl", "--no-pager"); strings.Contains(out, "secret-7") ||
		!strings.Contains(out, "wrong password") {
		t.Error("the journal has a password, or no word of the wrong one")
	}
	clients := regexp.MustCompile(`(?m)^[0-9a-f]{64} \S+ "(luci)?`).FindAllString(run("ricci", "--list-clients"), -1)
	if len(clients) != 1 { // On a node, ccs needs no trust, because it has the cluster's key.
		t.Errorf("clients: %q", clients)
	}
	for _, c := range clients {
		if strings.HasSuffix(c, "luci") {
			run("ricci", "--revoke", c[:16])
		}
	}
	if a, err := dial(t, m, identity...).Hello(); err != nil || a.Authenticated {
		t.Errorf("the greeting after it was revoked: %+v, %v", a, err)
	}
}

func parse(t *testing.T, text string) *xmldoc.Element {
	t.Helper()
	doc, err := xmldoc.Parse("test", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return doc.Root
}
