package ccs

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/confload"
	"github.com/haobox/haobox/applets/internal/riccihost"
	"github.com/haobox/haobox/internal/clusterconf"
	"github.com/haobox/haobox/internal/ricci"
	"github.com/haobox/haobox/internal/ricci/agent"
	"github.com/haobox/haobox/internal/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

type quiet struct{}

func (quiet) Infof(string, ...any) {}
func (quiet) Warnf(string, ...any) {}

// node is a ricci whose machine is a folder.
type node struct {
	env  *platformtest.Env
	mu   sync.Mutex
	ran  []string
	stop func()
}

func (n *node) calls() []string { n.mu.Lock(); defer n.mu.Unlock(); return slices.Clone(n.ran) }

// start starts ricci at an address. The password is "secret".
func start(t *testing.T, address string) *node {
	t.Helper()
	n := &node{env: platformtest.NewEnv(t)}
	n.env.Runner.Programs = map[string]platformtest.Program{"unix_chkpwd": {Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
		if in, _ := io.ReadAll(cmd.Stdin); string(in) != "secret\x00" {
			return platform.Result{ExitCode: 7}, nil
		}
		return platform.Result{}, nil
	}}}
	read := func() *clusterconf.Config {
		text, err := n.env.FS.ReadFile(clusterconf.Path)
		if err != nil {
			return &clusterconf.Config{}
		}
		doc, err := clusterconf.Parse(clusterconf.Path, text)
		if err != nil {
			return &clusterconf.Config{}
		}
		return clusterconf.Decode(doc)
	}
	ctx, end := context.WithCancel(t.Context())
	w := &agent.Worker{Env: n.env.Env, Log: quiet{}, Dir: agent.QueueDir,
		Own: func(_ context.Context, args ...string) error {
			n.mu.Lock()
			defer n.mu.Unlock()
			n.ran = append(n.ran, strings.Join(args, " "))
			return nil
		},
		Hello:  func() ricci.Hello { return ricci.Hello{Hostname: address, Cluster: read().Name} },
		Status: func(context.Context) (*xmldoc.Element, error) { return nil, errors.New("not asked for here") },
		Hold:   func(ctx context.Context) (func(), error) { return confload.Lock(ctx, n.env.Env, clusterconf.Path) },
		Check:  func(context.Context, string, []byte) error { return nil }}
	if err := w.Load(ctx); err != nil {
		t.Fatal(err)
	}
	if err := n.env.FS.MkdirAll(agent.CertDir, 0o700); err != nil {
		t.Fatal(err)
	}
	pair, err := riccihost.Certificate(n.env.FS, agent.CertDir)
	if err != nil {
		t.Fatal(err)
	}
	l := &agent.Listener{Clock: platform.SystemClock{}, Log: quiet{}, Clients: &agent.Clients{FS: n.env.FS},
		TLS: &tls.Config{Certificates: []tls.Certificate{pair}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12},
		Worker: func(context.Context) (net.Conn, error) {
			ours, theirs := net.Pipe()
			go func() { _ = w.Serve(ctx, theirs); theirs.Close() }()
			return ours, nil
		}}
	socket, err := net.Listen("tcp", net.JoinHostPort(address, "11111"))
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	all.Go(func() {
		for {
			conn, err := socket.Accept()
			if err != nil {
				return
			}
			all.Go(func() { l.Serve(ctx, conn) })
		}
	})
	n.stop = sync.OnceFunc(func() { end(); socket.Close(); all.Wait() })
	t.Cleanup(n.stop)
	return n
}

// TestHosts configures two nodes through ricci, from a machine that is none of them.
func TestHosts(t *testing.T) {
	t.Parallel()
	const a, b = "127.83.0.1", "127.83.0.2"
	first, second := start(t, a), start(t, b)
	env := platformtest.NewEnv(t)
	env.Vars["HOME"] = "/home/admin"
	// run returns all that is printed, and the status.
	run := func(stdin string, args ...string) (string, int) {
		t.Helper()
		var out platformtest.Buffer
		e := env.WithStdin(stdin)
		e.Stdout, e.Stderr = &out, &out
		status := applet.Status(Applet.Run(t.Context(), e, append([]string{"ccs"}, args...)), &out)
		return out.String(), status
	}
	expect := func(want string, status int, stdin string, args ...string) {
		t.Helper()
		if got, code := run(stdin, args...); code != status || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("ccs %s: status %d, want %d and %q\n%s", strings.Join(args, " "), code, status, want, got)
		}
	}
	expect("authenticate to ricci on "+a+": wrong password", 1, "wrong\n", "-h", a, "--lsnodes")
	expect("the cluster.conf of "+a+" does not exist; --createcluster makes a new one", 1, "secret\n", "-h", a, "--lsnodes")
	// From here on the certificate is enough.
	expect("", 0, "", "-h", a, "--createcluster", "ZCLUSTER")
	expect("already exists: -i replaces it", 1, "", "-h", a, "--createcluster", "ZCLUSTER")
	expect("Node "+a+" added.\n", 0, "", "-h", a, "--addnode", a)
	expect("Node "+b+" added.\n", 0, "", "-h", a, "--addnode", b)
	expect("", 0, "", "-h", a, "--setcman", "two_node=1", "expected_votes=1")
	expect(a+": nodeid=1, votes=1\n"+b+": nodeid=2, votes=1\n", 0, "", "-h", a, "--lsnodes")
	if _, err := second.env.FS.Stat(clusterconf.Path); err == nil {
		t.Error("an edit on one node has changed another one")
	}

	// The second node wants the password once, and gets the file.
	expect("has no configuration", 1, "", "-h", a, "-p", "secret", "--checkconf")
	expect("", 0, "", "-h", a, "--sync", "--activate")
	expect("All nodes in sync.\n", 0, "", "-h", a, "--checkconf")
	if diff := cmp.Diff([]string{"cman_tool version -r -S"}, slices.Concat(first.calls(), second.calls())); diff != "" {
		t.Errorf("activation (-want +got):\n%s", diff)
	}

	// Of two people who change the same version, one does it again.
	var results sync.Map
	var both sync.WaitGroup
	for _, r := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.3", "192.0.2.4"} {
		both.Go(func() {
			for {
				out, code := run("", "-h", a, "--addresource", "ip", "address="+r)
				if code == 0 {
					return
				}
				if !strings.Contains(out, "somebody else has changed cluster.conf") {
					results.Store(r, out)
					return
				}
			}
		})
	}
	both.Wait()
	results.Range(func(k, v any) bool { t.Errorf("%v: %v", k, v); return true })
	if out, _ := run("", "-h", a, "--lsservices"); strings.Count(out, "  ip: address=192.0.2.") != 4 {
		t.Errorf("a change was lost:\n%s", out)
	}
	expect(b+" has another configuration: its version is 4, that of "+a+":/etc/cluster/cluster.conf is 8", 1, "", "-h", a, "--checkconf")

	// A file is sent, and spread.
	out, _ := run("", "-h", a, "--getconf")
	if err := errors.Join(env.FS.WriteFile("/c.conf", []byte(out), 0o600), env.FS.WriteFile("/old.conf", []byte(out), 0o600)); err != nil {
		t.Fatal(err)
	}
	expect("", 0, "", "-f", "/c.conf", "--incversion")
	expect("", 0, "", "-f", "/c.conf", "-h", b, "--setconf", "--sync")
	expect("All nodes in sync.\n", 0, "", "-f", "/c.conf", "--checkconf")
	// One that is older stays where it is, unless somebody means it.
	expect("ricci on "+b+": cluster: set_cluster.conf: this node has a newer cluster.conf, with version 9", 1, "", "-f", "/old.conf", "--sync")
	expect("All nodes in sync.\n", 0, "", "-f", "/c.conf", "--checkconf")
	expect("", 0, "", "-f", "/old.conf", "-h", b, "--setconf")
	expect("", 0, "", "-f", "/c.conf", "--sync")

	// What is sent can be seen, without passwords.
	for _, edit := range [][]string{
		{"--addfencedev", "F", "agent=fence_zvmip", "passwd=hush"},
		{"--addresource", "netfs", "name=n", "host=h", "export=//h/e", "mountpoint=/mnt", "fstype=cifs", "options=username=u,password=hush"},
	} {
		if out, _ := run("", append([]string{"-h", a, "-d"}, edit...)...); strings.Contains(out, "hush") || !strings.Contains(out, "set_cluster.conf") {
			t.Errorf("%s -d prints\n%s", edit[0], out)
		}
	}

	// A file that cannot be read is not one that is missing.
	if err := second.env.FS.WriteFile(clusterconf.Path, []byte("<cluster"), 0o640); err != nil {
		t.Fatal(err)
	}
	expect("ricci on "+b+": cluster: get_cluster.conf: ", 1, "", "-h", b, "--createcluster", "ZCLUSTER")
	expect("", 0, "", "-h", b, "-i", "--createcluster", "ZCLUSTER")

	// A node that does not answer keeps the new version from being activated.
	second.stop()
	expect("was not activated, because 1 of 2 nodes do not have it: -i activates it anyway", 1, "", "-h", a, "--sync", "--activate")
	expect("Unable to connect to "+b+", make sure the ricci server is started", 1, "", "-h", a, "-i", "--sync", "--activate")
	if got := len(first.calls()); got != 2 {
		t.Errorf("%d activations, want 2", got)
	}

	// A machine that says to be the second node does not get the password.
	start(t, b)
	expect("its certificate has changed", 1, "", "-h", b, "-p", "secret", "--lsnodes")
}
