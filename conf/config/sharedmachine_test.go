package config

import (
	"slices"
	"testing"
)

func TestSharedMachines(t *testing.T) {
	t.Parallel()
	const devices = `<fencedevice name="z" agent="fence_zvmip" ipaddr="a,b"/>
		<fencedevice name="zb" agent="fence_zvmip" ipaddr="b"/><fencedevice name="zc" agent="fence_zvmip" ipaddr="c"/>
		<fencedevice name="fixed" agent="fence_zvmip" ipaddr="a" port="G"/><fencedevice name="iucv" agent="fence_zvm"/>
		<fencedevice name="kvm" agent="fence_libvirt"/><fencedevice name="host" agent="fence_ibmz_host" ipaddr="h"/>
		<fencedevice name="lpar" agent="fence_ibmz" ipaddr="h"/><fencedevice name="pdu" agent="fence_apc" ipaddr="p"/>
		<fencedevice name="pdu2" agent="fence_apc" ipaddr="q"/><fencedevice name="old" agent="fence_x" port="23"/>`
	for _, tc := range []struct{ name, first, second, plug string }{
		{"own guests", `name="z" port="G"`, `name="z" port="H"`, ""},
		{"one guest", `name="z" port="G"`, `name="z" plug="g"`, "G"},
		{"one of several guests", `name="z" port="F,G"`, `name="z" port="G,H"`, "G"},
		{"the name of the other node", `name="z" nodename_as_plug="1"`, `name="z" port="N1"`, "N1"},
		{"two devices with a common system", `name="z" port="G"`, `name="zb" port="G"`, "G"},
		{"the same name on two systems", `name="z" port="G"`, `name="zc" port="G"`, ""},
		{"two systems at one host", `name="zc" port="G"`, `name="zc" port="G" ipport="1"`, ""},
		{"the device overrides the ports", `name="fixed" port="A"`, `name="fixed" port="B"`, "G"},
		{"IUCV", `name="iucv" port="G"`, `name="iucv" port="G"`, "G"},
		{"one domain", `name="kvm" port="g"`, `name="kvm" port="g"`, "g"},
		{"libvirt tells cases apart", `name="kvm" port="g"`, `name="kvm" port="G"`, ""},
		{"one partition", `name="lpar" port="C/P"`, `name="lpar" port="C/P"`, "C/P"},
		{"guests in one partition", `name="host" port="C/P"`, `name="host" port="C/P"`, ""},
		{"one outlet", `name="pdu" port="1"`, `name="pdu" port="1" delay="5"`, "1"},
		{"two switches", `name="pdu" port="1" switch="1"`, `name="pdu" port="1" switch="2"`, ""},
		{"two power strips", `name="pdu" port="1"`, `name="pdu2" port="1"`, ""},
		{"a port of TCP", `name="old"`, `name="old"`, ""},
	} {
		doc, err := Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
			<clusternode name="n1" nodeid="1"><fence><method name="1">
			<device `+tc.first+`/></method></fence></clusternode>
			<clusternode name="n2" nodeid="2"><fence><method name="1">
			<device `+tc.second+`/></method></fence></clusternode>
			</clusternodes><fencedevices>`+devices+`</fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		conf, report := Decode(doc), Validate(doc, Options{})
		for _, n := range conf.Nodes {
			if got, _ := conf.SharedMachine(n.Name, n.Devices()[0]); got.Plug != tc.plug {
				t.Errorf("%s: %s shares %q, want %q", tc.name, n.Name, got.Plug, tc.plug)
			}
		}
		reported := slices.ContainsFunc(report.Issues, func(i Issue) bool { return i.WrongMachine })
		_, isNew := conf.NewSharedMachine(nil)
		if want := tc.plug != ""; reported != want || isNew != want || report.Valid() == want {
			t.Errorf("%s: new: %v, issues: %v", tc.name, isNew, report.Issues)
		}
		if _, isNew := conf.NewSharedMachine(conf); isNew || !report.Joinable() {
			t.Errorf("%s: a cluster that has this file is locked out: %v", tc.name, report.FirstFatal())
		}
	}
}
