package localnode

import (
	"net/netip"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/platform"
)

func TestFindLocal(t *testing.T) {
	t.Parallel()
	addr := netip.MustParseAddr
	reverse := func(a netip.Addr) []string {
		if a == addr("10.0.0.2") {
			return []string{"cnode2.example.org."}
		}
		return nil
	}
	lookup := func(name string) []netip.Addr {
		if name == "heartbeat3" {
			return []netip.Addr{addr("::ffff:10.0.0.3")}
		}
		return nil
	}
	for _, tc := range []struct {
		name       string
		configured []string
		n          Names
		want       string
	}{
		{"exactly", []string{"cnode1", "cnode1.example.org"}, Names{Host: "cnode1.example.org"},
			"cnode1.example.org"},
		{"without domain", []string{"cnode1"}, Names{Host: "cnode1.example.org"}, "cnode1"},
		{"by the short part", []string{"cnode1.cluster"}, Names{Host: "cnode1"}, "cnode1.cluster"},
		{"by a reverse name", []string{"cnode2.example.org"},
			Names{Host: "x", Local: []netip.Addr{addr("10.0.0.2")}}, "cnode2.example.org"},
		{"by the short reverse name", []string{"cnode2"}, Names{Host: "x", Local: []netip.Addr{addr("10.0.0.2")}},
			"cnode2"},
		{"by address", []string{"10.0.0.9"}, Names{Host: "x", Local: []netip.Addr{addr("10.0.0.9")}}, "10.0.0.9"},
		{"by resolving", []string{"heartbeat3"}, Names{Host: "x", Local: []netip.Addr{addr("10.0.0.3")}},
			"heartbeat3"},
		{"as wanted", []string{"cnode1", "cnode2"}, Names{Wanted: "cnode2", Host: "cnode1"}, "cnode2"},
		{"wanted but not there", []string{"cnode1"}, Names{Wanted: "cnode2", Host: "cnode1"}, ""},
		{"not at all", []string{"cnode1"}, Names{Host: "x"}, ""},
		{"an address has no short part", []string{"10.0.0.9"}, Names{Host: "10"}, ""},
	} {
		tc.n.Reverse, tc.n.Lookup = reverse, lookup
		got, found := FindLocal(tc.configured, tc.n)
		if got != tc.want || found != (tc.want != "") {
			t.Errorf("%s: got %q, %v, want %q", tc.name, got, found, tc.want)
		}
	}
}

func TestNameByAddress(t *testing.T) {
	t.Parallel()
	conf := &config.Config{Nodes: []config.Node{{Name: "10.0.0.1"}, {Name: "n2-hb", Address: "10.0.0.2"}}}
	for address, want := range map[string]string{"10.0.0.1": "10.0.0.1", "10.0.0.2": "n2-hb", "10.0.0.3": ""} {
		got, found := nameByAddress(t.Context(), platform.Env{}, conf, []netip.Addr{netip.MustParseAddr(address)})
		if got != want || found != (want != "") {
			t.Errorf("the machine at %s is %q, want %q", address, got, want)
		}
	}
}
