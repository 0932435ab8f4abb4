//go:build linux && system

package monitoring

import (
	_ "embed"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform/corosync/corotest"
	"github.com/haobox/haobox/platform/systemd/systemdtest"
	"github.com/haobox/haobox/platform/testskip"
)

const conf = `<cluster name="c" config_version="1">
<fence_daemon clean_start="1"/>
<clusternodes><clusternode name="n1" nodeid="1"/></clusternodes>
<logging><alert name="snmp" program="PROGRAM" events="service-*"/></logging>
<rm><service name="web"/><service name="db" autostart="0"/></rm>
</cluster>
`

const (
	oldTree = ".1.3.6.1.4.1.2312.8"
	ourTree = ".1.3.6.1.4.1.8072.9999.9999.4626"
)

// wholeWalk has the objects in the order of published walks of the original.
//
//go:embed testdata/walk.txt
var wholeWalk string

func freePort(t *testing.T) string {
	t.Helper()
	c, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	return c.LocalAddr().String()
}

// background starts a program, and returns the function that ends it.
func background(t *testing.T, cmd *exec.Cmd) (stop func()) {
	t.Helper()
	if err := cmd.Start(); err != nil {
		t.Fatalf("%v: run the system tests in tools/cleanroom", err)
	}
	stop = func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// await waits until what read returns has all the texts.
func await(t *testing.T, read func() string, texts ...string) {
	t.Helper()
	cmdtest.Eventually(t, func() error {
		got := read()
		if i := slices.IndexFunc(texts, func(text string) bool { return !strings.Contains(got, text) }); i >= 0 {
			return fmt.Errorf("%q is not in:\n%s", texts[i], got)
		}
		return nil
	})
}

// TestSNMP has net-snmp's clients ask its snmpd, which runs as in Debian's unit, about a node with real daemons.
// They name the objects with our MIB.
func TestSNMP(t *testing.T) {
	t.Parallel()
	testskip.IfForeign(t, "net-snmp of this machine")
	n := cmdtest.Nodes(t, conf, "n1")[0]
	socket, agent, receiver := n.Root+"/master", freePort(t), freePort(t)
	trapper := n.Root + "/" + trapName
	if err := os.Symlink(n.Command("haobox").Path, trapper); err != nil {
		t.Fatal(err)
	}
	n.Write("/trap", "#!/bin/sh\nexec "+trapper+" --socket "+socket+"\n")
	n.Write("/etc/cluster/cluster.conf", strings.Replace(conf, "PROGRAM", n.Root+"/trap", 1))
	n.Write("/snmpd.conf", "master agentx\nagentXSocket "+socket+"\nrwcommunity public 127.0.0.1\n"+
		"trap2sink "+receiver+" public\n")
	n.Write("/snmptrapd.conf", "authCommunity log public\n")
	mib, err := filepath.Abs("../../../packaging/HAOBOX-MIB.txt")
	if err != nil {
		t.Fatal(err)
	}
	// Debian may not ship the IETF's modules. This is all that ours needs of them.
	n.Write("/mibs/SNMPv2-SMI", "SNMPv2-SMI DEFINITIONS ::= BEGIN\n"+
		"enterprises OBJECT IDENTIFIER ::= { iso 3 6 1 4 1 }\nEND\n")
	netSNMP := func(name string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), name, args...)
		cmd.Env = append(os.Environ(), "MIBS="+mib, "MIBDIRS="+n.Root+"/mibs", "SNMP_PERSISTENT_DIR="+n.Root)
		return cmd
	}
	ask := func(program string, args ...string) string {
		out, _ := netSNMP(program, append([]string{"-v2c", "-cpublic", "-t20", "-r0", "-OQs", agent}, args...)...).
			Output()
		return string(out)
	}
	walk := func() string { return ask("snmpwalk", oldTree) + ask("snmpwalk", ourTree) }
	file := func(name string) func() string {
		return func() string {
			text, _ := os.ReadFile(n.Root + name)
			return string(text)
		}
	}
	snmpd := func(log string) (stop func()) {
		stop = background(t, netSNMP("snmpd", "-f", "-Lf", n.Root+log, "-u", "Debian-snmp", "-g", "Debian-snmp",
			"-I", "-smux,mteTrigger,mteTriggerConf", "-C", "-c", n.Root+"/snmpd.conf", agent))
		await(t, file(log), "NET-SNMP version")
		return stop
	}
	absent := func(texts ...string) {
		t.Helper()
		got := walk()
		for _, text := range texts {
			if strings.Contains(got, text) {
				t.Errorf("%s is unknown, but the walk has it:\n%s", text, got)
			}
		}
	}

	background(t, netSNMP("snmptrapd", "-f", "-Lf", n.Root+"/traps", "-X", "-OQs", "-n",
		"-C", "-c", n.Root+"/snmptrapd.conf", receiver))
	await(t, file("/traps"), "NET-SNMP version")
	background(t, n.Command("haobox-snmp", "--socket", "/master")) // before snmpd, as may happen at a boot
	stop := snmpd("/snmpd.log")
	await(t, walk, `rhcClusterName.0 = "c"`, "rhcClusterStatusCode.0 = 32\n", "haoboxHealth.0 = bad")
	absent("rhcClusterQuorate", "rhcNode", "Services")

	n.Start("fenced", "-D", "--join")
	await(t, walk, "rhcClusterStatusCode.0 = 64\n", `rhcNodeStatusCode."n1" = 0`,
		"the state of the services is unknown")
	absent("Services", "rhcService")

	rgmanager := n.Start("rgmanager", "-f")
	await(t, walk, wholeWalk)
	await(t, func() string { return ask("snmpbulkwalk", oldTree) }, wholeWalk)
	await(t, file("/traps"), "= haoboxAlert\t", `haoboxAlertCluster.0 = "c"`, `haoboxAlertEvent.0 = "service-started"`,
		`haoboxAlertNode.0 = "n1"`, `haoboxAlertService.0 = "service:web"`,
		`haoboxAlertText.0 = "c: service:web started on n1"`)

	out, _ := netSNMP("snmpset", "-v2c", "-cpublic", "-t20", agent, oldTree+".2.1.0", "s", "x").CombinedOutput()
	if !strings.Contains(string(out), "notWritable") {
		t.Errorf("snmpset: %s", out)
	}

	stop()
	out, err = n.Command("haobox", "alert", "test").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "snmpd must be running") {
		t.Errorf("an alert without snmpd: %v: %s", err, out)
	}
	snmpd("/snmpd-again.log")
	await(t, func() string { return ask("snmpget", oldTree+".2.15.0") }, "rhcClusterRunningServicesNum.0 = 1")

	rgmanager.Signal(syscall.SIGSTOP)
	await(t, func() string { return ask("snmpget", oldTree+".2.2.0", oldTree+".2.15.0") },
		"rhcClusterStatusCode.0 = 64\n", "rhcClusterRunningServicesNum.0 = No Such Instance")
}

// TestSNMP_Units follows the setup in haobox-snmp(8), with Debian's snmpd.service and snmpd.conf. Without
// rgmanager, the subagent must reach corosync from its sandbox.
func TestSNMP_Units(t *testing.T) {
	t.Parallel()
	corotest.Need(t)
	systemdtest.Need(t)
	unit, err := os.ReadFile("../../../packaging/haobox-snmp.service")
	if err != nil {
		t.Fatal(err)
	}
	binary := cmdtest.Build(t)
	m := systemdtest.Start(t, systemdtest.Options{
		Files: map[string]string{
			"/etc/hosts":                              "127.0.0.1 localhost\n10.77.0.1 n1\n",
			"/etc/cluster/cluster.conf":               strings.Replace(conf, "PROGRAM", "/usr/sbin/"+trapName, 1),
			"/etc/systemd/system/haobox-snmp.service": string(unit),
			"/etc/snmp/snmptrapd.conf":                "authCommunity log public\n",
			"/etc/snmp/snmpd.conf.d/haobox.conf": "view systemonly included " + oldTree +
				"\nview systemonly included " + ourTree + "\ntrap2sink 127.0.0.1:1162 public\n",
		},
		Binds: map[string]string{"/usr/sbin/haobox": binary},
		Setup: "ip link set lo up; ip link add br0 type bridge; ip addr add 10.77.0.1/24 dev br0; " +
			"ip link set br0 up; rm -rf $ROOT/etc/corosync; mkdir $ROOT/etc/corosync",
	})
	shell := func(script string) func() string {
		return func() string {
			out, _ := m.Command("sh", "-ec", script).CombinedOutput()
			return string(out)
		}
	}
	must := func(script string) {
		t.Helper()
		if out := shell(script + "; echo fine")(); !strings.HasSuffix(out, "fine\n") {
			t.Fatalf("%s: %s", script, out)
		}
	}
	walk := shell("snmpwalk -v2c -c public -OQn localhost .1.3.6.1.4.1 || journalctl -n 20")
	must("cd /usr/sbin; ln -s haobox haobox-snmp; ln -s haobox haobox-snmptrap; systemctl unmask snmpd; " +
		"systemd-run snmptrapd -f -X -n -Lf /run/traps 127.0.0.1:1162; " +
		"systemctl restart snmpd; systemctl enable --now haobox-snmp")
	await(t, walk, oldTree+".2.2.0 = 32\n", ourTree+".1.1.0 = 3\n")
	must("haobox cman_tool join -w -q -t 60")
	await(t, walk, oldTree+".2.2.0 = 64\n", oldTree+".2.6.0 = 1\n", oldTree+`.2.10.0 = "n1"`)
	must("haobox alert test")
	await(t, shell("cat /run/traps"), "c: this is a test from ")
}
