//go:build linux && (integration || system)

package luci

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/access"
)

// TestManual builds the cluster of the manual's chapters 5 to 7, without scripts and without its service.
func TestManual(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, "", "CNODE1", "CNODE2")
	n1, n2 := nodes[0], nodes[1]
	b := c.as(root).click("All Clusters", "Create a Cluster").
		fill("Cluster Name", "c", "Use the Same Password for All Nodes", "on")
	b.enter(1, n1, ricciPassword).enter(2, n2, "").click("Add Another Node", "Create Cluster").
		sees("Are These Your Nodes?")
	if ran := n1.Asked(); ran != "" {
		t.Fatalf("before the user trusted it, the node got: %s", ran)
	}
	b.click("Trust and Continue").awaits("Online", "!Creating node")
	c.settle("c", func(s *status.Status) bool { return s.Member })

	b.click("Fencing", "Add a Device").fill("Fence Type", "IBM z/VM over TCP/IP").click("Continue")
	b.fill("Name", "ZVMPOWER", "SMAPI User", "CMANAGER", "SMAPI Password", "vm-hush").
		click("Submit").sees("This field is required")
	b.fill("SMAPI Host", "vm").click("Submit")
	for _, n := range []string{"CNODE1", "CNODE2"} {
		b.click("Nodes", n, "Add Fence Method").fill("Method Name", "ZVMFENCE").click("Submit", "Add Device")
		b.fill("Fence Device", "ZVMPOWER (IBM z/VM over TCP/IP)").click("Continue").
			fill("Guest Name", n).click("Submit")
	}
	b.click("Review and Apply").sees("--addfencedev ZVMPOWER agent=fence_zvmip ipaddr=vm login=CMANAGER passwd='***'")
	n1.has(t, "!ZVMPOWER")
	b.sees("CNODE1 cannot be fenced").force() // There is no z/VM.
	n1.uses(t, 3)
	n2.uses(t, 3)

	// The agents of the service would mount and start things on this machine. tools/browser lets them, and
	// TestNewService_Shared has the same steps with a script.
	b.click("Nodes").fill("Select CNODE1", "on", "Select CNODE2", "on").click("Stop", "Stop").
		awaits("!stopping")
	c.settle("c", func(s *status.Status) bool { return !s.Member })
	for _, r := range [][]string{
		{"Apache", "Name", "ZHA-WEB"},
		{"GFS/GFS2", "Name", "ZHA-GFS", "Mount Point", "/var/www/html", "Device, Label or UUID", "/dev/ha"},
		{"IP Address", "IP Address", "172.17.16.3", "Netmask Bits (optional)", "24"},
	} {
		b.click("Services", "Shared Resources", "Add a Resource").
			fill("Resource", r[0]).click("Continue").fill(r[1:]...).click("Submit")
	}
	b.click("Services", "Failover Domains", "Add a Domain").
		fill("Name", "ZHA_FAILOVER", "No Failback", "on", "CNODE1 > Member", "on",
			"CNODE2 > Member", "on").click("Create")
	b.click("Config", "Quorum Disk").fill("Use a Quorum Disk", "on", "Label", "QDISK", "Path to Program",
		"ping -c1 gw").click("Review and Apply")
	b.sees("--addheuristic program='ping -c1 gw'", `+ <quorumd label="QDISK">`)
	n1.has(t, "!ZHA-WEB")
	b.apply()

	const want = `<cluster name="c" config_version="4">
<quorumd label="QDISK"><heuristic program="ping -c1 gw"/></quorumd>
<cman expected_votes="3"/>
<totem seqno_unchanged_const="10" miss_count_const="3"/>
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
</rm></cluster>`
	dump := func(text string) string { return string(config.Dump(must(config.Parse("", []byte(text))))) }
	for _, n := range nodes {
		if diff := cmp.Diff(dump(want), dump(n.file())); diff != "" {
			t.Errorf("%s (-want +got):\n%s", n.Name, diff)
		}
	}
	b.click("Admin", "Audit Log").sees("Create New Cluster", "Apply version 4", "--addfailoverdomain ZHA_FAILOVER")
}

// TestForms edits what exists. The steps build on each other.
func TestForms(t *testing.T) {
	c := newConsole(t)
	conf := strings.Replace(sample("c", "n1", "n2"), `<script name="web" file="/etc/init.d/web"/>`,
		`<ip ref="10.0.0.1/24"/>`, 1)
	n := c.manageStopped(conf, "n1", "n2")[1]
	b := c.as("ann", access.Configure).click("c")
	gives := func(texts ...string) { t.Helper(); b.apply(); n.has(t, texts...) }

	b.click("Fencing", "Edit").fill("SMAPI User", "you").click("Submit")
	gives(`login="you" passwd="fence-hush" odd="odd-hush"`, "<!-- the password")
	b.click("Fencing", "Edit").fill("SMAPI Password", "new-hush", "odd", "even-hush").
		click("Submit")
	gives(`passwd="new-hush" odd="even-hush"`)
	b.click("Fencing", "Edit").fill("Remove it", "on").click("Submit")
	gives("!odd=")

	b.click("Services", "Shared Resources", "Remove: 10.0.0.1/24").sees("it is used by web").
		click("Failover Domains", "Remove").sees("it is used by web")
	b.click("Services", "Shared Resources", "Edit: share").fill("Mount Options", "rw,password=***").click("Submit").
		sees("Type the password again")
	b.fill("Mount Options", "rw,password=next-hush").click("Submit")
	b.click("Edit: 10.0.0.1/24").fill("Netmask Bits (optional)", "16", "Monitor Link", "").click("Submit")
	gives(`address="10.0.0.1/16" monitor_link="0"`, `ref="10.0.0.1/16"`, "next-hush")

	b.click("Services", "Failover Domains", "Edit").
		fill("Prioritized", "on", "n2 > Member", "on", "n2 > Priority", "500").
		click("Submit").sees("100")
	b.fill("n2 > Priority", "5").click("Submit")
	for _, name := range []string{"a", "b"} {
		b.click("Services", "web", "Add Child: 10.0.0.1/16").fill("Resource", "Script").
			click("Continue")
		b.fill("Name", name, "Full Path to Script File", "/"+name).click("Submit")
	}
	b.click("Up: b").sees("2 b", "3 a").click("Remove: a", "Edit: b").
		fill("If This Resource Fails", "Non-Critical: continue without this part").click("Submit")
	gives(`name="n2" priority="5"`, `file="/b" __independent_subtree="2"`, `!file="/a"`)

	b.click("Config", "Second Link").fill("n1 > Second Address", "n1b").click("Review and Apply").
		sees("to all nodes, or to none")
	b.fill("n2 > Second Address", "n2b").click("Review and Apply")
	b.click("Config", "Network").fill("Token Timeout (milliseconds)", "20000").click("Review and Apply").
		sees("token=20000")
	b.click("Fencing", "Settings").fill("Post Join Delay (seconds)", "30").click("Review and Apply")
	b.click("Config", "Logging", "fenced").fill("Log Debugging Messages", "on").click("Review and Apply")
	b.click("Config").fill("Configuration Version", "40").click("Review and Apply")
	b.click("Config", "Quorum Disk").fill("Use a Quorum Disk", "on", "Label", "Q", "Path to Program", "/one").
		click("Add Another Heuristic")
	b.fill("Heuristic 2 > Path to Program", "/two").click("Review and Apply")
	gives(`<altname name="n2b"/>`, `token="20000"`, `post_join_delay="30"`, `name="fenced" debug="on"`,
		`config_version="40"`, "/one", "/two")
	b.click("Config", "Quorum Disk").fill("Heuristic 1 > Path to Program", "", "Heuristic 2 > Score", "2")
	b.fill("Watchdog Device", "/dev/watchdog", "Watchdog Timeout (seconds)", "40").click("Review and Apply")
	gives("!/one", `program="/two" score="2"`, `watchdog="/dev/watchdog" watchdog_timeout="40"`)
	b.click("Config", "Quorum Disk").fill("Do Not Use a Quorum Disk", "on").click("Review and Apply")
	gives("!quorumd", `two_node="1"`)

	b.click("Fencing", "Remove", "Services", "Remove", "Config", "History", "Version 1",
		"Restore This Version").sees("apply or discard them first")
	gives("!zvm", "!<method", "!<service")
	b.click("Config", "History", "Version 1", "Restore This Version")
	gives("fence-hush", `config_version="44"`)
}

func TestForms_HealthCheck(t *testing.T) {
	const field = "Health Check"
	c := newConsole(t)
	conf := strings.Replace(sample("c", "n1"), "</rm>",
		`<service name="shop"><healthcheck command="/bin/true" grace="9"/></service></rm>`, 1)
	n := c.manageStopped(conf, "n1")[0]
	b := c.as(root).open("/cluster/c/services/shop").sees("has no resources yet")
	b.click("Services", "Edit: shop").fill(field, "http://:81/").click("Submit")
	b.editWeb(field, "tcp://:82").click("Submit").editWeb(field, "").click("Submit").apply()
	n.has(t, `<healthcheck grace="9" url="http://:81/"/>`, "!:82", "!<healthcheck/>")
}
