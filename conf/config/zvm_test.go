package config

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSplitGuests(t *testing.T) {
	t.Parallel()
	const devices = `<fencedevices>
		<fencedevice name="a" agent="fence_zvmip" ipaddr="10.0.0.1"/>
		<fencedevice name="b" agent="/usr/sbin/fence_zvmip" ip="10.0.0.2"/>
		<fencedevice name="both" agent="fence_zvmip" ipaddr="10.0.0.1,10.0.0.2"/>
		<fencedevice name="pdu" agent="fence_apc" ipaddr="10.0.0.3"/>
	</fencedevices>`
	for _, tc := range []struct {
		name, methods string
		want          []string
	}{
		{"one method for each member", `<method name="1"><device name="a" port="L1"/></method><method name="2">` +
			`<device name="b" port="l1"/></method>`, []string{"a", "b"}},
		{"both in one method", `<method name="1"><device name="a" port="L1"/><device name="b" port="L1"/></method>`,
			[]string{"a", "b"}},
		{"one device with all members", `<method name="1"><device name="both" port="L1"/></method><method name="2">` +
			`<device name="pdu" port="L1"/></method>`, nil},
		{"one device twice", `<method name="1"><device name="a" port="L1"/></method><method name="2">` +
			`<device name="a" port="L1"/></method>`, nil},
		{"two guests", `<method name="1"><device name="a" port="L1"/><device name="b" port="L2"/></method>`, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			doc, err := Parse("cluster.conf",
				[]byte(`<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"><fence>`+
					tc.methods+`</fence></clusternode></clusternodes>`+devices+`</cluster>`))
			if err != nil {
				t.Fatal(err)
			}
			c := Decode(doc)
			if diff := cmp.Diff(tc.want, c.SplitGuests(c.Nodes[0])); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}
