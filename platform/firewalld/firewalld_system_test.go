//go:build linux && system

package firewalld_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestRealFirewalld opens ports of a real firewalld, by a service of our package and one by
// one. It sets the process's bus, so it is not parallel.
func TestRealFirewalld(t *testing.T) {
	systemdtest.Need(t)
	service, err := os.ReadFile("../../packaging/haobox.xml")
	if err != nil {
		t.Fatal(err)
	}
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{"/usr/lib/firewalld/services/haobox.xml": string(service)},
		Setup: "ip link add br0 type bridge; ip link set br0 up",
	})
	t.Setenv("DBUS_SYSTEM_BUS_ADDRESS", m.Bus())
	run := func(args ...string) string {
		t.Helper()
		out, err := m.Command("env", append([]string{"-u", "DBUS_SYSTEM_BUS_ADDRESS"}, args...)...).CombinedOutput()
		if err != nil {
			log, _ := m.Command("journalctl", "-n", "20", "--no-pager").CombinedOutput()
			t.Fatalf("%v: %v: %s\n%s", args, err, out, log)
		}
		return strings.TrimSpace(string(out))
	}
	run("systemctl", "start", "dbus")
	if _, _, err := firewalld.Ports(t.Context(), "br0"); !errors.Is(err, firewalld.ErrNotRunning) {
		t.Errorf("without firewalld: %v", err)
	}
	run("systemctl", "start", "firewalld")
	zone, open, err := firewalld.Ports(t.Context(), "br0")
	if err != nil || zone != "public" || !firewalld.Covers(open, "22/tcp") || firewalld.Covers(open, "5405/udp") {
		t.Fatalf("at first: zone %q, %v, %v", zone, open, err)
	}
	for range 2 { // once more changes nothing
		if err := firewalld.Open(t.Context(), zone, "haobox", []string{"5405/udp", "6809/udp"}); err != nil {
			t.Fatal(err)
		}
	}
	_, open, err = firewalld.Ports(t.Context(), "br0")
	if err != nil || !firewalld.Covers(open, "5405/udp") || !firewalld.Covers(open, "6809/udp") ||
		firewalld.Covers(open, "6809/tcp") {
		t.Errorf("opened: %v, %v", open, err)
	}
	for _, permanent := range [][]string{nil, {"--permanent"}} {
		got := []string{run(append([]string{"firewall-cmd", "--list-services"}, permanent...)...),
			run(append([]string{"firewall-cmd", "--list-ports"}, permanent...)...)}
		if diff := cmp.Diff([]string{"dhcpv6-client haobox ssh", "6809/udp"}, got); diff != "" {
			t.Errorf("%v (-want +got):\n%s", permanent, diff)
		}
	}
}
