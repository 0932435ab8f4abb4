//go:build linux && (integration || system)

package haoboxcrm

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/cmdtest"
)

const twoNodes = `<cluster name="a-name-of-more-than-15" config_version="1"><cman two_node="1" expected_votes="1"/>
<fence_daemon clean_start="1"/><clusternodes>
<clusternode name="n1" nodeid="1"><attribute name="site" value="east"/></clusternode>
<clusternode name="n2" nodeid="2"><fence><method name="1"><device name="power"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="power" agent="AGENT"/></fencedevices>
<rm><service name="s" autostart="0"><ocf name="r" agent="x:y" SID="H01" param_name="z"/></service></rm></cluster>`

// TestCommands runs the commands against real daemons. Each step has an exit status, and a pattern for the output.
func TestCommands(t *testing.T) {
	nodes := cmdtest.Nodes(t, twoNodes, "n1", "n2")
	n := nodes[0]
	n.Write("fence_power", "#!/bin/sh\ncat >\"$0.asked\"\n[ ! -e \"$0.broken\" ]\n")
	for _, x := range nodes {
		x.Write("etc/cluster/cluster.conf", strings.Replace(twoNodes, "AGENT", n.Root+"/fence_power", 1))
		x.Start("fenced", "-D")
		x.Must("fence_tool", "join")
		x.Start("rgmanager", "-f")
	}
	n.Await("n2 2 Online, rgmanager", "clustat")
	step := func(status int, want, line string) {
		t.Helper()
		cmd := n.Command(strings.Fields(line)...)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != status || !regexp.MustCompile("(?s)"+want).Match(out) {
			t.Errorf("%s: want %d and %s, got %v:\n%s", line, status, want, cmd.ProcessState, out)
		}
	}

	step(0, "^$", "attrd_updater -n pingd -B 1 -d 1h")
	step(0, "^$", "attrd_updater -n pingd -U 2 -d 0 -N n2")
	step(0, `host="n1" value="1".*host="n2" value="2"`, "attrd_updater -n pingd -Q -A")
	step(105, "not set", "crm_attribute -n pingd -l reboot")
	step(0, `pingd of n2 becomes "2" in 3\d\d\d s`, "haobox node attribute list")
	step(0, "^$", "attrd_updater -R")
	step(0, "^1\n$", "crm_attribute -n pingd -l reboot -q")
	step(0, "^$", "attrd_updater -n pingd -Y -d 1")
	step(0, "^$", "crm_attribute -n pingd -l reboot -v 3")
	n.Await("value=3", "crm_attribute", "-n", "pingd", "-l", "reboot")
	step(64, "not a time", "attrd_updater -n pingd -B 1 -d soon")

	step(0, `^<pacemaker-result[^>]*>\s*<node_attributes>.*"pingd" value="3".*"site" value="east".*"n2"`,
		"crm_mon -1 --output-as=xml --exclude=all --include=attributes")
	step(0, `<current_dc [^>]*name="n1".*<nodes>.*<resource id="r"`, "crm_mon -1 --output-as=xml --include=all")
	step(0, "\n  +<nvpair [^\n]*\"SID\" value=\"H01\"/>\n", "cibadmin -Q -o resources")
	c, err := cib.Parse("cibadmin", []byte(n.Must("cibadmin", "-Ql")))
	if err != nil || c.Node("n2").Transient["pingd"] != "2" || !c.Node("n2").Online ||
		c.Node("n1").Attributes["site"] != "east" || c.Resource("r").Params.Get("name") != "z" {
		t.Errorf("cibadmin: %v\n%s", err, n.Must("cibadmin", "-Q"))
	}

	step(64, "an instruction to Pacemaker", "crm_attribute -N n2 -n standby -v on")
	step(64, "an instruction to Pacemaker", "crm_attribute -n maintenance-mode -v true")
	step(64, "cannot add", "attrd_updater -n count -U value++")
	step(0, "^$", "crm_attribute -N n2 -t status -n terminate -v false")
	step(0, "^$", "crm_attribute -N n2 -t status -n terminate -v true")
	if asked, err := os.ReadFile(n.Root + "/fence_power.asked"); !strings.Contains(string(asked), "nodename=n2") {
		t.Errorf("the fence agent has got %q: %v", asked, err)
	}
	n.Write("fence_power.broken", "")
	step(1, "fence n2 failed", "attrd_updater -N n2 -n terminate -U true")
	n.Must("haobox", "cluster", "maintenance", "on", "--for", "1h")
	step(1, "maintenance mode", "attrd_updater -N n2 -n terminate -U true")
	step(0, "^true\n$", "crm_attribute -n maintenance-mode -q")
}
