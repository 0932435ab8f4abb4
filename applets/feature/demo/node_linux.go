// This file has the nodes of a demo, and the hidden commands that are the demo's processes. A node is a process that
// starts the daemons, as init does. It keeps its files in a folder of its own. The stage is the process that starts
// the nodes and a simulated z/VM, and the scene is what it knows about them.

package demo

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/urfave/cli/v2"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/localbus"
	"github.com/haobox/haobox/platform/proc"
	"github.com/haobox/haobox/platform/sandbox"
)

const (
	// engineVariable tells the daemons what keeps the nodes together: corosyncEngine, or embeddedEngine followed by
	// the folder of its socket.
	engineVariable = "HAOBOX_ENGINE"
	corosyncEngine = "corosync"
	embeddedEngine = "local:"
)

// errOnlyByDemo is for a process of a demo that somebody has started by hand, outside the limits of a stage.
var errOnlyByDemo = exit.Errorf(cmdline.ExitUsage, "haobox demo: only a demo may start this process")

// demoParts returns the hidden commands that are the processes of a demo. arg returns an operand, or "" for an
// optional one that is missing.
func (t tool) demoParts() []*cli.Command {
	part := func(name string, minArgs int, run func(ctx context.Context, arg func(int) string) error) *cli.Command {
		return &cli.Command{Name: name, Hidden: true, Usage: "a helper process of the demos",
			Action: func(c *cli.Context) error {
				inDemo := t.env.Getenv(storyVariable) != ""
				if c.NArg() < minArgs || !inDemo {
					return errOnlyByDemo
				}
				return run(c.Context, c.Args().Get)
			}}
	}
	return []*cli.Command{
		// service-stage ORDER, which is a stageOrder in JSON
		part("service-stage", 1, func(ctx context.Context, arg func(int) string) error {
			return t.runStage(ctx, arg(0))
		}),
		// service-node DIR NAME
		part("service-node", 2, func(ctx context.Context, arg func(int) string) error {
			return t.runNode(ctx, arg(1))
		}),
		// luci-node DIR NAME [ADDRESS]
		part("luci-node", 2, func(ctx context.Context, arg func(int) string) error {
			return t.runPlaygroundNode(ctx, arg(0), arg(2))
		}),
		// service-off DIR GUEST
		part("service-off", 2, func(ctx context.Context, arg func(int) string) error {
			return t.powerOff(ctx, arg(0), arg(1))
		}),
		part("service-web", 2, func(ctx context.Context, arg func(int) string) error {
			return t.serveWeb(ctx, arg(0), arg(1))
		}),
	}
}

// reservePort finds a free TCP port on 127.0.0.1, and holds it until release is called. Meanwhile the kernel gives it
// to no other program that asks for any port, but a server that asks for this one gets it: see SO_REUSEADDR in
// socket(7).
func reservePort() (port string, release func(), err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, fmt.Errorf("find a free port: %w", err)
	}
	reuseErr := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1)
	bindErr := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}})
	bound, err := unix.Getsockname(fd)
	if err := errors.Join(reuseErr, bindErr, err); err != nil {
		unix.Close(fd)
		return "", nil, fmt.Errorf("find a free port on 127.0.0.1: %w", err)
	}
	return strconv.Itoa(bound.(*unix.SockaddrInet4).Port), func() { unix.Close(fd) }, nil
}

// member is a node of a demo: a process, and what it has started.
type member struct {
	// dir has the node's files, and dir/r is its /run. The names are short, because the path of a socket is limited.
	name, dir, address string
	engine             string // as engineVariable has it
	proc               platform.Process
	ended              chan struct{}
	daemons            api.Client
}

// member describes a node. host is the last part of its address.
func (x *scene) member(name string, host int) *member {
	m := &member{
		name: name, dir: x.dir + "/" + name, address: fmt.Sprintf("172.17.16.%d/24", host), engine: x.engine(),
	}
	m.daemons.Dial = func(ctx context.Context, d api.Daemon) (net.Conn, error) {
		return dialUnix(m.dir + "/r" + strings.TrimPrefix(d.Socket(), "/run"))(ctx)
	}
	return m
}

// guest is the node's name in z/VM.
func (m *member) guest() string { return strings.ToUpper(m.name) }

// bridgePort is the interface of a guest at the bridge of the stage.
func bridgePort(guest string) string { return "v" + guest }

// answers reports whether fenced, rgmanager and ricci's worker have started on the node.
func (m *member) answers(ctx context.Context) bool {
	_, fencedErr := api.GetFenceDomain.Call(ctx, m.daemons)
	_, rgmanagerErr := api.GetStatus.Call(ctx, m.daemons)
	_, workerErr := os.Stat(m.dir + "/r/haobox/node.sock")
	return errors.Join(fencedErr, rgmanagerErr, workerErr) == nil
}

func dialUnix(socket string) func(context.Context) (net.Conn, error) {
	return func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", socket) }
}

// boot starts a node with an empty /run and /dev/shm. In namespaces, it also connects the node to the stage's bridge.
// The node runs until ctx ends, and m.ended is closed when it has exited.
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
	part := "service-node"
	if x.order.Demo == luciDemo {
		part = "luci-node"
	}
	args := []string{"haobox", "demo", part, x.dir, m.name}
	if x.inNamespaces {
		args = append(args, m.address)
	}
	stderr, err := os.OpenFile(m.dir+"/node.err", os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer stderr.Close()
	m.proc, err = x.env.Runner.Start(ctx,
		platform.Cmd{Path: x.self, Args: args, Env: x.environ(m), Stderr: stderr, Private: x.inNamespaces})
	if err != nil {
		return err
	}
	m.ended = make(chan struct{})
	pidFile := filepath.Join(x.dir, m.guest()+".pid")
	err = os.WriteFile(pidFile, fmt.Appendln(nil, m.proc.PID(), m.engine), 0o600)
	// The process is running, so it needs this goroutine even if the file could not be written.
	go func(p platform.Process, ended chan struct{}) {
		_, _ = p.Wait()
		_ = os.Remove(pidFile) // the number may go to another process
		close(ended)
	}(m.proc, m.ended)
	if err != nil {
		return err
	}
	if x.inNamespaces {
		return sandbox.Plug(bridgePort(m.guest()), netip.MustParsePrefix(m.address).Addr(), m.proc.PID())
	}
	return nil
}

// environ is the environment of a node's programs, and of tools that ask it.
func (x *scene) environ(m *member) []string {
	out := append(commonEnviron(x.dir, x.inNamespaces),
		x.searchPath(), "HOME="+m.dir, "TZ="+x.env.Getenv("TZ"), "TERM="+x.env.Getenv("TERM"),
		engineVariable+"="+m.engine, "HAOBOX_NODE="+m.name, nodeVariable+"="+m.dir,
		// A node that cannot stop something would try to reboot.
		"HAOBOX_HARD_DOWN=/bin/true",
	)
	if x.console != nil {
		out = append(out, ricciVariable+"="+x.ricciAddress(m), "SSL_CERT_FILE="+x.dir+"/zvm.pem")
	}
	// In namespaces, mounts put the files of a node at their usual paths. Otherwise, variables lead to its folder.
	if x.inNamespaces {
		return out
	}
	return append(out, "HAOBOX_ROOT="+m.dir, "HAOBOX_RUN="+m.dir+"/r")
}

// searchPath is the variable PATH, with the applets of this binary first.
func (x *scene) searchPath() string { return "PATH=" + x.dir + "/bin:/usr/sbin:/usr/bin:/sbin:/bin" }

// engine is what keeps the nodes together, as HAOBOX_ENGINE names it.
func (x *scene) engine() string {
	if x.corosync {
		return corosyncEngine
	}
	return embeddedEngine + x.dir + "/bus"
}

func (m *member) conf() string { return m.dir + "/etc/cluster/cluster.conf" }

// runNode is the first process of a node. It starts the daemons, and ends when one of them exits.
func (t tool) runNode(ctx context.Context, name string) error {
	self, err := os.Executable()
	if err != nil {
		return cmdline.Fail("%s: find the running binary: %v", name, err)
	}
	err = sandbox.Init(ctx, []sandbox.Program{
		t.daemon(self, "fenced", "-D", "-q", "--join"), t.daemon(self, "rgmanager", "-f"), t.ricci(self, "--worker"),
	})
	if err != nil {
		return cmdline.Fail("%s: %v", name, err)
	}
	return nil
}

// daemon describes a daemon of the node whose first process this is. Its log goes to the node's folder.
func (t tool) daemon(self string, args ...string) sandbox.Program {
	log := t.env.Getenv(nodeVariable) + "/" + args[0] + ".err"
	return sandbox.Program{Path: self, Args: args, Env: t.env.Environ(), Output: log}
}

// ricci describes one of the two halves of ricci. The worker carries out changes, and the listener serves luci.
func (t tool) ricci(self string, options ...string) sandbox.Program {
	return t.daemon(self, append([]string{"ricci", "-f", "-u", strconv.Itoa(os.Geteuid())}, options...)...)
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

// powerOff is the simulated z/VM's logoff of a guest. The guest loses its network first, and then all processes, so
// the other nodes see it fail as a whole, and not one daemon after the other.
func (t tool) powerOff(ctx context.Context, dir, guest string) error {
	pid, engine, err := readPIDFile(filepath.Join(dir, guest+".pid"))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	// Freeze the processes, so that none of them reacts to what follows.
	proc.StopTree(pid)
	_ = sandbox.Unplug(bridgePort(guest)) // There is no bridge without namespaces.
	if bus, embedded := strings.CutPrefix(engine, embeddedEngine); embedded {
		_ = localbus.Unplug(ctx, bus, guest) // The node may not be a member.
	}
	if err := proc.KillTree(pid); err != nil && !errors.Is(err, syscall.ESRCH) {
		return fmt.Errorf("kill the processes of %s: %w", guest, err)
	}
	for syscall.Kill(pid, 0) == nil { // Signal 0 only tests whether the process exists.
		if t.env.Clock.Sleep(ctx, pollInterval) != nil {
			return fmt.Errorf("waited for %v until %s is gone", phrase.Duration(waitLimit), guest)
		}
	}
	return nil
}

// readPIDFile returns what boot has noted about a running node: the ID of its first process, and its engine.
func readPIDFile(file string) (pid int, engine string, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, "", err
	}
	number, engine, _ := strings.Cut(strings.TrimSpace(string(text)), " ")
	pid, err = strconv.Atoi(number)
	if err != nil || pid < 2 { // 1 is init, and kill(2) takes a lower number for a whole group of processes.
		return 0, "", fmt.Errorf("%s has %q, which is not a process ID", file, number)
	}
	return pid, engine, nil
}

// command runs an applet as on a node, and returns what it prints.
func (x *scene) command(ctx context.Context, m *member, args ...string) (string, error) {
	env := x.environ(m)
	if x.inNamespaces {
		env = append(env, "HAOBOX_ROOT="+m.dir, "HAOBOX_RUN="+m.dir+"/r") // The node has them as / and /run.
	}
	return x.run(ctx, strings.Join(args, " "), platform.Cmd{Path: x.self, Args: args, Env: env, Limit: demoLimit})
}
