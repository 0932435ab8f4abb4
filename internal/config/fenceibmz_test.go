package config

import (
	"strings"
	"testing"
)

func TestHostLPARFault(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		device string
		lpar   HostLPAR
		want   string
	}{
		{`name="host" port="C/ZVM1"`, HostLPAR{Name: "ZVM1"}, ""},
		{`name="host" port="C/ZVM2"`, HostLPAR{Name: "ZVM1"}, "runs in the partition ZVM1"},
		{`name="host" plug="C/ZVM2,D/ZVM1"`, HostLPAR{Name: "ZVM1"}, ""},
		{`name="host" port="C/ZVM2"`, HostLPAR{}, ""},
		{`name="host" port="D/zvm one"`, HostLPAR{"ZVMONE", "zvm one"}, ""},
		{`name="host" port="D/zvm two"`, HostLPAR{"ZVMONE", "zvm one"}, "runs in the partition zvm one"},
		{`name="host" port="D/zvm two"`, HostLPAR{Name: "ZVMONE"}, ""},
		{`name="power" port="C/ZVM1"`, HostLPAR{Name: "ZVM1"}, "with all guests"},
		{`name="power" port="C/LP1"`, HostLPAR{}, ""},
	} {
		doc, err := Parse("c", []byte(`<cluster name="c" config_version="1"><clusternodes>
			<clusternode name="n1" nodeid="1"><fence><method name="m"><device `+tc.device+`/></method></fence>
			</clusternode></clusternodes><fencedevices><fencedevice name="power" agent="fence_ibmz"/>
			<fencedevice name="host" agent="fence_ibmz_host"/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		got, _ := Decode(doc).HostLPARFault("n1", tc.lpar)
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("%s in %+v: got %q, want %q", tc.device, tc.lpar, got, tc.want)
		}
	}
}
