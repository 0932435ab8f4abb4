//go:build linux && system

package demo_test

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/platform/transport"
)

// liveFolders are where a node has its state. The test has them to itself.
var liveFolders = []string{"/run", "/var/lib", "/var/log", "/etc/cluster", "/etc/corosync", "/dev/shm", "/mnt"}

// listenAsANode opens the sockets of a live node. Whoever uses one fails the test.
func listenAsANode(t *testing.T) {
	t.Helper()
	for _, s := range []string{
		"unix /run/haobox/fenced.sock", "unix /run/haobox/rgmanager.sock", "unix /run/haobox/ricci-worker.sock",
		"unix /run/haobox/agents.sock", "unix /run/systemd/private", "unix /run/dbus/system_bus_socket",
		"unix /run/systemd/journal/stdout", "unixgram /run/systemd/journal/socket", "unixgram /run/systemd/notify",
		"unix @cpg", "unix @cmap", "unix @cfg", "unix @quorum", "unix @votequorum",
		"tcp :11111", "tcp :44444", "tcp :80",
	} {
		network, address, _ := strings.Cut(s, " ")
		if address[0] == '/' {
			agentstest.Run(t, "mkdir", "-p", filepath.Dir(address))
		}
		used, err := listen(t, network, address)
		if err == nil && address[0] == '/' {
			err = os.Chmod(address, 0o777)
		}
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			if used() == nil {
				t.Errorf("safety rule: a demo has used %s", s)
			}
		}()
	}
}

// listen opens a socket until the test ends. used waits for its first user.
func listen(t *testing.T, network, address string) (used func() error, _ error) {
	if network == "unixgram" {
		c, err := net.ListenPacket(network, address)
		if err == nil {
			t.Cleanup(func() { c.Close() })
		}
		return func() error { _, _, err := c.ReadFrom(make([]byte, 1)); return err }, err
	}
	l, err := net.Listen(network, address)
	if err == nil {
		t.Cleanup(func() { l.Close() })
	}
	return func() error { _, err := l.Accept(); return err }, err
}

// TestDemo_OnALiveNode runs the demos as root beside the files and sockets of a node.
func TestDemo_OnALiveNode(t *testing.T) {
	if !agentstest.Inside(t, true) {
		return
	}
	agentstest.Run(t, "ip", "link", "set", "lo", "up")
	agentstest.Private(t, liveFolders...)
	for _, name := range []string{"/var/lib/haobox/secrets.json", "/var/lib/haobox/revisions/7",
		"/run/systemd/system/x", "/etc/cluster/cluster.conf", "/etc/corosync/corosync.conf",
		"/var/log/cluster/fenced.log"} {
		agentstest.Put(t, name, "of the real node")
	}
	listenAsANode(t)
	for name, value := range map[string]string{"NOTIFY_SOCKET": "/run/systemd/notify", "HAOBOX_RUN": "/run"} {
		t.Setenv(name, value)
	}
	state := func() string {
		return agentstest.Run(t, "sh", "-c", `find /etc /run /var/lib /var/log /dev/shm /mnt \
			-printf '%p %m %U %s %T@\n' | sort; hostname; ip address`)
	}
	before := state()
	for _, c := range []struct{ args, until string }{
		{"service", ""},
		{"service", "web is running on n1"},
		{"luci", "Ctrl-C"},
		{"ksys", ""},
	} {
		ctx, cancel := context.WithTimeout(t.Context(), demoPatience)
		binary, room := os.Getenv("HAOBOX_TEST_BINARY"), shortFolder(t)
		s := start(ctx, t, binary, room, strings.Fields(c.args)...)
		if c.until != "" {
			s.until(ctx, t, c.until)
			leavesLuciItsPort(t)
			daemonsAreLimited(t)
			cancel()
		}
		if err := s.cmd.Wait(); err != nil && c.until == "" {
			t.Errorf("%s: %v\n%s", c.args, err, s.errs.String())
		}
		cancel()
		nothingLeft(t, binary, room)
		if diff := cmp.Diff(before, state()); diff != "" {
			t.Fatalf("safety rule: demo %s has changed the node:\n%s", c.args, diff)
		}
	}
}

func leavesLuciItsPort(t *testing.T) {
	t.Helper()
	l, err := net.Listen("tcp", ":8084")
	if err != nil {
		t.Fatalf("the node's own luci could not start: %v", err)
	}
	l.Close()
}

var (
	boundingSet = regexp.MustCompile(`CapBnd:\t(\w+)`)
	// confinedUser matches the status of a process that is not root's, and cannot become so.
	confinedUser = regexp.MustCompile(`(?s)\nUid:\t[1-9].*\nNoNewPrivs:\t1`)
)

// daemonsAreLimited looks at the limits that the demo's fenced has got. A demo that goes well never meets them.
func daemonsAreLimited(t *testing.T) {
	t.Helper()
	processes, _ := filepath.Glob("/proc/[0-9]*")
	found := false
	for _, dir := range processes {
		read := func(name string) string { text, _ := os.ReadFile(dir + "/" + name); return string(text) }
		status, environ, args := read("status"), read("environ"), strings.Split(read("cmdline"), "\x00")
		if filepath.Base(args[0]) != "fenced" || !strings.Contains(environ, "HAOBOX_STORY=") {
			continue
		}
		found = true
		if !strings.Contains(environ, transport.ReachVariable+"=") {
			t.Error("safety rule: a demo's fenced can reach the hypervisor")
		}
		capabilities, _ := strconv.ParseUint(boundingSet.FindStringSubmatch(status)[1], 16, 64)
		if capabilities&(1<<unix.CAP_MKNOD) != 0 && !confinedUser.MatchString(status) {
			t.Errorf("safety rule: a demo's fenced has all rights:\n%s", status)
		}
	}
	if !found {
		t.Error("the demo has no fenced")
	}
}
