package libvirt

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
	"github.com/haobox/haobox/platform/platformtest"
	"github.com/haobox/haobox/platform/sizelimit"
)

func hostsOf(input string) ([]Host, error) {
	v, err := agentproto.FromText(options, []byte(input))
	if err != nil {
		return nil, err
	}
	return Hosts(v)
}

func TestHosts(t *testing.T) {
	t.Parallel()
	for uri, want := range map[string]string{
		"qemu:///system":                           "unix qemu:///system",
		"qemu+unix:///session?socket=/s":           "unix qemu:///session /s",
		"qemu://h/system":                          "tls h:16514 qemu:///system",
		"qemu+tcp://[::1]/system":                  "tcp [::1]:16509 qemu:///system",
		"qemu+ssh://u@h:2/system?keyfile=/k":       "ssh h:2 qemu:///system u /k",
		"qemu+ssh://a/system, qemu+ssh://b/system": "ssh a:22 qemu:///system ssh b:22 qemu:///system",
		"qemu+ssh://a/system qemu+ssh://a/system":  "ssh a:22 qemu:///system",
		"":                                          "You have to enter uri",
		"kvm1":                                      "not of the form",
		"qemu+ssh://h/system;reboot":                "not of the form",
		"qemu+ssh://u:s3cr3t@h/system":              "has a password",
		"qemu+ssh://u:s3cr3t,s3cr3t@h/system":       "not of the form",
		"qemu+ssh://h/system?password=s3cr3t":       `parameter "password"`,
		"qemu+ssh://h/system?no_verify=1":           `parameter "no_verify"`,
		"qemu+ssh://h/system?keyfile=/k;x=s3cr3t":   "NAME=VALUE",
		"xen:///system":                             "begins with xen",
		"qemu+libssh://h/system":                    "begins with qemu+libssh",
		"qemu+ssh:///system":                        "names no host",
		"qemu+unix://h/system":                      "unix is local",
		"qemu:///session":                           "whose session",
		"qemu+ssh://a/system,qemu+ssh://b/sessions": "not of the form",
	} {
		hosts, err := hostsOf("uri=" + uri)
		var words []string
		for _, h := range hosts {
			words = append(words, h.transport, h.address, h.name, h.user, h.socket, h.keyFile)
		}
		got := strings.Join(strings.Fields(strings.Join(words, " ")), " ")
		if err == nil && got != want ||
			err != nil && (!strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3cr3t")) {
			t.Errorf("%s: %q, %v; want %q", uri, got, err, want)
		}
	}
}

// serve hands each connection to a new port of this machine to f, and returns the address.
func serve(t *testing.T, f func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				f(conn)
			}()
		}
	}()
	return l.Addr().String()
}

// TestAgent_WithoutLibvirt checks that nothing else passes for "off".
func TestAgent_WithoutLibvirt(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ says, limit, want string }{
		{"", "0.05", fmt.Sprintf("no answer in 50 ms\n%s=%d\n", agentproto.CauseVariable, fence.CauseTooSlow)},
		{"SSH-2.0-OpenSSH\r\n", "0", "is not libvirt"},
		{"\x00\x00\x00\x04", "0", "is not libvirt"},
	} {
		address := serve(t, func(conn net.Conn) {
			_, _ = io.WriteString(conn, c.says)
			_, _ = io.Copy(io.Discard, conn)
		})
		env := platformtest.NewEnv(t)
		input := fmt.Sprintf("action=off\nport=g\nuri=qemu+tcp://%s/system\nlogin_timeout=%s\n", address, c.limit)
		env.Clock.Auto, env.Vars[agentproto.CauseVariable] = false, "1"
		status := Agent{}.Run(t.Context(), env.WithStdin(input), nil)
		if status != agentproto.ExitFailed || !strings.Contains(env.Stderr.String(), c.want) {
			t.Errorf("%q: status %d, %s", c.says, status, env.Stderr)
		}
	}
}

// FuzzPackets checks that the library never gets a length that it cannot handle.
func FuzzPackets(f *testing.F) {
	f.Add(append([]byte{0, 0, 0, 28}, make([]byte, 40)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		p := &packets{in: bufio.NewReader(bytes.NewReader(data)), ended: make(chan struct{})}
		passed, err := io.ReadAll(p)
		if err != nil || p.lost() == nil || !bytes.HasPrefix(data, passed) {
			t.Fatalf("passed %x: %v", passed, errors.Join(err, p.lost()))
		}
		for len(passed) > 0 {
			length := int(binary.BigEndian.Uint32(passed))
			if length < minPacket || int(length) > sizelimit.LibvirtReply.Max() {
				t.Fatalf("passed the length %d", length)
			}
			passed = passed[min(length, len(passed)):]
		}
	})
}
