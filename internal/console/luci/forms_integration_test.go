//go:build linux && (integration || system)

package luci

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/access"
)

// TestManual builds the cluster of the manual's chapters 5 to 7, without scripts.
func TestManual(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, "", "CNODE1", "CNODE2")
	n1, n2 := nodes[0], nodes[1]
	b := c.as(root).click("Manage Clusters", "Create").
		fill("Cluster Name", "c", "Use the Same Password for All Nodes", "on")
	b.enter(1, n1, ricciPassword).enter(2, n2, "").click("Add Another Node", "Create Cluster").
		sees("Are These Your Nodes?")
	if ran := n1.Asked(); ran != "" {
		t.Fatalf("before the user trusted it, the node got: %s", ran)
	}
	b.click("Trust and Continue").awaits("Cluster Member", "!Creating node")
	c.settle("c", func(s *status.Status) bool { return s.Member })

	b.click("Fence Devices", "Add").fill("Fence Type", "IBM z/VM – SNA over TCP/IP").click("Continue")
	b.fill("Name", "ZVMPOWER", "SNA Authorized User Name", "CMANAGER", "SNA Authorized User Password", "vm-hush").
		click("Submit").sees("This field is required")
	b.fill("SNA Virtual Machine Host IP Name/Address", "vm").click("Submit")
	for _, n := range []string{"CNODE1", "CNODE2"} {
		b.click("Nodes", n, "Add Fence Method").fill("Method Name", "ZVMFENCE").click("Submit", "Add Fence Instance")
		b.fill("Fence Device", "ZVMPOWER (IBM z/VM – SNA over TCP/IP)").click("Continue").
			fill("Target Virtual Machine to Fence", n).click("Submit")
	}
	b.click("Review and Apply").sees("--addfencedev ZVMPOWER agent=fence_zvmip ipaddr=vm login=CMANAGER passwd='***'")
	n1.has(t, "!ZVMPOWER")
	b.sees("CNODE1 cannot be fenced").force() // There is no z/VM.
	n1.uses(t, 3)
	n2.uses(t, 3)

	// The real agents would mount and start things on this machine. tools/browser lets them.
	b.click("Nodes").fill("Select CNODE1", "on", "Select CNODE2", "on").click("Stop", "Stop").
		awaits("!stopping")
	c.settle("c", func(s *status.Status) bool { return !s.Member })
	for _, r := range [][]string{
		{"Apache", "Name", "ZHA-WEB"},
		{"GFS/GFS2", "Name", "ZHA-GFS", "Mount Point", "/var/www/html", "Device, FS Label, or UUID", "/dev/ha"},
		{"IP Address", "IP Address", "172.17.16.3", "Netmask Bits (optional)", "24"},
	} {
		b.click("Resources", "Add").fill("Resource", r[0]).click("Continue").fill(r[1:]...).click("Submit")
	}
	b.click("Failover Domains", "Add").fill("Name", "ZHA_FAILOVER", "No Failback", "on", "CNODE1 > Member", "on",
		"CNODE2 > Member", "on").click("Create")
	b.click("Service Groups", "Add Step by Step").
		fill("Service Name", "WEB", "Failover Domain", "ZHA_FAILOVER", "Recovery Policy", "Relocate").click("Submit")
	for _, r := range []string{"ZHA-WEB (Apache)", "ZHA-GFS (GFS/GFS2)", "172.17.16.3/24 (IP Address)"} {
		b.click("Add Resource").fill("Resource", r).click("Continue", "Submit")
	}
	b.sees("3 ZHA-WEB", "1 ZHA-GFS", "2 172.17.16.3/24", "Not applied yet")
	b.click("Configure", "QDisk").fill("Use a Quorum Disk", "on", "By Device Label", "QDISK", "Path to Program",
		"ping -c1 gw").click("Review and Apply")
	b.sees("--addheuristic program='ping -c1 gw'", `+ <quorumd label="QDISK">`)
	n1.has(t, "!WEB")
	b.apply()

	const want = `<cluster name="c" config_version="4">
<quorumd label="QDISK"><heuristic program="ping -c1 gw"/></quorumd>
<cman expected_votes="3"/>
<totem knet_ping_interval="200"/>
<clusternodes>
<clusternode name="CNODE1" nodeid="1">
<fence><method name="ZVMFENCE"><device name="ZVMPOWER" port="CNODE1"/></method></fence></clusternode>
<clusternode name="CNODE2" nodeid="2">
<fence><method name="ZVMFENCE"><device name="ZVMPOWER" port="CNODE2"/></method></fence></clusternode>
</clusternodes>
<fencedevices>
<fencedevice name="ZVMPOWER" agent="fence_zvmip" ipaddr="vm" login="CMANAGER" passwd="vm-hush"/></fencedevices>
<rm><resources><apache name="ZHA-WEB"/>
<clusterfs name="ZHA-GFS" mountpoint="/var/www/html" device="/dev/ha" fstype="gfs2" fsid="37908"/>
<ip address="172.17.16.3/24"/></resources>
<failoverdomains><failoverdomain name="ZHA_FAILOVER" restricted="0" ordered="0" nofailback="1">
<failoverdomainnode name="CNODE1"/><failoverdomainnode name="CNODE2"/></failoverdomain></failoverdomains>
<service name="WEB" domain="ZHA_FAILOVER" recovery="relocate">
<apache ref="ZHA-WEB"/><clusterfs ref="ZHA-GFS"/><ip ref="172.17.16.3/24"/></service>
</rm></cluster>`
	dump := func(text string) string { return string(config.Dump(must(config.Parse("", []byte(text))))) }
	for _, n := range nodes {
		if diff := cmp.Diff(dump(want), dump(n.file())); diff != "" {
			t.Errorf("%s (-want +got):\n%s", n.Name, diff)
		}
	}
	b.click("Admin", "Audit Log").sees("Create New Cluster", "Apply version 4", "--addservice WEB")
}

// TestForms edits what exists. The steps build on each other.
func TestForms(t *testing.T) {
	c := newConsole(t)
	conf := strings.Replace(sample("c", "n1", "n2"), `<script name="web" file="/etc/init.d/web"/>`,
		`<ip ref="10.0.0.1/24"/>`, 1)
	n := c.manageStopped(conf, "n1", "n2")[1]
	b := c.as("ann", access.Configure).click("c")
	gives := func(texts ...string) { t.Helper(); b.apply(); n.has(t, texts...) }

	b.click("Fence Devices", "Edit").fill("SNA Authorized User Name", "you").click("Submit")
	gives(`login="you" passwd="fence-hush" odd="odd-hush"`, "<!-- the password")
	b.click("Fence Devices", "Edit").fill("SNA Authorized User Password", "new-hush", "odd", "even-hush").
		click("Submit")
	gives(`passwd="new-hush" odd="even-hush"`)
	b.click("Fence Devices", "Edit").fill("Remove it", "on").click("Submit")
	gives("!odd=")

	b.click("Resources", "Remove: 10.0.0.1/24").sees("it is used by web").click("Failover Domains", "Remove").
		sees("it is used by web")
	b.click("Resources", "Edit: share").fill("Mount Options", "rw,password=***").click("Submit").
		sees("Type the password again")
	b.fill("Mount Options", "rw,password=next-hush").click("Submit")
	b.click("Edit: 10.0.0.1/24").fill("Netmask Bits (optional)", "16", "Monitor Link", "").click("Submit")
	gives(`address="10.0.0.1/16" monitor_link="0"`, `ref="10.0.0.1/16"`, "next-hush")

	b.click("Failover Domains", "Edit").fill("Prioritized", "on", "n2 > Member", "on", "n2 > Priority", "500").
		click("Submit").sees("100")
	b.fill("n2 > Priority", "5").click("Submit")
	for _, name := range []string{"a", "b"} {
		b.click("Service Groups", "web", "Add Child Resource: 10.0.0.1/16").fill("Resource", "Script").
			click("Continue")
		b.fill("Name", name, "Full Path to Script File", "/"+name).click("Submit")
	}
	b.click("Up: b").sees("2 b", "3 a").click("Remove: a", "Edit: b").
		fill("If This Resource Fails", "Non-Critical: continue without this part").click("Submit")
	gives(`name="n2" priority="5"`, `file="/b" __independent_subtree="2"`, `!file="/a"`)

	b.click("Configure", "Redundant Ring").fill("n1 > Alternate Name", "n1b").click("Review and Apply").
		sees("to all nodes, or to none")
	b.fill("n2 > Alternate Name", "n2b").click("Review and Apply")
	b.click("Configure", "Network").fill("Token Timeout (milliseconds)", "20000").click("Review and Apply").
		sees("token=20000")
	b.click("Configure", "Fence Daemon").fill("Post Join Delay (seconds)", "30").click("Review and Apply")
	b.click("Configure", "Logging", "fenced").fill("Log Debugging Messages", "on").click("Review and Apply")
	b.click("Configure").fill("Configuration Version", "40").click("Review and Apply")
	b.click("Configure", "QDisk").fill("Use a Quorum Disk", "on", "By Device Label", "Q", "Path to Program", "/one").
		click("Add Another Heuristic")
	b.fill("Heuristic 2 > Path to Program", "/two").click("Review and Apply")
	gives(`<altname name="n2b"/>`, `token="20000"`, `post_join_delay="30"`, `name="fenced" debug="on"`,
		`config_version="40"`, "/one", "/two")
	b.click("Configure", "QDisk").fill("Heuristic 1 > Path to Program", "", "Heuristic 2 > Score", "2")
	b.fill("Watchdog Device", "/dev/watchdog", "Watchdog Timeout (seconds)", "40").click("Review and Apply")
	gives("!/one", `program="/two" score="2"`, `watchdog="/dev/watchdog" watchdog_timeout="40"`)
	b.click("Configure", "QDisk").fill("Do Not Use a Quorum Disk", "on").click("Review and Apply")
	gives("!quorumd", `two_node="1"`)

	b.click("Fence Devices", "Remove", "Service Groups", "Remove", "Configure", "History", "Version 1",
		"Restore This Version").sees("apply or discard them first")
	gives("!zvm", "!<method", "!<service")
	b.click("Configure", "History", "Version 1", "Restore This Version")
	gives("fence-hush", `config_version="44"`)
}

func TestForms_HealthCheck(t *testing.T) {
	const field = "Health Check"
	c := newConsole(t)
	conf := strings.Replace(sample("c", "n1"), "</rm>",
		`<service name="shop"><healthcheck command="/bin/true" grace="9"/></service></rm>`, 1)
	n := c.manageStopped(conf, "n1")[0]
	b := c.as(root).open("/cluster/c/services/shop").sees("has no resources yet")
	b.click("Service Groups", "Edit: shop").fill(field, "http://:81/").click("Submit")
	b.editWeb(field, "tcp://:82").click("Submit").editWeb(field, "").click("Submit")
	b.click("Service Groups", "Add Step by Step").fill("Service Name",
		"new", field, "tcp://:83").click("Submit").apply()
	n.has(t, `<healthcheck grace="9" url="http://:81/"/>`, `<healthcheck url="tcp://:83"/>`, "!:82", "!<healthcheck/>")
}
