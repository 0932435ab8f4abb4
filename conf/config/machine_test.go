package config

import (
	"strings"
	"testing"
)

func TestCompareNode(t *testing.T) {
	t.Parallel()
	const uuid, and, or = "01020304-0506-0708-090a-0b0c0d0e0f10", `/><device `, `/></method><method name="2"><device `
	guest := Machine{Hypervisor: ZVM, Guest: "N1", Partition: "ZVM1", Outer: "SECOND"}
	dpm := Machine{Hypervisor: ZVM, Partition: "ZVMONE", LongPartition: "zvm one"}
	domain, lpar := Machine{Hypervisor: Libvirt, Guest: "a", UUID: uuid}, Machine{Partition: "LP1", CPC: "C"}
	for _, tc := range []struct {
		devices string
		machine Machine
		want    string
	}{
		{`name="zvm" port="n1"`, guest, "same"},
		{`name="zvm" target="N2"`, guest, "as guest N1, not as N2"},
		{`name="zvm" port="SECOND"`, guest, "haobox fence set zvm --node n1=N1"},
		{`name="zvm" port="N1B, N1"`, guest, "same"},
		{`name="zvm" nodename_as_plug="1"`, guest, "same"},
		{`name="zvm" port="N2"`, Machine{}, "unknown"},
		{`name="zvm" port="N2"`, domain, "unknown"},
		{`name="zvm" port="N1"` + or + `name="zvm" port="N2" ip="b"`, guest, "not as N2"},
		{`name="zvm" port="N1"` + and + `name="zvm" port="N2"`, guest, "not as N2"},
		{`name="zvm" port="N1"` + and + `name="zvm" port="N1B" ip="b"`, guest, "same"},
		{`name="pdu" port="3"`, guest, "unknown"},
		{`name="host" port="C/ZVM1"`, guest, "same"},
		{`name="host" port="C/ZVM2"`, guest, "runs in the partition ZVM1"},
		{`name="host" plug="C/ZVM2,D/ZVM1"`, guest, "same"},
		{`name="host" port="C/ZVM2"`, Machine{}, "unknown"},
		{`name="host" port="D/zvm one"`, dpm, "same"},
		{`name="host" port="D/zvm two"`, dpm, "runs in the partition zvm one"},
		{`name="host" port="D/zvm two"`, guest, "unknown"},
		{`name="power" port="C/ZVM1"`, guest, "with all guests"},
		{`name="power" port="C/LP1"`, Machine{}, "unknown"},
		{`name="power" port="C/LP1"`, lpar, "same"},
		{`name="power" port="C/LP2"`, lpar, "--node n1=C/LP1"},
		{`name="power" port="D/LP1"`, lpar, "runs in the partition C/LP1"},
		{`name="kvm" port="a"`, domain, "same"},
		{`name="kvm" port="b"`, domain, "as guest a, not as b"},
		{`name="kvm" port="b"`, Machine{UUID: uuid}, "unknown"},
		{`name="kvm" port="` + strings.ToUpper(uuid) + `"`, domain, "same"},
		{`name="kvm" port="0403020106050807090a0b0c0d0e0f10"`, domain, "same"},
		{`name="kvm" port="f` + uuid[1:] + `"`, Machine{UUID: uuid}, "as guest " + uuid},
	} {
		doc, err := Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
			<clusternode name="n1" nodeid="1"><fence><method name="m"><device `+tc.devices+`/></method></fence>
			</clusternode></clusternodes><fencedevices><fencedevice name="power" agent="fence_ibmz"/>
			<fencedevice name="host" agent="fence_ibmz_host"/><fencedevice name="zvm" agent="fence_zvmip"/>
			<fencedevice name="kvm" agent="fence_libvirt"/><fencedevice name="pdu" agent="fence_apc"/>
			</fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		conf := Decode(doc)
		x := conf.CompareNode(&conf.Nodes[0], tc.machine, "n1")
		if got := []string{"unknown", "same", x.Fault + x.Remedy}[x.Match]; !strings.Contains(got, tc.want) {
			t.Errorf("%s in %+v: got %q, want %q", tc.devices, tc.machine, got, tc.want)
		}
	}
}
