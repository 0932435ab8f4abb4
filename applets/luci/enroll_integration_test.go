//go:build linux && (integration || system)

package luci

import (
	"net/url"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/access"
)

// TestImport_TrustAndOwner: no password goes out until the user has seen the certificate of each node at its address.
// Whoever brings a cluster owns it, and no other one.
func TestImport_TrustAndOwner(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1"/><clusternode name="n2" nodeid="2"/></clusternodes></cluster>`, "n1", "n2")
	n1, n2 := nodes[0], nodes[1]
	at1 := n1.contact().address() + " "
	at2 := n2.contact().address() + " "
	print1 := n1.reinstall(t)
	print2 := n2.reinstall(t)
	check(t,
		c.updateUser("ann", true, func(u *user) error {
			u.Global = []access.Permission{access.ImportCluster}
			return nil
		}))
	b := c.as("ann")
	form := url.Values{"hostname0": {"n1"}, "riccihost0": {n1.Host}, "password0": {ricciPassword},
		"hostname1": {"n2"}, "riccihost1": {n2.Host}, "password1": {ricciPassword}}
	for _, form["trusted"] = range [][]string{nil, {at1 + print1}, {at2 + print2}, {at1 + print2, at2 + print1}} {
		b.post("/import", form).sees("Are These Your Nodes?", print1, print2)
		if asked := n1.Asked() + n2.Asked(); asked != "" {
			t.Fatalf("with trust in %q, the nodes got: %s", form["trusted"], asked)
		}
	}
	form["trusted"] = []string{at1 + print1, at2 + print2}
	b.post("/import", form)
	if diff := cmp.Diff(map[string][]access.Permission{"c": access.OfRole("owner")},
		must(c.user("ann")).Clusters); diff != "" {
		t.Errorf("permissions (-want +got):\n%s", diff)
	}
}

// TestDeleteCluster: to delete all nodes takes the permission to remove the cluster, and its name.
// Nobody keeps a permission for the next cluster of that name.
func TestDeleteCluster(t *testing.T) {
	c := newConsole(t)
	n := c.manageStopped(sample("c", "n1"), "n1")[0]
	ann, bob := c.as("ann", access.ChangeNodes), c.as("bob", access.ChangeNodes, access.RemoveCluster)
	send := func(b *browser, word string) *browser {
		return b.post("/cluster/c/delete-nodes", url.Values{"name": {"n1"}, "confirmed": {"1"}, "word": {word}})
	}
	send(ann, "c").sees("Not Allowed")
	send(bob, "").sees("Destroy the whole cluster?")
	send(bob, "n1").sees("The name does not match.")
	if n.file() == "" || c.cluster("c") == nil {
		t.Fatal("a refused request has deleted the cluster")
	}
	send(bob, "c").sees("no longer manages c")
	if left := must(c.user("ann")).Clusters; n.file() != "" || len(left) > 0 || len(c.stored("clusters")) > 0 {
		t.Errorf("left: %q, permissions %v, clusters %q", n.file(), left, c.stored("clusters"))
	}
}
