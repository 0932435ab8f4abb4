package server

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/configapply"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

type testLog struct{ t *testing.T }

func (l testLog) Infof(format string, args ...any) { l.t.Logf(format, args...) }
func (l testLog) Warnf(format string, args ...any) { l.t.Logf(format, args...) }

// emptyCluster returns the smallest cluster.conf that a worker stores.
func emptyCluster(version string) *xmldoc.Element {
	root := xmldoc.NewElement("cluster", "name", "c", "config_version", version)
	root.Append(xmldoc.NewElement("clusternodes"))
	return root
}

// newWorker returns a worker on a machine without a cluster. It must fence no node.
func newWorker(t *testing.T, env *platformtest.Env) *Worker {
	return &Worker{Env: env.Env, Log: testLog{t}, Dir: truststore.QueueDir,
		Fence: func(_ context.Context, node string) error {
			t.Errorf("the worker has fenced %s", node)
			return errors.ErrUnsupported
		},
		Hello:       func() ricci.Hello { return ricci.Hello{Hostname: "n1"} },
		LockConfig:  func(context.Context) (func(), error) { return func() {}, nil },
		ConfigApply: &configapply.Node{Env: env.Env},
	}
}

// TestWorker_SetConf replaces a cluster.conf that has passwords only root may read,
// and does not while somebody else edits it.
func TestWorker_SetConf(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	const old = `<cluster name="c" config_version="1"/>`
	if err := errors.Join(env.FS.MkdirAll("/etc/cluster", 0o755),
		env.FS.WriteFile(config.Path, []byte(old), 0o600)); err != nil {
		t.Fatal(err)
	}
	w := newWorker(t, env)
	set := func() error {
		_, err := w.setConf(t.Context(),
			ricci.Vars{ricci.XML("cluster.conf", emptyCluster("2"))})
		return err
	}
	free := w.LockConfig
	w.LockConfig = func(context.Context) (func(), error) { return nil, errors.New("somebody edits it") }
	if set() == nil {
		t.Error("a file that is being edited was replaced")
	}
	w.LockConfig = free
	if err := set(); err != nil {
		t.Fatal(err)
	}
	if text, err := env.FS.ReadFile(config.Path + ".old"); string(text) != old {
		t.Errorf("the old file: %s, %v", text, err)
	}
	for _, file := range []string{config.Path, config.Path + ".old"} {
		if info, err := env.FS.Stat(file); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", file, info, err)
		}
	}
}

// TestWorker_CraftedValues are values that would be options, other commands or
// markup. None of them becomes a word of a command line. (CVE-2014-3593 of luci was
// of this kind.)
func TestWorker_CraftedValues(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	w := newWorker(t, env)
	if err := w.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, value := range []string{"-U", "--help", "a b", "a\nb", `a"b`, "<a>", "a&b", "", strings.Repeat("a", 300)} {
		for _, f := range [][2]string{{"fence_node", "nodename"}, {"stop_service", "servicename"},
			{"restart_service", "servicename"}, {"start_service", "servicename"}} {
			r := w.call(t.Context(), find("cluster", f[0]), "cluster",
				ricci.Call{Function: f[0], Vars: ricci.Vars{ricci.String(f[1], value)}})
			if r.APIError == "" {
				t.Errorf("%s of %q: %v", f[0], value, r.Err())
			}
		}
	}
	for _, unit := range []string{"sshd", "sshd.service", "-H", "../x", ""} {
		r := w.call(t.Context(), find("service", "stop"), "service",
			ricci.Call{Vars: ricci.Vars{ricci.Elements("services", xmldoc.NewElement("service", "name", unit))}})
		if r.Err() == nil {
			t.Errorf("service %q was stopped", unit)
		}
	}
	if calls := env.Runner.Started(); len(calls) != 0 {
		t.Errorf("ran %q", calls)
	}
}

// A misspelled element must not stand for all units.
func TestWorker_UnknownElement(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	in := ricci.Vars{ricci.Elements("services", xmldoc.NewElement("servce", "name", "x"))}
	if _, err := units("stop")(newWorker(t, env), t.Context(), in); err == nil {
		t.Error("the request was accepted")
	}
	if calls := env.Runner.Started(); len(calls) != 0 {
		t.Errorf("ran %q", calls)
	}
}

// A restart takes the node out of the cluster as a stop does, so it must not leave a frozen service behind either.
func TestWorker_ChecksStopOfCluster(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Runner.Programs = map[string]platformtest.Program{"systemctl": {Stdout: "LoadState=loaded\n"}}
	w, frozen := newWorker(t, env), errors.New("web is frozen")
	w.CheckStop = func(context.Context) error { return frozen }
	in := ricci.Vars{ricci.Elements("services", xmldoc.NewElement("service", "name", "cman"))}
	for _, verb := range []string{"stop", "restart"} {
		if _, err := units(verb)(w, t.Context(), in); !errors.Is(err, frozen) {
			t.Errorf("%s: got %v, want %v", verb, err, frozen)
		}
	}
}

// TestWorker_Install gives each package manager what luci asks for when it creates a
// cluster: what haobox does itself is left out, and nothing else can be installed.
func TestWorker_Install(t *testing.T) {
	t.Parallel()
	sets := func(names ...string) ricci.Var {
		var out []*xmldoc.Element
		for _, n := range names {
			out = append(out, xmldoc.NewElement("set", "name", n))
		}
		return ricci.Elements("sets", out...)
	}
	for _, tc := range []struct {
		tool    string
		upgrade bool
		want    []string
	}{
		{"dnf", false, []string{"dnf -y install lvm2-lockd gfs2-utils dlm sg3_utils"}},
		{"zypper", true,
			[]string{"zypper --non-interactive install lvm2-lockd gfs2-utils libdlm sg3_utils",
				"zypper --non-interactive update corosync"}},
		{"apt-get", true,
			[]string{"apt-get -y -oDPkg::Lock::Timeout=600 install --no-upgrade lvm2-lockd gfs2-utils " +
				"dlm-controld sg3-utils",
				"apt-get -y -oDPkg::Lock::Timeout=600 install --only-upgrade corosync"}},
	} {
		t.Run(tc.tool, func(t *testing.T) {
			t.Parallel()
			env := platformtest.NewEnv(t)
			query := platformtest.Program{Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
				// dlm-controld was removed, but not purged.
				status := map[string]string{"corosync": "installed", "dlm-controld": "config-files"}
				format, name := cmd.Args[len(cmd.Args)-2], cmd.Args[len(cmd.Args)-1]
				if status[name] == "" {
					return platform.Result{ExitCode: 1}, nil
				}
				fields := strings.NewReplacer("${db:Status-Status}", status[name], "${Version}", "3.1.9-1",
					"%{VERSION}", "3.1.9", "%{RELEASE}", "1")
				_, err := io.WriteString(cmd.Stdout, fields.Replace(format))
				return platform.Result{}, err
			}}
			env.Runner.Programs = map[string]platformtest.Program{"rpm": query, "dpkg-query": query,
				tc.tool: {Do: func(_ context.Context, cmd platform.Cmd) (platform.Result, error) {
					if cmd.Limit != 0 {
						t.Errorf("%s is ended after %v, whatever it is doing", tc.tool, cmd.Limit)
					}
					return platform.Result{}, nil
				}}}
			if err := errors.Join(env.FS.MkdirAll("/usr/bin", 0o755),
				env.FS.WriteFile("/usr/bin/"+tc.tool, nil, 0o755)); err != nil {
				t.Fatal(err)
			}
			w := newWorker(t, env)
			if err := w.Load(t.Context()); err != nil {
				t.Fatal(err)
			}
			call := func(vars ...ricci.Var) error {
				r := w.call(t.Context(), find("rpm", "install"), "rpm", ricci.Call{Vars: vars})
				return r.Err()
			}
			if err := call(sets("Cluster Base", "Cluster Service Manager", "Clustered Storage"),
				ricci.Bool("upgrade", tc.upgrade)); err != nil {
				t.Error(err)
			}
			if err := call(); err != nil {
				t.Errorf("nothing to install: %v", err)
			}
			if err := call(ricci.Elements("rpms", xmldoc.NewElement("rpm", "name", "netcat"))); err == nil {
				t.Error("netcat was installed")
			}
			var got []string
			for _, c := range env.Runner.Started() {
				if c[0] == tc.tool {
					got = append(got, strings.Join(c, " "))
				}
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
		})
	}
}

// TestWorker_Password: the helper's command line has no password, and an answer
// that is missing is not a wrong password.
func TestWorker_Password(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	var got string
	code, account := 0, 0
	env.Runner.Programs = map[string]platformtest.Program{"unix_chkpwd": {Do: func(
		_ context.Context, cmd platform.Cmd,
	) (platform.Result, error) {
		if cmd.Args[2] == "chkexpiry" {
			return platform.Result{ExitCode: account}, nil
		}
		in, _ := io.ReadAll(cmd.Stdin)
		got = string(in)
		return platform.Result{ExitCode: code}, nil
	}}}
	w := newWorker(t, env)
	if err := w.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		status, account int
		want            ricci.Code
	}{{0, 0, ricci.OK}, {7, 0, ricci.AuthenticationFailed}, {9, 0, ricci.InternalError},
		{0, 13, ricci.AuthenticationFailed}} {
		code, account = tc.status, tc.account
		if a := w.answer(t.Context(),
			&ricci.Request{Function: ricci.Authenticate, Password: "pässword"}); a.Code != tc.want ||
			got != "pässword\x00" {
			t.Errorf("status %d: code %d, standard input %q", tc.status, a.Code, got)
		}
	}
	if calls := env.Runner.Started(); strings.Contains(strings.Join(slices.Concat(calls...), " "), "pässword") {
		t.Errorf("called %q", calls)
	}
}

// addressed is a connection from an address.
type addressed struct {
	net.Conn
	from string
}

func (p addressed) RemoteAddr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(p.from), 1234))
}

// TestListener is for what the network may do: speak old
// TLS, send much before it is known, and reboot the machine.
func TestListener(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testListener)
}

func testListener(t *testing.T) {
	env := platformtest.NewEnv(t)
	l := &Listener{Clock: platform.SystemClock{}, Log: testLog{t}, Clients: &truststore.Clients{FS: env.FS},
		TLS: &tls.Config{
			Certificates: []tls.Certificate{nodeCert}, ClientAuth: tls.RequestClientCert, MinVersion: tls.VersionTLS12,
		},
		Worker: func(context.Context) (net.Conn, error) { return nil, errors.New("there is none") }}
	var served sync.WaitGroup
	t.Cleanup(served.Wait) // it logs until its end
	dial := func(from string) net.Conn {
		ours, theirs := platformtest.Pipe()
		served.Go(func() { l.Serve(t.Context(), addressed{theirs, from}) })
		t.Cleanup(func() { ours.Close() })
		return ours
	}
	identity := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{luci}}
	hello := func(from string, known bool) *ricci.Conn {
		t.Helper()
		c := ricci.NewConn(tls.Client(dial(from), identity))
		if a, err := c.Hello(); err != nil || a.Authenticated != known {
			t.Fatalf("greeting: %+v, %v", a, err)
		}
		return c
	}
	// Who is known keeps its place, until it is revoked.
	der := identity.Certificates[0].Certificate[0]
	if err := l.Clients.Add(der, desk, time.Now()); err != nil {
		t.Fatal(err)
	}
	trusted := hello("192.0.2.66", true)
	if _, err := trusted.Do(&ricci.Request{Function: ricci.ListModules}); !errors.Is(err, ricci.InternalError) {
		t.Errorf("a client that is known, without a worker: %v", err)
	}
	if err := l.Clients.Remove(der); err != nil {
		t.Fatal(err)
	}
	if _, err := trusted.Do(
		&ricci.Request{Function: ricci.ListModules}); !errors.Is(err, ricci.AuthenticationRequired) {
		t.Errorf("a client that was revoked: %v", err)
	}
	c := hello("192.0.2.7", false)
	for _, f := range []string{"force_reboot", "self_fence", ricci.ListModules} {
		if _, err := c.Do(&ricci.Request{Function: f}); !errors.Is(err, ricci.AuthenticationRequired) {
			t.Errorf("%s of a stranger: %v", f, err)
		}
	}
	old := identity.Clone()
	old.MinVersion, old.MaxVersion = tls.VersionTLS10, tls.VersionTLS11
	if err := tls.Client(dial("192.0.2.8"), old).Handshake(); err == nil {
		t.Error("TLS 1.1 was accepted")
	}
}

// TestWorker_Panic: a function that crashes fails its batch, and the worker goes on.
func TestWorker_Panic(t *testing.T) {
	t.Parallel()
	w := newWorker(t, platformtest.NewEnv(t))
	w.Fence = func(context.Context, string) error { panic("a bug") }
	check(t, w.Load(t.Context()))
	a := w.answer(t.Context(), ricci.Run("cluster", "fence_node", ricci.String("nodename", "n2")))
	if _, err := a.Batch.Response(); err == nil || !strings.Contains(err.Error(), "internal error") {
		t.Errorf("the batch ends with %v", err)
	}
}
