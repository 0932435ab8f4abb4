// This file has the nodes of a demo, and the hidden commands that are the demo's processes. A node is a process that
// starts the daemons, as init does. With root, each node has its own namespaces. Without, the "smaller story" runs:
// all nodes share the loopback network. The stage is the process that starts the nodes.

package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sandbox"
)

const (
	// exitNoStage is the status of the stage that could not be set up.
	exitNoStage = 3
	// stageAddress is where the simulated z/VM is.
	stageAddress = "172.17.16.254/24"
	// clientHost is the last part of the client's address.
	clientHost = 100
	// serviceAddress is the address of the web service, as in figure 1 of the HAO manual.
	serviceAddress = "172.17.16.3"
	// loopbackAddress stands for it where no address can be added.
	loopbackAddress = "127.17.16.3"
	// engineVariable, which daemons read, and its value for corosync.
	engineVariable = "HAOBOX_ENGINE"
	corosyncEngine = "corosync"
	// minFreeBytes is the free space that a demo without namespaces needs. Our choice: it writes a tenth of that,
	// mostly logs.
	minFreeBytes = 4 << 20
	// maxParentLength is how long its folder may be: a socket's path has at most 107
	// bytes (unix(7)), and this story adds "/d-0123456789/nBILLING1/r/haobox/ricci-worker.sock".
	maxParentLength = 107 - 50
	// mkfsLimit bounds making a file system of 16 MiB.
	mkfsLimit = 20 * time.Second
	// exitPause is the time between two checks whether a killed node is gone.
	exitPause = 20 * time.Millisecond
	// dumpedLines is how many lines of each log are shown after a failure.
	dumpedLines = 12
)

// daemonFolders are where a distribution has corosync.
var daemonFolders = []string{"/usr/sbin", "/sbin"}

// corosyncInstalled reports whether a node would find corosync.
func corosyncInstalled() bool {
	return slices.ContainsFunc(daemonFolders, func(dir string) bool {
		info, err := os.Stat(dir + "/corosync")
		return err == nil && info.Mode()&0o111 != 0
	})
}

// errOnlyByDemo is for a process of a demo that somebody has started by hand, outside the limits of a stage.
var errOnlyByDemo = exit.Errorf(cmdline.ExitUsage, "haobox demo: only a demo may start this process")

// demoParts returns the hidden commands that are the processes of a demo. Each needs at least args operands. A further
// one, such as the address of a node, is optional, and arg returns "" for it if it is missing.
func (t tool) demoParts() []*cli.Command {
	part := func(name string, args int, run func(ctx context.Context, arg func(int) string) error) *cli.Command {
		return &cli.Command{Name: name, Hidden: true, Usage: "a process of demo service",
			Action: func(c *cli.Context) error {
				// A resource agent starts the web server, and passes no variables on.
				inDemo := t.env.Getenv(storyVariable) != "" || name == "service-web"
				if c.NArg() < args || !inDemo {
					return errOnlyByDemo
				}
				return run(c.Context, c.Args().Get)
			}}
	}
	return []*cli.Command{
		part("service-stage", 1, func(ctx context.Context, arg func(int) string) error {
			return t.runStage(ctx, arg(0))
		}),
		part("service-node", 2, func(ctx context.Context, arg func(int) string) error {
			return t.runNode(ctx, arg(0), arg(1), arg(2))
		}),
		part("luci-node", 2, func(ctx context.Context, arg func(int) string) error {
			return t.runPlaygroundNode(ctx, arg(0), arg(2))
		}),
		part("service-off", 2, func(ctx context.Context, arg func(int) string) error {
			return t.powerOff(ctx, arg(0), arg(1))
		}),
		part("service-freeze", 2, func(_ context.Context, arg func(int) string) error {
			pid, err := nodePID(arg(0), arg(1))
			if err == nil {
				proc.StopTree(pid)
			}
			return err
		}),
		part("service-web", 2, func(ctx context.Context, arg func(int) string) error {
			return t.serveFiles(ctx, arg(0), arg(1))
		}),
	}
}

// makeStoryDir makes a folder for the smaller story: where so many bytes have room, a
// script may be run, and the path of a socket is short enough.
func (t tool) makeStoryDir(room uint64) (dir string, err error) {
	var faults []string
	for _, parent := range []string{os.TempDir(), t.env.Getenv("XDG_RUNTIME_DIR"), "/dev/shm", "/var/tmp"} {
		if !filepath.IsAbs(parent) {
			continue
		}
		err := sandbox.Fits(parent, room)
		if err == nil && len(parent) > maxParentLength {
			err = fmt.Errorf("%s: the name is too long for a socket", parent)
		}
		if err == nil {
			dir, err = os.MkdirTemp(parent, "d-")
			if err == nil {
				return dir, nil
			}
		}
		faults = append(faults, err.Error())
	}
	return "", fmt.Errorf("no directory for the demo's files (set TMPDIR): %s", strings.Join(faults, "; "))
}

// freePort is a port that nobody listens on at the moment.
func freePort(address string) (string, error) {
	l, err := net.Listen("tcp", address+":0")
	if err != nil {
		return "", fmt.Errorf("find a free port at %s: %w", address, err)
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, err
}

// member is a node of the story: a process, and what it has started.
type member struct {
	// dir has the node's files, and dir/r is its /run. The names are short, because the path of a socket is limited.
	// port is its interface at the bridge of the stage.
	name, dir, port, address string
	engine                   string // "" is that of the scene
	proc                     platform.Process
	ended                    chan struct{}
	daemons                  api.Client
}

// members returns n nodes. The first is CNODE2. It hosts the hub through which the embedded cluster engine connects
// the nodes, so it is never frozen.
func (x *scene) members(n int) []*member {
	// 172.17.16.3 is the address of the service.
	return []*member{x.member("CNODE2", 2), x.member("CNODE1", 1), x.member("CNODE3", 4)}[:n]
}

// member describes a node. host is the last part of its address.
func (x *scene) member(name string, host int) *member {
	short := strings.TrimPrefix(name, "CNODE")
	m := &member{
		name: name, dir: x.dir + "/n" + short, port: "v" + short, address: fmt.Sprintf("172.17.16.%d/24", host),
	}
	m.daemons.Dial = func(ctx context.Context, d api.Daemon) (net.Conn, error) {
		return dialUnix(m.dir + "/r" + strings.TrimPrefix(d.Socket(), "/run"))(ctx)
	}
	return m
}

func dialUnix(socket string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", socket) }
}

// boot starts a node and connects it.
func (x *scene) boot(ctx context.Context, m *member) error {
	run := m.dir + "/r"
	if err := os.RemoveAll(run); err != nil {
		return err
	}
	if err := os.RemoveAll(m.dir + "/shm"); err != nil {
		return err
	}
	for _, d := range []string{run, m.dir + "/var/log/cluster", m.dir + "/var/lib/corosync", m.dir + "/etc/corosync",
		m.dir + "/shm"} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return err
		}
	}
	args := []string{"haobox", "demo", "service-node", x.dir, m.name}
	if x.options.Playground {
		args[2] = "luci-node"
	}
	if x.inNamespaces {
		args = append(args, m.address)
	}
	errs, err := os.OpenFile(m.dir+"/node.err", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer errs.Close()
	if m.proc, err = x.env.Runner.Start(ctx,
		platform.Cmd{Path: x.self, Args: args, Env: x.environ(m), Stderr: errs, Private: x.inNamespaces}); err != nil {
		return err
	}
	m.ended = make(chan struct{})
	pidFile := filepath.Join(x.dir, m.name+".pid")
	err = os.WriteFile(pidFile, fmt.Append(nil, m.proc.PID()), 0o600)
	go func(p platform.Process, ended chan struct{}) {
		_, _ = p.Wait()
		_ = os.Remove(pidFile) // the number may go to another process
		close(ended)
	}(m.proc, m.ended)
	if err != nil {
		return err
	}
	if x.inNamespaces {
		return sandbox.Plug(m.port, netip.MustParsePrefix(m.address).Addr(), m.proc.PID())
	}
	return nil
}

// environ is the environment of a node's programs, and of tools that ask it.
func (x *scene) environ(m *member) []string {
	out := append(commonEnviron(x.dir, x.enclosed),
		"PATH="+x.dir+"/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME="+m.dir, "TZ="+x.env.Getenv("TZ"),
		"TERM="+x.env.Getenv("TERM"), engineVariable+"="+cmp.Or(m.engine, x.engine()), "HAOBOX_NODE="+m.name,
		// A node that cannot stop something would try to reboot.
		"HAOBOX_HARD_DOWN=/bin/true",
	)
	if x.options.Luci {
		out = append(out, nodeVariable+"="+m.dir, ricciVariable+"="+x.ricciAddress(m),
			"SSL_CERT_FILE="+x.dir+"/zvm.pem")
	}
	// In namespaces, mounts put the files of a node at their usual paths. Otherwise, variables lead to its folder.
	if x.inNamespaces && x.options.Playground {
		return out
	}
	if x.inNamespaces {
		return append(out, config.PathVariable+"="+m.conf())
	}
	return append(out, "HAOBOX_ROOT="+m.dir, "HAOBOX_RUN="+m.dir+"/r")
}

// engine is what keeps the nodes together, as HAOBOX_ENGINE names it.
func (x *scene) engine() string {
	if x.corosync {
		return corosyncEngine
	}
	return "local:" + x.dir + "/bus"
}

func (m *member) conf() string { return m.dir + "/etc/cluster/cluster.conf" }

// runNode is process 1 of a node: it starts the daemons. address is "" without
// namespaces.
func (t tool) runNode(ctx context.Context, dir, name, address string) error {
	self, err := os.Executable()
	if err != nil {
		return cmdline.Fail("haobox demo service: find the running binary: %v", err)
	}
	if err := sandbox.LimitRoot(); err != nil {
		return cmdline.Fail("haobox demo service: %s: %v", name, err)
	}
	own := dir + "/n" + strings.TrimPrefix(name, "CNODE")
	if address != "" {
		at, err := netip.ParsePrefix(address)
		if err != nil {
			return cmdline.Fail("haobox demo service: %v", err)
		}
		limited, cancel := context.WithTimeout(ctx, actLimit)
		defer cancel()
		binds := []sandbox.Bind{{From: own + "/r", At: "/run"}, {From: own + "/var/log", At: "/var/log"},
			{From: own + "/var/lib", At: "/var/lib"},
			{From: own + "/etc/cluster", At: "/etc/cluster"}}
		onCorosync := t.env.Getenv(engineVariable) == corosyncEngine
		if onCorosync {
			binds = append(binds, sandbox.Bind{From: own + "/shm", At: "/dev/shm"},
				sandbox.Bind{From: own + "/etc/corosync", At: "/etc/corosync"},
				sandbox.Bind{From: dir + "/hosts", At: "/etc/hosts"})
		}
		if err := sandbox.Node(limited, at, binds); err != nil {
			return cmdline.Fail("haobox demo service: %s: %v", name, err)
		}
		if onCorosync {
			join := platform.Cmd{Path: self, Args: []string{"cman_tool", "join", "-w", "-n", name}}
			if _, err := t.run(limited, "cman_tool join", join); err != nil {
				return cmdline.Fail("haobox demo service: %s: %v", name, err)
			}
		}
	}
	// Without namespaces, HAOBOX_ROOT is set already. With them, only some folders are the node's own.
	relocateRicci := address != ""
	err = sandbox.Init(ctx, append([]sandbox.Program{
		{Path: self, Args: []string{"fenced", "-D", "-q", "--join"}, Env: t.env.Environ(),
			Output: own + "/fenced.err"},
		{Path: self, Args: []string{"rgmanager", "-f"}, Env: t.env.Environ(), Output: own + "/rgmanager.err"},
	}, t.ricciPrograms(self, relocateRicci)...))
	if err != nil {
		return cmdline.Fail("haobox demo service: %s: %v", name, err)
	}
	return nil
}

// run runs a program and returns its output: standard error, and standard output unless
// cmd redirects it. An exit status other than 0 is an error that begins with what.
func (t tool) run(ctx context.Context, what string, cmd platform.Cmd) (string, error) {
	var out strings.Builder
	cmd.Stderr = &out
	if cmd.Stdout == nil {
		cmd.Stdout = &out
	}
	res, err := t.env.Runner.Run(ctx, cmd)
	if err == nil && !res.OK() {
		err = fmt.Errorf("%s: exit status %d: %s", what, res.ExitCode, strings.TrimSpace(out.String()))
	}
	return out.String(), err
}

// powerOff is the simulated z/VM's logoff of a guest: the network is gone first,
// then all processes.
func (t tool) powerOff(ctx context.Context, dir, name string) error {
	pid, err := nodePID(dir, name)
	if err != nil {
		return err
	}
	_ = sandbox.Unplug("v" + strings.TrimPrefix(name, "CNODE")) // there is none on loopback addresses
	if err := proc.KillTree(pid); err != nil && !errors.Is(err, syscall.ESRCH) {
		return cmdline.Fail("haobox demo service: end %s: %v", name, err)
	}
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	for syscall.Kill(pid, 0) == nil {
		if t.env.Clock.Sleep(ctx, exitPause) != nil {
			return fmt.Errorf("waited for %v until %s is gone", phrase.Duration(readyLimit), name)
		}
	}
	return nil
}

// nodePID is the number of a node's first process.
func nodePID(dir, name string) (pid int, err error) {
	text, err := os.ReadFile(filepath.Join(dir, name+".pid"))
	if err != nil {
		return 0, cmdline.Fail("haobox demo service: there is no node %s: %v", name, err)
	}
	if _, err := fmt.Sscan(string(text), &pid); err != nil || pid < 2 {
		return 0, cmdline.Fail("haobox demo service: %s.pid is %q, which is not a process ID", name, text)
	}
	return pid, nil
}

// serveFiles is the demo's own web server.
func (t tool) serveFiles(ctx context.Context, address, dir string) error {
	// A group of its own, by which the script ends it.
	if err := syscall.Setpgid(0, 0); err != nil && !errors.Is(err, syscall.EPERM) {
		return cmdline.Fail("haobox demo service: make a process group: %v", err)
	}
	// Not http.FileServer: it answers /index.html with a redirect.
	page := func(w http.ResponseWriter, r *http.Request) {
		text, err := os.ReadFile(dir + "/index.html")
		if err != nil {
			http.NotFound(w, r)
			return
		}
		_, _ = w.Write(text) // the client may be gone
	}
	s := &http.Server{Addr: address, Handler: http.HandlerFunc(page), ReadHeaderTimeout: readyLimit}
	stop := context.AfterFunc(ctx, func() { _ = s.Close() })
	defer stop()
	if err := s.ListenAndServe(); err != nil && !errors.Is(err, http.ErrServerClosed) {
		return cmdline.Fail("haobox demo service: serve %s at %s: %v", dir, address, err)
	}
	return nil
}

// command runs an applet as on a node, and returns what it prints.
func (x *scene) command(ctx context.Context, m *member, args ...string) (string, error) {
	env := x.environ(m)
	if x.inNamespaces {
		env = append(env, "HAOBOX_RUN="+m.dir+"/r") // the node has it as /run
	}
	if x.inNamespaces && x.options.Playground {
		env = append(env, "HAOBOX_ROOT="+m.dir)
	}
	return x.run(ctx, strings.Join(args, " "), platform.Cmd{Path: x.self, Args: args, Env: env, Limit: readyLimit})
}

// signalWeb sends a signal to all processes of the web server of a node.
func (x *scene) signalWeb(m *member, signal syscall.Signal) error {
	n := 0
	for _, pid := range proc.Tree(m.proc.PID()) {
		line, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		isWebServer := err == nil && strings.Contains(string(line), x.web.mark)
		if isWebServer && proc.Kill(pid, int(signal)) == nil {
			n++
		}
	}
	if n == 0 {
		return fmt.Errorf("found no process of the web server on %s", m.name)
	}
	return nil
}

// dumpLogs prints the last lines of the nodes' logs, to show why the story stopped.
func (x *scene) dumpLogs(to io.Writer) {
	for _, m := range x.nodes {
		for _, f := range []string{"node.err", "ricci.err", "fenced.err", "rgmanager.err",
			"var/log/cluster/corosync.log"} {
			text, _ := os.ReadFile(filepath.Join(m.dir, f))
			lines := strings.Split(strings.TrimSpace(string(text)), "\n")
			for _, l := range lines[max(0, len(lines)-dumpedLines):] {
				if l != "" {
					fmt.Fprintf(to, "%s %s: %s\n", m.name, f, l)
				}
			}
		}
	}
}
