// This file runs luci, the web console, for a demo, and prepares the nodes for ricci, which is luci's agent on each
// node. The demo's nodes have no systemd, PAM or package manager, so the script standins.sh answers in place of those
// commands. A scene is the running demo, and a member is one of its nodes.

package demo

import (
	"bufio"
	"context"
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"

	"github.com/haobox/haobox/applets/luci/lucihost"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sandbox"
)

//go:embed standins.sh
var standIns string

const (
	luciUser = "admin"
	// nodeVariable names the folder of a node, and ricciVariable the address at which its ricci listens.
	nodeVariable  = "HAOBOX_DEMO_NODE"
	ricciVariable = "HAOBOX_DEMO_RICCI"
	// tlsHandshake is the first byte that a TLS client sends (RFC 8446, 5.1).
	tlsHandshake = 22
)

// console is the luci of a demo.
type console struct {
	// listener is a port on the real machine's loopback interface. Its connections are forwarded to luci, which may
	// run in a network namespace that no browser can reach.
	listener net.Listener
	// password is that of luci's user and of each ricci. It is random, because anybody who knows it can run programs
	// as the user of the demo.
	password    string
	luciAddress string // where luci listens
	roomAddress string // where the page that crashes nodes is served, or ""
}

// listenForLuci listens at port 18084, or at any if that is taken. 8084 belongs to the machine's own luci.
// It returns the socket as a file, so that the process that plays the demo can inherit it as order.luciSocket.
func listenForLuci() (*os.File, error) {
	l, err := net.Listen("tcp", "127.0.0.1:18084")
	if err != nil {
		l, err = net.Listen("tcp", "127.0.0.1:0")
	}
	if err != nil {
		return nil, fmt.Errorf("open a port for luci: %w", err)
	}
	defer l.Close()
	return l.(*net.TCPListener).File()
}

// writeFile writes a file, and makes its folder.
func writeFile(name, text string, mode os.FileMode) error {
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		return err
	}
	return os.WriteFile(name, []byte(text), mode)
}

// prepareConsole gives the nodes what ricci needs. It is called before they boot.
func (x *scene) prepareConsole() error {
	listener, err := net.FileListener(x.order.luciSocket)
	if err != nil {
		return fmt.Errorf("take over the port for luci: %w", err)
	}
	x.console = &console{listener: listener, password: strings.ToLower(rand.Text()[:16])}
	errs := []error{writeFile(x.dir+"/password", x.console.password, 0o600),
		writeFile(x.dir+"/standins", standIns, 0o755)}
	for _, name := range []string{"systemctl", "journalctl", "unix_chkpwd", "apt-get", "dpkg-query", "dnf",
		"zypper", "rpm"} {
		errs = append(errs, os.Symlink(x.dir+"/standins", x.dir+"/bin/"+name))
	}
	for _, m := range x.nodes {
		// ricci chooses its package manager by the files in /usr/bin, so an empty apt-get is enough there.
		errs = append(errs, writeFile(m.dir+"/proc/uptime", "0.00 0.00\n", 0o644),
			writeFile(m.dir+"/usr/bin/apt-get", "", 0o644),
			os.MkdirAll(m.dir+"/usr/sbin", 0o755),
			os.Symlink(x.self, m.dir+"/usr/sbin/fence_zvmip"), os.Symlink(x.self, m.dir+"/usr/sbin/fence_zvm"))
	}
	return errors.Join(errs...)
}

// ricciAddress is the address at which luci finds a node: in the network of the simulated
// z/VM, which without namespaces is a part of 127.0.0.0/8.
func (x *scene) ricciAddress(m *member) string {
	address, _, _ := strings.Cut(m.address, "/")
	networkPart := x.zvmAddress[:strings.LastIndex(x.zvmAddress, ".")]
	hostPart := address[strings.LastIndex(address, "."):]
	return networkPart + hostPart
}

// ricciPrograms are the two processes of ricci: the worker, which carries out changes, and the listener for luci.
func (t tool) ricciPrograms(self string) []sandbox.Program {
	address := t.env.Getenv(ricciVariable)
	if t.env.Getenv(engineVariable) == corosyncEngine {
		address = "0.0.0.0" // The node has its own network namespace, and the others call it at corosync's address.
	}
	return []sandbox.Program{t.ricci(self, "--worker"), t.ricci(self, "--listen", address)}
}

// chooseRicciNetwork gives a demo without namespaces a part of the loopback network, because ricci's port is fixed. It
// fails if the machine has a ricci of its own, which would get the calls for the demo's nodes.
func (x *scene) chooseRicciNetwork() error {
	// A random /24 lets several demos run at once. It keeps clear of 127.0.0.1, and of "haobox demo postgres".
	x.zvmAddress = fmt.Sprintf("127.%d.%d.254", 32+mathrand.IntN(200), mathrand.IntN(256))
	l, err := net.Listen("tcp", net.JoinHostPort(x.zvmAddress, strconv.Itoa(ricci.Port)))
	if err != nil {
		return fmt.Errorf("port %d is in use, probably by this machine's own ricci; "+
			"run the demo as root and without --loopback, or on another machine", ricci.Port)
	}
	return l.Close()
}

func (x *scene) luciCommand(args ...string) platform.Cmd {
	return platform.Cmd{Path: x.self, Args: append([]string{"luci", "--state", "/state"}, args...),
		Env: append(commonEnviron(x.dir, x.inNamespaces), "HAOBOX_ROOT="+x.dir+"/luci", "TZ="+x.env.Getenv("TZ"))}
}

// configureLuci runs a command of luci that reads the password.
func (x *scene) configureLuci(ctx context.Context, args ...string) error {
	cmd := x.luciCommand(args...)
	cmd.Stdin, cmd.Stdout, cmd.Limit = strings.NewReader(x.console.password+"\n"), io.Discard, waitLimit
	_, err := x.run(ctx, "luci "+args[0], cmd)
	return err
}

// showCluster adds the cluster of these nodes to luci.
func (x *scene) showCluster(ctx context.Context, nodes []*member) error {
	args := []string{"--add-cluster"}
	for _, m := range nodes {
		if err := x.awaitRicci(ctx, m); err != nil {
			return err
		}
		fingerprint, err := x.command(ctx, m, "ricci", "--fingerprint")
		if err != nil {
			return err
		}
		args = append(args, m.name+"="+x.ricciAddress(m), "--fingerprint", m.name+"="+strings.TrimSpace(fingerprint))
	}
	return x.configureLuci(ctx, args...)
}

// awaitRicci waits until both processes of ricci accept connections on a node.
func (x *scene) awaitRicci(ctx context.Context, m *member) error {
	listens := func(network, address string) bool {
		c, err := net.DialTimeout(network, address, waitLimit)
		return err == nil && c.Close() == nil
	}
	return x.eventually(ctx, "ricci of "+m.name+" answers", func() bool {
		return listens("unix", m.dir+"/r/haobox/ricci-worker.sock") &&
			listens("tcp", net.JoinHostPort(x.ricciAddress(m), strconv.Itoa(ricci.Port)))
	})
}

// startLuci starts luci and forwards connections to it, until lifetime ends. ctx limits only the start.
func (x *scene) startLuci(ctx, lifetime context.Context, workers *sync.WaitGroup) error {
	if err := x.configureLuci(ctx, "--set-password", luciUser, "--admin"); err != nil {
		return err
	}
	out, err := os.Create(x.dir + "/luci.out")
	if err != nil {
		return err
	}
	defer out.Close()
	cmd := x.luciCommand("--listen", "127.0.0.1:0")
	cmd.Stdout, cmd.Stderr = out, out
	luci, err := x.env.Runner.Start(lifetime, cmd)
	if err != nil {
		return err
	}
	workers.Go(func() { _, _ = luci.Wait() })
	if err := x.awaitLuciAddress(ctx, out.Name()); err != nil {
		return err
	}
	c := x.console
	context.AfterFunc(lifetime, func() { c.listener.Close() })
	workers.Go(func() { x.acceptBrowsers(lifetime, workers) })
	return nil
}

// awaitLuciAddress waits until luci has printed its URL to outputFile, and sets luciAddress from it.
func (x *scene) awaitLuciAddress(ctx context.Context, outputFile string) error {
	var output []byte
	err := x.eventually(ctx, "luci listens", func() (found bool) {
		output, _ = os.ReadFile(outputFile) // After an error, the next poll tries again.
		_, rest, _ := strings.Cut(string(output), lucihost.URLPrefix)
		x.console.luciAddress, _, found = strings.Cut(rest, "/")
		return found
	})
	if err != nil {
		return fmt.Errorf("%w: %s", err, output)
	}
	return nil
}

// acceptBrowsers forwards each connection to the console's port, until lifetime ends.
func (x *scene) acceptBrowsers(lifetime context.Context, workers *sync.WaitGroup) {
	c := x.console
	for lifetime.Err() == nil {
		conn, err := c.listener.Accept()
		if err != nil {
			_ = x.env.Clock.Sleep(lifetime, pollInterval) // The pause keeps a lasting error from spinning the loop.
			continue
		}
		workers.Go(func() { c.forward(lifetime, conn) })
	}
}

// forward passes a connection on: HTTPS to luci, and plain HTTP to the page on which the user crashes nodes. With one
// port, one "ssh -L" is enough to try the demo on a server.
func (c *console) forward(ctx context.Context, browser net.Conn) {
	defer browser.Close()
	defer context.AfterFunc(ctx, func() { browser.Close() })()
	in, to := bufio.NewReader(browser), c.luciAddress
	first, err := in.Peek(1)
	if err != nil {
		return
	}
	if first[0] != tlsHandshake && c.roomAddress != "" {
		to = c.roomAddress
	}
	server, err := net.DialTimeout("tcp", to, waitLimit)
	if err != nil {
		return
	}
	// When either copy ends, its destination is closed, and that ends the other copy too.
	go func() {
		_, _ = io.Copy(server, in)
		server.Close()
	}()
	_, _ = io.Copy(browser, server)
}

// login says how to get in.
func (c *console) login() string {
	return fmt.Sprintf("https://%s/  user %s, password %s", c.listener.Addr(), luciUser, c.password)
}
