//go:build linux && system

package firewalld_test

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform/firewalld"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
)

// TestRealFirewalld opens ports of a real firewalld, by a service of our package and by rules, and closes
// them. It sets the process's bus, so it is not parallel.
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
	if _, err := firewalld.Connect(t.Context()); !errors.Is(err, firewalld.ErrNotRunning) {
		t.Errorf("without firewalld: %v", err)
	}
	run("systemctl", "start", "firewalld")
	// The second rule has our priority, but not our form.
	foreign := []string{`rule family="ipv4" source NOT address="10.0.0.9" service name="https" accept`,
		`rule priority="7" port port="81" protocol="tcp" drop`}
	run("firewall-cmd", "--add-rich-rule", foreign[0], "--add-rich-rule", foreign[1])
	c, err := firewalld.Connect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	network := netip.MustParsePrefix("10.0.0.5/24")
	expect := func(port string, want ...firewalld.Access) {
		t.Helper()
		traffic := firewalld.Traffic{Interface: "br0", From: network, To: network.Addr(), Port: port}
		for scope, access := range want {
			zone, got := c.Admits(firewalld.Scope(scope), traffic)
			if zone != "public" || got != access || c.Err() != nil {
				t.Fatalf("%s in scope %d: zone %q, access %d, %v", port, scope, zone, got, c.Err())
			}
		}
	}
	expect("22/tcp", firewalld.Open, firewalld.Open)
	expect("443/tcp", firewalld.Limited, firewalld.Closed)
	expect("5405/udp", firewalld.Closed, firewalld.Closed)
	rules := []firewalld.Rule{
		{Zone: "public", Priority: 7, To: network.Addr(), Port: "80/tcp"},
		{Zone: "public", Priority: 7, Port: "90-91/udp"},
		{Zone: "work", Priority: 7, To: netip.MustParseAddr("fd00::5"), Port: "80/tcp"},
		{Zone: "public", Priority: 8, Port: "92/tcp"},
	}
	for _, want := range []int{len(rules), 0} { // Once more changes nothing.
		c.AddService("public", "haobox", []string{"5405/udp", "6809/udp"})
		if added := c.Add(rules...); len(added) != want {
			t.Errorf("added %v, %v", added, c.Err())
		}
	}
	expect("91/udp", firewalld.Open, firewalld.Open)
	if removed := c.Prune(7, rules[:1]); len(removed) != 2 {
		t.Errorf("removed %v, %v", removed, c.Err())
	}
	expect("91/udp", firewalld.Closed, firewalld.Closed)
	for _, port := range []string{"80/tcp", "92/tcp", "5405/udp", "6809/udp"} {
		expect(port, firewalld.Open, firewalld.Open)
	}
	if left := run("firewall-cmd", "--list-rich-rules"); !strings.Contains(left, foreign[0]) ||
		!strings.Contains(left, foreign[1]) {
		t.Errorf("a rule of somebody else is gone:\n%s", left)
	}
	for _, permanent := range [][]string{nil, {"--permanent"}} {
		got := []string{run(append([]string{"firewall-cmd", "--list-services"}, permanent...)...),
			run(append([]string{"firewall-cmd", "--list-ports"}, permanent...)...)}
		if diff := cmp.Diff([]string{"dhcpv6-client haobox ssh", "6809/udp"}, got); diff != "" {
			t.Errorf("%v (-want +got):\n%s", permanent, diff)
		}
	}
}
