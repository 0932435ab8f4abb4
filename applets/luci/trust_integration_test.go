//go:build linux && (integration || system)

package luci

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/applets/haobox/security/clustertrust"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/internal/cluster/trust"
	"github.com/haobox/haobox/internal/cluster/trust/truststore"
)

// visitor returns a client with a certificate of its own that has given the password to nodes.
func (c *console) visitor(nodes ...machine) (id string) {
	cert := &newTLS().Certificates[0]
	for _, m := range nodes {
		client := c.client(m.contact(), "")
		client.Certificate = cert
		_, pin, err := client.Greet(c.t.Context())
		check(c.t, err)
		client.Fingerprint = pin
		must(client.Authenticate(c.t.Context(), ricciPassword))
	}
	return trust.ID(cert.Certificate[0])
}

func (m machine) trusts(id string) bool {
	return strings.Contains(m.Run("ricci", "--list-clients"), id)
}

// TestTrust_Everywhere revokes on the command line and in luci while n2 is down, and then removes the cluster from
// luci.
func TestTrust_Everywhere(t *testing.T) {
	c := newConsole(t)
	nodes := install(t, sample("c", "n1", "n2"), "n1", "n2")
	n1, n2 := run(nodes[:1])[0], nodes[1]
	c.add(nodes)
	ann, bob, cem := c.visitor(n1, n2), c.visitor(n1, n2), c.visitor(n1, n2)

	out, err := n1.Command(t.Context(), "haobox", "security", "trust", "revoke", ann[:8]).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "n2 could not be reached") || n1.trusts(ann) || !n2.trusts(ann) {
		t.Fatalf("with a node that is down: %v\n%s", err, out)
	}
	b := c.as(root).click("c", "Config", "Trust").
		sees("this console", trust.Short(ann), "127.0.0.1", "ricci's password", "if unused")
	b.post("/cluster/c/revoke?id="+c.client(Node{}, "").ID(), nil).sees("luci's own certificate")
	b.post("/cluster/c/revoke?id="+bob, nil).click("Revoke").sees("revoked on all nodes", "!"+trust.Short(bob))

	wipe := func(node string) error {
		_, err := clustertrust.Wipe.Call(t.Context(), c.cluster("c").snapshot().peer("n2").client,
			clustertrust.WipeRequest{Cluster: "c", Node: node})
		return err
	}
	if wipe("n1") == nil || wipe("") == nil || n2.file() == "" {
		t.Fatal("n2 was wiped although it was not named")
	}

	n2.zvm.Logon("G2")
	n2.Join()
	nodetest.Eventually(t, func() string { return "the revocation on n2" }, func() bool {
		return n2.Read(truststore.CertDir+"/end_"+ann) != ""
	})
	var r trust.Report
	check(t, json.Unmarshal([]byte(n1.Run("haobox", "security", "trust", "list", "--json")), &r))
	i := slices.IndexFunc(r.Trusts, func(x trust.Trust) bool { return x.ID == cem })
	if len(r.Trusts) != 3 || i < 0 || !slices.Equal(r.Trusts[i].Nodes, []string{"n1", "n2"}) {
		t.Errorf("want luci, a visitor on both nodes and the key, got %+v", r)
	}
	n1.Run("haobox", "security", "trust", "revoke", cem)
	if n2.trusts(cem) {
		t.Error("n2 has not taken a revocation")
	}
	out, err = n1.Command(t.Context(), "haobox", "security", "trust", "revoke", "--node",
		"n2.example").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "is still a node") {
		t.Errorf("a member was dismissed: %v\n%s", err, out)
	}
	if err := wipe("n2"); err == nil || n2.file() == "" {
		t.Errorf("a member was wiped: %v", err)
	}

	n2.StopListener()
	nodetest.Eventually(t, func() string { return "the silence of n2" },
		func() bool { return c.cluster("c").snapshot().peer("n2").err != nil })
	b.post("/cluster/c/remove", nil).click("Remove").sees("no longer manages c", "Node n2 may still trust", "!Node n1")
	own := (&client.Client{Certificate: c.Certificate}).ID()
	n1.Run("haobox", "security", "trust", "sync")
	if n1.trusts(own) || n2.trusts(own) {
		t.Error("a node still trusts luci")
	}
}
