package config

import (
	"fmt"
	"strings"
	"testing"
)

// TestQdevice_Refusals has the settings that give both sides of a split quorum, or with which nothing votes.
func TestQdevice_Refusals(t *testing.T) {
	t.Parallel()
	const q = `<qdevice host="q"/>`
	for _, tc := range []struct {
		nodes      int
		body, says string
		valid      bool
	}{
		{2, `<qdevice host="q" certificate="qdevice-0a"/>`, "", true},
		{3, q, "tolerates no additional failure", true},
		{1, q, "at least two nodes", false},
		{2, `<cman two_node="1" expected_votes="1"/>` + q, "both nodes have quorum", false},
		{2, `<cman expected_votes="1"/>` + q, "both sides", false},
		{3, `<cman expected_votes="3"/><qdevice host="q" algorithm="lms" votes="1"/>`, "both sides", false},
		{2, `<cman expected_votes="2"/>` + q, "at least 2 expected votes", false},
		{2, `<qdevice host="LocalHost"/>`, "each node would ask itself", false},
		{2, `<qdevice host="127.0.1.1"/>`, "each node would ask itself", false},
		{2, `<qdevice host="::"/>`, "each node would ask itself", false},
		{2, `<qdevice host="n2"/>`, "together with node n2", false},
		{2, `<qdevice host="192.0.2.1"/>`, "together with node n1", false},
		{2, `<qdevice host="192.0.2.9"/><rm><service name="s"><ip address="192.0.2.9/24"/></service></rm>`,
			"address of a service", false},
		{2, `<qdevice host="q" certificate="../key"/>`, "not the name of a certificate", false},
	} {
		text := `<cluster name="c" config_version="1">` + tc.body + "<clusternodes>"
		for id := 1; id <= tc.nodes; id++ {
			text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d" address="192.0.2.%[1]d"/>`, id)
		}
		doc, err := Parse("cluster.conf", []byte(text+"</clusternodes></cluster>"))
		if err != nil {
			t.Fatal(err)
		}
		report := Validate(doc, Options{})
		if said := fmt.Sprint(report.Issues); report.Valid() != tc.valid || !strings.Contains(said, tc.says) {
			t.Errorf("%d nodes with %s: %s; want valid %v and %q", tc.nodes, tc.body, said, tc.valid, tc.says)
		}
	}
}
