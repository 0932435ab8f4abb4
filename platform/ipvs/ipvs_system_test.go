//go:build linux && system

package ipvs

import (
	"fmt"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/testskip"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openPrivate opens IPVS in a network namespace of this test's thread, which ends with the test.
func openPrivate(t *testing.T) *Table {
	t.Helper()
	if _, err := netlink.GenlFamilyGet(familyName); err != nil {
		testskip.Kernel(t, "ip_vs", err.Error())
	}
	runtime.LockOSThread()
	must(t, unix.Unshare(unix.CLONE_NEWNET))
	lo, err := netlink.LinkByName("lo")
	must(t, err)
	must(t, netlink.LinkSetUp(lo))
	address, err := netlink.ParseAddr("192.0.2.1/24")
	must(t, err)
	must(t, netlink.AddrAdd(lo, address))
	table, err := Open()
	must(t, err)
	t.Cleanup(table.Close)
	return table
}

// TestIPVS_Table compares with the kernel's own text, which no byte order can confuse.
func TestIPVS_Table(t *testing.T) {
	t.Parallel()
	table := openPrivate(t)
	v := platform.VirtualServer{At: netip.MustParseAddrPort("192.0.2.9:80"), Scheduler: "rr"}
	r := platform.RealServer{At: netip.MustParseAddrPort("192.0.2.20:8080"), Weight: 3, NAT: true}
	v6 := platform.VirtualServer{At: netip.MustParseAddrPort("[2001:db8::9]:53"), Scheduler: "rr", UDP: true}
	r6 := platform.RealServer{At: netip.MustParseAddrPort("[2001:db8::20]:53"), Weight: 65535}
	expect := func(v platform.VirtualServer, r platform.RealServer, text string) {
		t.Helper()
		must(t, table.Set(v))
		must(t, table.SetServer(v, r))
		found, err := table.Find(v)
		must(t, err)
		servers, err := table.Servers(v)
		must(t, err)
		if found == nil || *found != v || !slices.Equal(servers, []platform.RealServer{r}) {
			t.Errorf("got %+v with %+v, want %+v with %+v", found, servers, v, r)
		}
		kernel, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/net/ip_vs", unix.Gettid()))
		must(t, err)
		if !strings.Contains(strings.Join(strings.Fields(string(kernel)), " "), text) {
			t.Errorf("the kernel does not show %q:\n%s", text, kernel)
		}
	}
	expect(v, r, "TCP C0000209:0050 rr -> C0000214:1F90 Masq 3 0 0")
	v.Scheduler, v.Persistence, r.Weight = "wrr", 60, 0
	expect(v, r, "FFFFFFFF -> C0000214:1F90 Masq 0 0 0")
	expect(v6, r6, "0020]:0035 Route 65535 0 0")

	must(t, table.RemoveServer(v, r))
	if servers, err := table.Servers(v); len(servers) != 0 || err != nil {
		t.Errorf("after the removal: %+v, %v", servers, err)
	}
	must(t, table.Remove(v))
	must(t, table.Remove(v))
	if found, err := table.Find(v); found != nil || err != nil {
		t.Errorf("after the removal: %+v, %v", found, err)
	}
}

func TestIPVS_Sync(t *testing.T) {
	t.Parallel()
	table := openPrivate(t)
	for _, want := range []platform.ConnectionSync{
		{Interface: "lo", ID: 1}, {Interface: "lo", ID: 1}, {Interface: "lo", ID: 200}, {},
	} {
		must(t, table.Sync(want))
		got, err := table.daemons()
		must(t, err)
		if got[stateMaster] != want || got[stateBackup] != want {
			t.Errorf("the daemons are %+v, want both with %+v", got, want)
		}
	}
	if err := table.Sync(platform.ConnectionSync{Interface: "none", ID: 1}); err == nil {
		t.Error("no error for an interface that does not exist")
	}
}

// TestIPVS_StopAtOnce stops sync daemons that may not have begun to run, because this thread goes before them.
func TestIPVS_StopAtOnce(t *testing.T) {
	t.Parallel()
	table := openPrivate(t)
	must(t, unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0))
	daemon := nl.NewRtAttr(attrDaemon|unix.NLA_F_NESTED, nil)
	daemon.AddRtAttr(daemonState, nl.Uint32Attr(stateMaster))
	daemon.AddRtAttr(daemonInterface, nl.ZeroTerminated("lo"))
	daemon.AddRtAttr(daemonID, nl.Uint32Attr(1))
	for range 5 {
		_, err := table.request(cmdNewDaemon, unix.NLM_F_ACK, daemon)
		must(t, err)
		must(t, table.stopDaemon(stateMaster, daemon))
	}
}
