package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/whatif"
)

func TestDisasters_OfZVM(t *testing.T) {
	t.Parallel()
	const (
		twoNode = `<cman two_node="1" expected_votes="1"/>`
		disk    = `<cman expected_votes="5"/><quorumd label="q"/>`
		all     = `<fencedevice name="a" agent="fence_zvmip" ipaddr="A"/>
			<fencedevice name="A" agent="/usr/sbin/fence_zvmip" ip="a" ipport="44444"/>
			<fencedevice name="b" agent="fence_zvmip" ipaddr="a" ipport="1"/>
			<fencedevice name="iucv" agent="fence_zvm"/>
			<fencedevice name="ssi" agent="fence_zvmip" ipaddr="y, x"/>
			<fencedevice name="strict" agent="fence_zvmip" ipaddr="x,y" ssi_unreachable="fail"/>
			<fencedevice name="hmc" agent="fence_ibmz_host"/><fencedevice name="scsi" agent="fence_scsi"/>
			<fencedevice name="kdump" agent="fence_kdump"/>`
	)
	for _, tc := range []struct {
		name, head string
		// nodes have their methods, separated by blanks. A plus joins the devices of one method.
		nodes []string
		// want is a part of the sentence on the first system.
		want    string
		systems int
	}{
		{"one system", twoNode, []string{"a scsi", "A scsi"}, "z/VM a: all nodes run on it", 1},
		{"IUCV", twoNode, []string{"iucv", "iucv"}, "z/VM VSMREQIU: all nodes run on it", 1},
		{"IUCV beside TCP", twoNode, []string{"iucv a", "iucv b"}, "prove that its nodes are off", 2},
		{"two systems", twoNode, []string{"a", "b"}, "a: only that system can prove that its nodes are off", 2},
		{"a dump needs the system", twoNode, []string{"kdump a", "kdump b"}, "prove that its nodes are off", 2},
		{"one method with both", twoNode, []string{"a+scsi", "b+scsi"}, "prove that its nodes are off", 2},
		{"reservations", twoNode, []string{"a scsi", "b"}, "survives the loss of z/VM a", 2},
		{"the HMC", twoNode, []string{"a hmc", "b hmc"}, "z/VM a, if the HMC shows", 2},
		{"the best proof counts", twoNode, []string{"a hmc scsi", "b"}, "survives the loss of z/VM a", 2},
		{"two of three", "", []string{"a scsi", "a scsi", "b scsi"}, "only 1 of the 2 votes for quorum", 2},
		{"two of three, and a disk", disk, []string{"a scsi", "a scsi", "b"}, "survives the loss of z/VM a", 2},
		{"SSI", twoNode, []string{"ssi", "ssi"}, "x,y, if its nodes run on different members and the other", 1},
		{"SSI without trust", twoNode, []string{"strict", "strict"}, "prove that its nodes are off", 1},
	} {
		nodes := ""
		for i, methods := range tc.nodes {
			nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence>`, i+1)
			for m := range strings.FieldsSeq(methods) {
				nodes += fmt.Sprintf(`<method name=%q><device name="%s"/></method>`,
					m, strings.ReplaceAll(m, "+", `"/><device name="`))
			}
			nodes += `</fence></clusternode>`
		}
		doc, err := Parse("c", []byte(`<cluster name="c" config_version="1">`+tc.head+
			`<clusternodes>`+nodes+`</clusternodes><fencedevices>`+all+`</fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		systems := slices.DeleteFunc(Decode(doc).Disasters(), func(a whatif.Answer) bool {
			return a.Event.Kind != whatif.HostLoss
		})
		if got := systems[0].Clause(); !strings.Contains(got, tc.want) || len(systems) != tc.systems {
			t.Errorf("%s: got %q and %d systems, want %q and %d", tc.name, got, len(systems), tc.want, tc.systems)
		}
	}
}

func TestLayoutWarnings(t *testing.T) {
	t.Parallel()
	const (
		disk  = `<quorumd label="q" site="C"/>`
		power = `<method name="1"><device name="z" port="G"/></method>`
		both  = power + `<method name="2"><device name="q"/></method>`
	)
	for name, tc := range map[string]struct{ head, sites, methods, service, want string }{
		"complete":      {disk, "AABB", both, "", ""},
		"one site":      {"", "AAAA", power, "", ""},
		"no third vote": {"", "AABB", both, "", "site A or site B: the others have only 2 of the 3 votes"},
		"disk in A":     {`<quorumd label="q" site="A"/>`, "AABB", both, "", "disk, which is in site A"},
		"no method":     {disk, "AABB", power, "", "link between the sites: no fence method works"},
		"by a domain":   {disk, "AABB", both, `domain="d"`, "site A: s may run only on n1, n2"},
		"by a rule":     {disk, "AABB", both, `require="site=B"`, "site B: s may run only on n3, n4"},
		"transient":     {disk, "AABB", both, `require="any(site=B,ping)"`, ""},
	} {
		nodes := ""
		for i, site := range tc.sites {
			nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"><fence>%s</fence>`+
				`<attribute name="site" value="%c"/></clusternode>`, i+1, tc.methods, site)
		}
		doc, err := Parse("c", []byte(`<cluster name="c" config_version="1">`+tc.head+`<clusternodes>`+nodes+
			`</clusternodes><fencedevices><fencedevice name="z" agent="fence_apc"/>
			<fencedevice name="q" agent="fence_qdisk"/></fencedevices><rm><failoverdomains>
			<failoverdomain name="d" restricted="1"><failoverdomainnode name="n1"/><failoverdomainnode name="n2"/>
			</failoverdomain></failoverdomains><service name="s" `+tc.service+`/></rm></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		got := strings.Join(Decode(doc).LayoutWarnings(), "\n")
		if !strings.Contains(got, tc.want) || tc.want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}
