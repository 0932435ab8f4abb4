//go:build browser && mainframe

package browser

import (
	"flag"
	"testing"
)

var target = flag.String("target", "", "the node that the web service is to move to")

// TestMainframe is step 5 of "make mainframe". It runs in the network of the guests.
func TestMainframe(t *testing.T) {
	u := newUser(t, demo{luci: "https://172.17.16.10:8084"})
	u.open(u.luci)
	u.logIn("root", "ROOTPW")
	u.click("Admin", "Add a User")
	u.fill("User to Add", "clusteradm")
	u.click("Submit")
	u.tick("Luci Administrator")
	u.click("Submit") // This ends root's login.

	u.logIn("clusteradm", "ADMINPW")
	u.click("All Clusters", "Add an Existing Cluster")
	u.fill("Node 1 > Node Name", "CNODE1", "Node 1 > Password", "RICCIPW")
	u.click("Connect", "Trust and Continue")
	u.see("Connect Nodes")
	u.fill("Node 1 > Password", "RICCIPW")
	u.click("Connect", "Trust and Continue", "Nodes")
	u.see(bothMembers)
	u.click("Logs")
	u.see("CNODE. was fenced")
	u.click("Services", "ZHA_WEBSERVICE", "Move to "+*target)
	u.see("Running on " + *target)
	u.click("Status")
	u.see("Healthy")
	u.do("idle")
	u.screenshot("overview")
}
