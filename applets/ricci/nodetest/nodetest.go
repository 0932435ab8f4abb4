//go:build linux

// Package nodetest runs nodes for tests of what talks to ricci. A node is a folder in
// which the real binary runs: both halves of ricci (the listener and the worker), and fenced
// and rgmanager on the embedded engine, which replaces corosync. It needs Linux, but no privileges.
//
// Only systemctl, systemd-run, journalctl, unix_chkpwd and the package manager are stand-ins.
// Resource agents are real and act on this machine, so a cluster that runs must have
// no resources but the scripts /etc/init.d/web and /etc/init.d/db.
package nodetest

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/localbus"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

const (
	// Password is that of the user ricci on all nodes.
	Password = "ricci-hush"
	// patience bounds a wait on a busy machine. No test asserts it.
	patience = 2 * time.Minute

	workerSocket = "/run/haobox/ricci-worker.sock"
)

//go:embed standins.sh
var standIns string

// script is an init script that only notes that it runs. It keeps its state in files /run/NAME.*: "on" exists while it
// is started, and "calls" lists its starts and stops. A test creates "held" to make a stop wait, and "stuck" to make
// it fail.
const script = `#!/bin/sh
state=$HAOBOX_ROOT/run/${0##*/}
case $1 in
start) echo "$1" >>"$state.calls"; : >"$state.on" ;;
stop) echo "$1" >>"$state.calls"; while [ -e "$state.held" ]; do sleep 0.1; done
	[ ! -e "$state.stuck" ] || exit 1; rm -f "$state.on" ;;
*) [ -e "$state.on" ] || exit 3 ;;
esac
`

// Eventually waits until done returns true. If it never does, the test fails with what.
func Eventually(t testing.TB, what func() string, done func() bool) {
	t.Helper()
	if !platformtest.Within(patience, done) {
		platformtest.TimedOut(t, "waited in vain for %s", what())
	}
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// Network is a set of nodes that can form one cluster.
type Network struct {
	t           testing.TB
	dir, binary string
}

// New returns a network without nodes. All its processes end with the test, even if
// the test's own process is killed.
func New(t testing.TB) *Network {
	t.Helper()
	w := &Network{t: t, dir: platformtest.ShortDir(t), binary: cmdtest.Build(t)}
	check(t, errors.Join(os.Mkdir(w.dir+"/bin", 0o755), os.WriteFile(w.dir+"/.story", nil, 0o600),
		platformtest.WriteFile(w.dir+"/standins", standIns, 0o755),
		platformtest.WriteFile(w.dir+"/script", script, 0o755)))
	for name := range strings.FieldsSeq("systemctl systemd-run journalctl unix_chkpwd rpm dnf") {
		check(t, os.Symlink(w.dir+"/standins", w.dir+"/bin/"+name))
	}
	for name := range strings.FieldsSeq("fenced rgmanager fence_zvmip") {
		check(t, os.Symlink(w.binary, w.dir+"/bin/"+name))
	}
	stopHub, err := localbus.Host(w.dir+"/bus", localbus.DefaultToken)
	check(t, err)
	// The guard kills all processes with HAOBOX_STORY=dir in their environment when its standard input closes, which
	// also happens if the test is killed. The file .story marks the folder as one that it may remove.
	guard := &exec.Cmd{Path: w.binary, Args: []string{"haobox", "demo", "guard", w.dir}}
	guardInput, err := guard.StdinPipe()
	check(t, err)
	check(t, guard.Start())
	t.Cleanup(func() {
		guardInput.Close()
		_ = guard.Wait() // It fails if a dying process still writes its log into the folder.
		stopHub()
	})
	return w
}

// ZVM is smapid, the simulated z/VM. Its guests have nothing to do with the nodes.
type ZVM struct {
	*os.Process
	// Port is on 127.0.0.1, without TLS.
	Port    string
	log     string
	network *Network
}

// StartZVM starts a z/VM with guests that are logged off. account is USER:PASSWORD.
func (w *Network) StartZVM(account string, guests ...string) *ZVM {
	w.t.Helper()
	z, ready := &ZVM{log: w.dir + "/logoffs", network: w}, w.dir+"/zvm.ready"
	cmd := &exec.Cmd{Path: w.binary, Env: []string{"HAOBOX_STORY=" + w.dir}, Args: []string{"smapid", "--instant",
		"--listen", "tcp:127.0.0.1:0", "--guests", strings.Join(guests, "=off,") + "=off", "--authorize", account,
		"--ready-file", ready, "--control", w.dir + "/zvm.sock", "--logoff-delay", "0s", "--logon-delay", "0s",
		"--on-logoff", `echo "$1" >>'` + z.log + `'`}}
	check(w.t, cmd.Start())
	go cmd.Wait() // The guard ends it.
	Eventually(w.t, func() string { return "smapid" }, func() bool {
		text, _ := os.ReadFile(ready)
		if m := regexp.MustCompile(`127.0.0.1:(\d+)\D`).FindSubmatch(text); m != nil {
			z.Process, z.Port = cmd.Process, string(m[1])
		}
		return z.Port != ""
	})
	return z
}

// Logon logs a guest on. A member whose guest is logged off fails the test that it can be fenced.
func (z *ZVM) Logon(guest string) {
	w := z.network
	w.t.Helper()
	args := []string{"smapid", "ctl", "--control", w.dir + "/zvm.sock", "guest", guest, "on"}
	cmd := &exec.Cmd{Path: w.binary, Args: args}
	check(w.t, cmd.Run())
}

// Logoffs returns the guests that were logged off, in their order.
func (z *ZVM) Logoffs() []string {
	text, _ := os.ReadFile(z.log)
	return strings.Fields(string(text))
}

// Node is a machine. Its methods are for the goroutine of the test.
type Node struct {
	// Name is its name in cluster.conf, and Host a loopback address of its own.
	Name, Host string
	// Root is the folder that stands for /.
	Root string

	t       testing.TB
	network *Network
	// listener and worker are the two processes of ricci.
	listener, worker *exec.Cmd
}

// Address returns a random loopback address, which is very unlikely to be in use. ccs knows
// only one port for ricci, so each node needs an address of its own.
func Address() string {
	return fmt.Sprintf("127.%d.%d.%d", 32+rand.IntN(200), rand.IntN(256), 1+rand.IntN(254))
}

// Add starts a node that runs only ricci. With conf "" it has no cluster.conf. If the
// name is an IP address, ricci listens there.
func (w *Network) Add(name, conf string) *Node {
	w.t.Helper()
	root, err := os.MkdirTemp(w.dir, "")
	check(w.t, err)
	n := &Node{Name: name, Host: Address(), Root: root, t: w.t, network: w}
	if net.ParseIP(name) != nil {
		n.Host = name
	}
	n.Write("/usr/bin/dnf", "")
	n.Write("/proc/uptime", "0.00 0.00\n")
	for _, dir := range []string{"/etc/cluster", "/var/log/cluster", "/usr/sbin", "/etc/init.d"} {
		check(w.t, os.MkdirAll(root+dir, 0o755))
	}
	check(w.t,
		errors.Join(os.Symlink(w.dir+"/script", root+"/etc/init.d/web"),
			os.Symlink(w.dir+"/script", root+"/etc/init.d/db"),
			os.Symlink(w.binary, root+"/usr/sbin/fence_zvmip")))
	if conf != "" {
		n.Write(config.Path, conf)
	}
	w.t.Cleanup(func() {
		if w.t.Failed() {
			w.t.Logf("node %s:\n%s%s%s", name, n.tail("/ricci.err"), n.tail("/fenced.err"), n.tail("/rgmanager.err"))
		}
	})
	n.worker = n.startRicci("--worker")
	go n.worker.Wait() // The guard ends it.
	n.StartListener()
	Eventually(w.t, func() string { return "the worker of " + name }, func() bool {
		c, err := net.Dial("unix", root+workerSocket)
		return err == nil && c.Close() == nil
	})
	return n
}

func (n *Node) tail(log string) string {
	lines := strings.SplitAfter(n.Read(log), "\n")
	return strings.Join(lines[max(0, len(lines)-15):], "")
}

// Command returns a command of haobox, by the name of its applet, as run on this node.
func (n *Node) Command(ctx context.Context, args ...string) *exec.Cmd {
	dir := n.network.dir
	cmd := exec.CommandContext(ctx, n.network.binary)
	cmd.Args = args
	cmd.Env = []string{"PATH=" + dir + "/bin:" + os.Getenv("PATH"), "HOME=/root", "LC_ALL=C",
		"RICCI_PASSWORD=" + Password,
		"HAOBOX_ROOT=" + n.Root, "HAOBOX_NODE=" + n.Name, "HAOBOX_ENGINE=local:" + dir + "/bus", "HAOBOX_STORY=" + dir,
		"HAOBOX_HARD_DOWN=/bin/true"} // A node that cannot stop something would reboot this machine.
	return cmd
}

// Run runs a command of haobox on this node and returns its output. It must succeed.
func (n *Node) Run(args ...string) string {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	out, err := n.Command(ctx, args...).CombinedOutput()
	if err != nil {
		n.t.Fatalf("%s on %s: %v\n%s", strings.Join(args, " "), n.Name, err, out)
	}
	return string(out)
}

func (n *Node) startRicci(options ...string) *exec.Cmd {
	n.t.Helper()
	log, err := os.OpenFile(n.Root+"/ricci.err", os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	check(n.t, err)
	defer log.Close()
	cmd := n.Command(context.Background(),
		append([]string{"ricci", "-f", "-u", strconv.Itoa(os.Geteuid())}, options...)...)
	cmd.Stderr = log
	check(n.t, cmd.Start())
	return cmd
}

// StartListener starts the half of ricci that talks to the network.
func (n *Node) StartListener() {
	n.t.Helper()
	starts := func() int { return strings.Count(n.Read("/ricci.err"), "listening on port") }
	before := starts()
	n.listener = n.startRicci("--listen", n.Host)
	n.t.Cleanup(n.StopListener)
	Eventually(n.t, func() string { return "ricci of " + n.Name }, func() bool { return starts() > before })
}

// StopListener kills that half, so nobody reaches the node. The rest keeps running.
func (n *Node) StopListener() {
	_ = n.listener.Process.Kill() // It may have been stopped before.
	_ = n.listener.Wait()
}

// KillWorker kills the half of ricci that runs as root.
func (n *Node) KillWorker() { check(n.t, n.worker.Process.Kill()) }

// Join starts fenced and rgmanager, and does not wait for them.
func (n *Node) Join() {
	n.t.Helper()
	cmd := n.Command(n.t.Context(), "systemctl", "start", "haobox-cluster.target")
	cmd.Path = n.network.dir + "/bin/systemctl"
	check(n.t, cmd.Run())
}

// Crash kills fenced, rgmanager and ricci's listener. The node must have joined.
func (n *Node) Crash() {
	n.t.Helper()
	n.StopListener()
	for _, name := range []string{"fenced", "rgmanager"} {
		// The stand-in for systemctl writes the PID into this file.
		pid, err := strconv.Atoi(strings.TrimSpace(n.Read("/run/" + name + ".job")))
		if err == nil { // rgmanager may have ended with fenced.
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}
}

// AwaitProofs waits until this node knows of no proof of fencing that is under way.
func (n *Node) AwaitProofs() {
	n.t.Helper()
	Eventually(n.t, func() string { return "the proofs of fencing on " + n.Name }, func() bool {
		page, _ := n.Command(n.t.Context(), "haobox", "status").Output() // It fails for any problem.
		return !strings.Contains(string(page), "a check is in progress")
	})
}

// Read returns a file of the node, or "" if there is none.
func (n *Node) Read(name string) string {
	text, _ := os.ReadFile(n.Root + name)
	return string(text)
}

// Write replaces a file of the node in one step.
func (n *Node) Write(name, text string) {
	n.t.Helper()
	name = n.Root + name
	check(n.t, errors.Join(os.MkdirAll(filepath.Dir(name), 0o755),
		os.WriteFile(name+".new", []byte(text), 0o600), os.Rename(name+".new", name)))
}

// Asked returns the lines of ricci's log about clients: each password, and each request
// for a change. ricci writes such a line before it answers.
func (n *Node) Asked() string {
	var lines strings.Builder
	for line := range strings.Lines(n.Read("/ricci.err")) {
		if strings.HasPrefix(line, "127.") { // Such a line begins with the client's address.
			lines.WriteString(line)
		}
	}
	return lines.String()
}

// Runs reports whether the script with this name is started on the node.
func (n *Node) Runs(script string) bool {
	_, err := os.Stat(n.Root + "/run/" + script + ".on")
	return err == nil
}

// Starts returns how often the script was started on the node.
func (n *Node) Starts(script string) int {
	return strings.Count(n.Read("/run/"+script+".calls"), "start")
}

// Jam makes the script fail whenever it is told to stop on the node. "dnf" makes the package manager fail.
func (n *Node) Jam(script string) { n.Write("/run/"+script+".stuck", "") }

// Unjam ends Jam.
func (n *Node) Unjam(script string) { check(n.t, os.Remove(n.Root+"/run/"+script+".stuck")) }

// Tamper turns the node into a hostile or broken one. From now on, the functions may
// change each new connection's requests to ricci's worker, and its answers.
func (n *Node) Tamper(request, answer func(*xmldoc.Element)) {
	n.t.Helper()
	// The worker's socket is moved aside, and a relay takes its place.
	socket := n.Root + workerSocket
	check(n.t, os.Rename(socket, socket+"2"))
	l, err := net.Listen("unix", socket)
	check(n.t, err)
	var all sync.WaitGroup
	n.t.Cleanup(func() { l.Close(); all.Wait() })
	all.Go(func() {
		for {
			listener, err := l.Accept() // The client of this socket is ricci's listener.
			if err != nil {
				return
			}
			worker, err := net.Dial("unix", socket+"2")
			if err != nil {
				listener.Close()
				continue
			}
			all.Go(func() { n.relay(listener, worker, request) })
			all.Go(func() { n.relay(worker, listener, answer) })
		}
	})
}

// relay passes each message through change and on, until a connection fails or the test ends.
func (n *Node) relay(from, to net.Conn, change func(*xmldoc.Element)) {
	defer to.Close()
	stop := context.AfterFunc(n.t.Context(), func() { from.Close() })
	defer stop()
	in := ricci.NewConn(from)
	for {
		e, err := in.Receive(sizelimit.RicciMessage)
		if err != nil {
			return
		}
		change(e)
		if ricci.NewConn(to).Send(e) != nil {
			return
		}
	}
}
