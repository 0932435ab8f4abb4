package config

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/conf/whatif"
)

func TestHosts(t *testing.T) {
	t.Parallel()
	for device, want := range map[string][]string{
		`agent="fence_libvirt" uri="qemu+ssh://f@b:22/system, qemu+tls://a/system"`: {"libvirt", "a", "b"},
		`agent="/usr/sbin/fence_libvirt" uri="qemu:///system"`:                      {"libvirt", "qemu:///system"},
		`agent="fence_zvmip" members="B,a"`:                                         {"z/VM", "a", "b"},
		`agent="fence_ipmilan" ip="a"`:                                              {""},
	} {
		doc, err := Parse(Path, []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n" nodeid="1"><fence><method name="m"><device name="d" port="n"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="d" `+device+`/></fencedevices></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		c := Decode(doc)
		kind, hosts := c.Hosts(c.Nodes[0])
		if got := append([]string{string(kind)}, hosts...); !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", device, got, want)
		}
		if kind == Libvirt && c.needOf(c.Nodes[0].Devices()[0]) != whatif.NeedsHost {
			t.Errorf("%s counts as a proof for the guests of a host that is gone", device)
		}
	}
}
