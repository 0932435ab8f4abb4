//go:build linux && (integration || system)

package luci

import (
	_ "embed"
	"testing"

	"github.com/haobox/haobox/internal/util/access"
)

func TestNodesOfAnotherCluster(t *testing.T) {
	c := newConsole(t)
	theirs := c.manageStopped(sample("other", "n2"), "n2")[0]
	ours := c.manage(sample("c", "n1", "n2"), "n1")[0]
	before := theirs.file() + theirs.Asked()
	b := c.as("eve", access.OfRole("owner")...).click("c").sees("n2 is not connected")
	b.editWeb(restarts, "3").click("Submit").apply()
	b.click("Nodes", "n2", "Reboot").sees("cannot be reached")
	b.click("Nodes", "n2", "Connect").enter(1, theirs, ricciPassword).click("Connect", "Trust and Continue").
		sees("already knows this machine")
	b.post(address("/cluster/c/delete", "at", `/cluster/clusternodes/clusternode[@name="n2"]`), nil).sees("Not Found")
	b.open(address("/cluster/c/edit/fence", "at", `/cluster/fencedevices/fencedevice[@login="me"]`)).
		sees("no longer in the configuration")
	if after := theirs.file() + theirs.Asked(); after != before {
		t.Errorf("the other cluster's node was reached:\n%s", after)
	}

	// A removed cluster still trusts luci. That is not enough to get it back.
	b.click("All Clusters", "Remove from luci", "Remove")
	admin := c.as(root).click("Add an Existing Cluster").enter(1, ours, "guess").
		click("Connect", "Trust and Continue").
		sees("wrong password")
	admin.enter(1, ours, ricciPassword).click("Connect").sees("Connect Nodes")
	b.open("/cluster/c/").sees("Not Found")
}

func TestChangedCertificate(t *testing.T) {
	c := newConsole(t)
	n := c.manage(sample("c", "n1"), "n1")[0]
	before := n.Asked()
	n.reinstall(t)
	b := c.as(root).awaits("different certificate").click("c", "Nodes", "n1", "Connect").
		fill("Password", ricciPassword).click("Connect")
	third := n.reinstall(t)
	b.click("Trust and Continue").sees(third)
	if n.Asked() != before {
		t.Error("the password went to a certificate that the user has not seen")
	}
	b.click("Trust and Continue").awaits("Healthy")
}
