package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestZVMLoss(t *testing.T) {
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
		// want is the end of the sentence on the first system.
		want    string
		systems int
	}{
		{"one system", twoNode, []string{"a scsi", "A scsi"}, "system a: all nodes run on it", 1},
		{"IUCV", twoNode, []string{"iucv", "iucv"}, "system VSMREQIU: all nodes run on it", 1},
		{"IUCV beside TCP", twoNode, []string{"iucv a", "iucv b"}, "prove that n1 is off", 2},
		{"two systems", twoNode, []string{"a", "b"}, "a: only that system can prove that n1 is off", 2},
		{"a dump needs the system", twoNode, []string{"kdump a", "kdump b"}, "prove that n1 is off", 2},
		{"one method with both", twoNode, []string{"a+scsi", "b+scsi"}, "prove that n1 is off", 2},
		{"reservations", twoNode, []string{"a scsi", "b"}, "survives the loss of the z/VM system a", 2},
		{"the HMC", twoNode, []string{"a hmc", "b hmc"}, "system a, if " + ifDeactivated, 2},
		{"the best proof counts", twoNode, []string{"a hmc scsi", "b"}, "survives the loss of the z/VM system a", 2},
		{"two of three", "", []string{"a scsi", "a scsi", "b scsi"}, "only 1 of the 2 votes for quorum", 2},
		{"two of three, and a disk", disk, []string{"a scsi", "a scsi", "b"}, "loss of the z/VM system a", 2},
		{"SSI", twoNode, []string{"ssi", "ssi"}, "x,y, if its nodes run on different members and " + ifSeenDown, 1},
		{"SSI without trust", twoNode, []string{"strict", "strict"}, "prove that n1 or n2 is off", 1},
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
		c := Decode(doc)
		systems := c.ZVMSystems()
		if got := c.ZVMLossText(systems[0]); !strings.HasSuffix(got, tc.want) || len(systems) != tc.systems {
			t.Errorf("%s: got %q and %d systems, want %q and %d", tc.name, got, len(systems), tc.want, tc.systems)
		}
	}
}
