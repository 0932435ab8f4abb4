//go:build linux && (integration || system)

package luci

import (
	"os"
	"strings"
	"testing"
)

// unscored is an OCF agent that never gives a promotion score.
const unscored = `#!/bin/sh
run=${0%/usr/lib/*}/run
case $1 in
meta-data) echo '<resource-agent name="box"><actions><action name="promote"/></actions></resource-agent>' ;;
start) : >"$run/box.on" ;;
stop) rm -f "$run/box.on" "$run/promoted.on" ;;
promote) : >"$run/promoted.on" ;;
demote) rm -f "$run/promoted.on" ;;
monitor) [ -e "$run/box.on" ] || exit 7; [ ! -e "$run/promoted.on" ] || exit 8 ;;
esac
`

func TestRoles_Promote(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, strings.Replace(sample("c", "n1", "n2"), "</rm>",
		`<service name="data" copies="all"><ocf name="box" agent="ocf:site:box"/></service>
<service name="db"><promote service="data"/></service></rm>`, 1), "n1", "n2")
	for _, n := range nodes {
		const agent = "/usr/lib/ocf/resource.d/site/box"
		n.Write(agent, unscored)
		check(t, os.Chmod(n.Root+agent, 0o755))
	}
	c.add(run(nodes))
	b := c.as(root).open("/cluster/c/services/data").awaits("n1 Unpromoted", "n2 Unpromoted")
	b.open("/cluster/c/services/db").awaits("Promote n2").click("Promote n2").
		sees("Eligible now: no node").click("Promote").sees("may lack commits", "Eligible now: no node")
	if b.click("Promote"); nodes[1].Runs("promoted") {
		t.Fatal("n2 was promoted although the user has not typed its name")
	}
	b.fill("Type n2 to confirm", "n2").click("Promote").awaits("Running on n2", "n2 Primary", "!Promote n1")
	if nodes[0].Runs("promoted") || !nodes[1].Runs("promoted") {
		t.Error("n2 is not the one promoted node")
	}

	// A switchover is one click, once the agent allows it. That may lose data, which is not green.
	b.sees("!Move Primary")
	for _, n := range nodes {
		n.Run("haobox", "node", "attribute", "set", "--until-reboot", "master-box", "5")
	}
	b.awaits("may lose data", "Move Primary to n1")
	for _, n := range withClass(b.doc, "good") {
		if strings.Contains(textOf(n), "may lose data") {
			t.Errorf("this is green: %s", textOf(n))
		}
	}
	b.click("Move Primary to n1")
	c.finished()
	b.open("/cluster/c/services/data").awaits("n1 Primary", "Move Primary to n2").click("Move Primary to n2")
	c.finished()
	b.awaits("n2 Primary", "!n1 Primary")
	if len(withClass(b.doc, "promoted")) != 1 || !nodes[1].Runs("promoted") {
		t.Error("n2 is not the one primary after two switchovers")
	}

	b.open("/cluster/c/services/data").sees("!ask for one").click("Why: data@n2").
		sees("data@n2 is running on n2").click("Stop: data@n1", "Stop")
	c.finished()
	if nodes[0].Runs("box") || !nodes[1].Runs("promoted") {
		t.Error("the button of one instance has not stopped just that instance")
	}
}

func TestRoles_Forms(t *testing.T) {
	c := newConsole(t)
	c.manageStopped(sample("c", "n1", "n2"), "n1", "n2")
	b := c.as(root).open("/cluster/c/nodes/n1").click("Add Attribute").
		fill("Name", "a b", "Value", "east").click("Submit").sees("Use only letters")
	b.fill("Name", "site").click("Submit").sees("site east")
	b.editWeb("Run Only Where", "site=east").click("Submit")
	b.click("Review and Apply").sees(`<attribute name="site" value="east"/>`, `require="site=east"`)
}
