//go:build linux

package cmdtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/proc"
)

// Patience bounds each wait for something that must happen, also on a busy machine.
const Patience = platformtest.Patience

// Node is a node on the embedded engine, which stands in for corosync. It runs the real commands and daemons, without
// privileges.
type Node struct {
	// Name is the node's name, and Root the folder that it takes for /.
	Name, Root string
	// Vars is the environment of its commands.
	Vars map[string]string

	t      testing.TB
	binary string
	worker *Daemon
}

// Nodes makes the named nodes of one cluster, each with conf as its cluster.conf. A node is a
// member while one of its daemons runs. The first daemon is the hub of the engine: if it stops,
// the engine does.
func Nodes(t testing.TB, conf string, names ...string) []*Node {
	t.Helper()
	binary, dir := Build(t), platformtest.ShortDir(t)
	var all []*Node
	for i, name := range names {
		n := &Node{Name: name, Root: filepath.Join(dir, fmt.Sprint(i+1)), t: t, binary: binary}
		n.Vars = map[string]string{
			"HAOBOX_ROOT": n.Root, "HAOBOX_NODE": name, "HAOBOX_ENGINE": "local:" + dir + "/bus", "TZ": "UTC",
		}
		n.Write("etc/cluster/cluster.conf", conf)
		all = append(all, n)
	}
	return all
}

// Write writes a file below Root. One that begins with "#!" is executable.
func (n *Node) Write(name, text string) {
	n.t.Helper()
	file := filepath.Join(n.Root, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		n.t.Fatal(err)
	}
	mode := os.FileMode(0o600)
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	if err := platformtest.WriteFile(file, text, mode); err != nil {
		n.t.Fatal(err)
	}
}

// Command returns one of our commands on this node; args begins with its name.
func (n *Node) Command(args ...string) *exec.Cmd {
	cmd := exec.Command(n.binary, args[1:]...)
	cmd.Args[0], cmd.Dir, cmd.Env = args[0], n.Root, []string{"PATH=" + os.Getenv("PATH")}
	for name, value := range n.Vars {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// Env is for running a command of the node in the test's process.
func (n *Node) Env(t *testing.T) *platformtest.Env {
	env := platformtest.NewEnv(t)
	env.Root, env.FS = n.Root, host.NewFS(n.Root)
	maps.Copy(env.Vars, n.Vars)
	return env
}

// Must runs a command that must succeed, and returns its output.
func (n *Node) Must(args ...string) string {
	n.t.Helper()
	out, err := n.Command(args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s: %v: %v\n%s", n.Name, args, err, out)
	}
	return string(out)
}

// Await runs a command until its output has the text in it. All white space counts as one blank.
func (n *Node) Await(text string, args ...string) {
	n.t.Helper()
	Eventually(n.t, func() error {
		out, err := n.Command(args...).CombinedOutput()
		if !strings.Contains(strings.Join(strings.Fields(string(out)), " "), text) {
			return fmt.Errorf("%s: %v does not print %q (%v):\n%s", n.Name, args, text, err, out)
		}
		return nil
	})
}

// Socket returns the path of a daemon's control socket.
func (n *Node) Socket(daemon string) string {
	return filepath.Join(n.Root, "run/haobox", daemon+".sock")
}

// Log returns a daemon's log file, which is empty before the first line.
func (n *Node) Log(daemon string) string {
	text, _ := os.ReadFile(filepath.Join(n.Root, "var/log/cluster", daemon+".log"))
	return string(text)
}

// AwaitLog waits until a daemon has logged the text.
func (n *Node) AwaitLog(daemon, text string) {
	n.t.Helper()
	Eventually(n.t, func() error {
		if !strings.Contains(n.Log(daemon), text) {
			return fmt.Errorf("%s on %s does not log %q", daemon, n.Name, text)
		}
		return nil
	})
}

// Daemon is a running daemon.
type Daemon struct {
	t       testing.TB
	process *os.Process
}

// Start starts a daemon, and waits until it has all its routes and the engine has a hub. args
// must keep it in the foreground. It is killed at the end of the test, and a test that failed shows its log.
// fenced brings the Worker with it, as its unit does.
func (n *Node) Start(args ...string) *Daemon {
	n.t.Helper()
	d := n.start(args...)
	Eventually(n.t, func() error { return checkListening(filepath.Join(n.Root, "../bus/hub.sock")) })
	if args[0] == "fenced" {
		n.Worker()
	}
	return d
}

// Worker returns ricci's worker, which serves the node API. It starts one unless one is listening.
func (n *Node) Worker() *Daemon {
	n.t.Helper()
	if checkListening(n.Socket("node")) != nil {
		n.worker = n.start("ricci", "-f", "--worker")
	}
	return n.worker
}

func checkListening(socket string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	return conn.Close()
}

func (n *Node) start(args ...string) *Daemon {
	n.t.Helper()
	var said strings.Builder
	cmd := n.Command(args...)
	cmd.Stderr, cmd.WaitDelay = &said, time.Second
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	// The guard kills the daemon when its input ends, so also after a panic of the test.
	guard := exec.Command("sh", "-c", fmt.Sprint("read line; kill -9 ", cmd.Process.Pid))
	input, err := guard.StdinPipe()
	if err == nil {
		err = guard.Start()
	}
	if err != nil {
		_ = cmd.Process.Kill()
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		// The agents are killed too. One that the daemon has just paused in order to kill it would otherwise stay
		// forever. Signal 0 only tests that the daemon's process still exists.
		if cmd.Process.Signal(syscall.Signal(0)) == nil {
			_ = proc.KillTree(cmd.Process.Pid)
		}
		input.Close()
		_ = guard.Wait()
		_ = cmd.Wait()
		if n.t.Failed() {
			n.t.Logf("%s on %s:\n%s%s", args[0], n.Name, n.Log(args[0]), &said)
		}
	})
	Eventually(n.t, func() error { return checkStarted(n.Socket(args[0])) })
	return &Daemon{n.t, cmd.Process}
}

// checkStarted returns nil if a daemon has started. It asks for a route that does not exist, because a daemon answers
// with 404 only once it has all its routes.
func checkStarted(socket string) error {
	client := unixhttp.Client{Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}}
	err := client.Do(context.Background(), "GET", "/", nil, nil)
	if refusal, refused := errors.AsType[*unixhttp.Error](err); refused && refusal.Status == http.StatusNotFound {
		return nil
	}
	return fmt.Errorf("ask %s: %w", socket, err)
}

// Signal sends a signal. After SIGSTOP it waits until the daemon has stopped.
func (d *Daemon) Signal(sig syscall.Signal) {
	d.t.Helper()
	err := d.process.Signal(sig)
	mustWait := err == nil && sig == syscall.SIGSTOP
	for mustWait {
		_, err = syscall.Wait4(d.process.Pid, nil, syscall.WUNTRACED, nil)
		mustWait = errors.Is(err, syscall.EINTR)
	}
	if err != nil {
		d.t.Fatalf("signal %v: %v", sig, err)
	}
}

// Eventually calls f until it returns nil. After Patience the test fails with its last error.
func Eventually(t testing.TB, f func() error) {
	t.Helper()
	platformtest.Eventually(t, "a node", f)
}

// Tap listens at the socket from, and passes requests on to the real daemon at the socket to.
// It makes up no answers. each sees every request first, and may change or delay it.
func Tap(t testing.TB, from, to string, each func(*http.Request)) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(from), 0o755); err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("unix", from)
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "daemon"
			each(r.Out)
		},
		Transport: &http.Transport{DisableKeepAlives: true,
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", to)
			}},
		// If the daemon fails, the client sees a broken connection, and no status 502 from the proxy.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}}
	go server.Serve(l)
	t.Cleanup(func() { server.Close() })
}
