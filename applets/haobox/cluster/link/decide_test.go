package link_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/haobox/cluster/link"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// newCluster returns two members with one link. n1 has an address in the file, and n2 only a name, as in RHEL 6.
func newCluster(t *testing.T) (*xmldoc.Document, cluster.Status) {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><clusternodes>
<clusternode name="n1" nodeid="1" address="192.0.2.1"/><clusternode name="n2" nodeid="2"/></clusternodes>
<rm><service name="web"><ip address="198.51.100.100/24"/></service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return doc, cluster.Status{Nodes: []cluster.NodeStatus{
		{Node: cluster.Node{ID: 1}, State: cluster.NodeMember, Addresses: []string{"192.0.2.1"}},
		{Node: cluster.Node{ID: 2}, State: cluster.NodeMember, Addresses: []string{"192.0.2.2"}},
	}}
}

func pair(n1, n2 string) map[string]string { return map[string]string{"n1": n1, "n2": n2} }

func add(doc *xmldoc.Document, live cluster.Status, given map[string]string) (int, error) {
	addresses, err := link.ParseAddresses(given)
	if err != nil {
		return 0, err
	}
	return addresses.AddTo(doc, live)
}

func wantError(t *testing.T, err error, want string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want an error with %q", err, want)
	}
}

func wantAltNames(t *testing.T, doc *xmldoc.Document, n1, n2 []string) {
	t.Helper()
	nodes := config.Decode(doc).Nodes
	if diff := cmp.Diff([][]string{n1, n2}, [][]string{nodes[0].AltNames, nodes[1].AltNames}); diff != "" {
		t.Errorf("the altnames (-want +got):\n%s", diff)
	}
}

func TestAddTo_Refuses(t *testing.T) {
	t.Parallel()
	const good = "198.51.100.1"
	for _, tc := range []struct {
		name  string
		given map[string]string
		want  string
	}{
		{"a typo", pair(good, "198.51.100.256"), "is not an IP address"},
		{"a prefix length", pair(good, "198.51.100.2/24"), "is not an IP address"},
		{"a link-local address", pair(good, "fe80::2"), "link-local"},
		{"an unknown node", map[string]string{"n1": good, "m2": "198.51.100.2"}, "'m2' is not a node"},
		{"a missing node", map[string]string{"n1": good}, "add n2=ADDRESS"},
		{"one address for both", pair(good, good), "already the address of n1: give n2"},
		{"the first link", pair("192.0.2.1", "192.0.2.2"), "already the address of n1 on link 0"},
		{"the address behind a name", pair(good, "192.0.2.2"), "already the address of n2 on link 0"},
		{"the address of a service", pair(good, "198.51.100.100"), "already the address of service:web"},
		{"IPv4 and IPv6 on the link", pair(good, "2001:db8::2"), "all IPv4 or all IPv6"},
		{"IPv6 beside IPv4", pair("2001:db8::1", "2001:db8::2"), "all IPv4 or all IPv6"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			doc, live := newCluster(t)
			_, err := add(doc, live, tc.given)
			wantError(t, err, tc.want)
			wantAltNames(t, doc, nil, nil)
		})
	}
}

func TestAddTo_NeedsAllNodes(t *testing.T) {
	t.Parallel()
	doc, live := newCluster(t)
	live.Nodes = live.Nodes[:1]
	_, err := add(doc, live, pair("198.51.100.1", "198.51.100.2"))
	wantError(t, err, "n2 is offline")
}

func TestAddTo_AtMostEight(t *testing.T) {
	t.Parallel()
	doc, live := newCluster(t)
	for _, network := range []string{"1", "2", "3", "4", "5", "6", "7"} {
		if _, err := add(doc, live, pair("10.0."+network+".1", "10.0."+network+".2")); err != nil {
			t.Fatal(err)
		}
	}
	_, err := add(doc, live, pair("10.0.8.1", "10.0.8.2"))
	wantError(t, err, "already has 8 links")
}

// Both commands can be repeated, and links go in the reverse order of their addition.
func TestAddAndRemove(t *testing.T) {
	t.Parallel()
	doc, live := newCluster(t)
	second, third := pair("198.51.100.1", "198.51.100.2"), pair("203.0.113.1", "203.0.113.2")
	for _, step := range []struct {
		given map[string]string
		want  int
	}{{second, 1}, {second, 1}, {third, 2}, {second, 1}} {
		if number, err := add(doc, live, step.given); number != step.want || err != nil {
			t.Fatalf("%v is link %d (%v), want %d", step.given, number, err, step.want)
		}
	}
	wantError(t, link.RemoveFrom(doc, 0), "start at 1")
	wantError(t, link.RemoveFrom(doc, 1), "remove link 2 first")
	wantAltNames(t, doc, []string{"198.51.100.1", "203.0.113.1"}, []string{"198.51.100.2", "203.0.113.2"})
	for range 2 {
		if err := link.RemoveFrom(doc, 2); err != nil {
			t.Fatal(err)
		}
		wantAltNames(t, doc, []string{"198.51.100.1"}, []string{"198.51.100.2"})
	}
}

func TestViews_Unconnected(t *testing.T) {
	t.Parallel()
	conf := &config.Config{Nodes: []config.Node{{Name: "n1", ID: 1}, {Name: "n2", ID: 2}, {Name: "n3", ID: 3}}}
	type links = map[cluster.NodeID][]int
	whole := link.Views{
		"n1": {Connected: links{2: {0, 1}, 3: {0, 1}}},
		"n2": {Connected: links{1: {0, 1}, 3: {0, 1}}},
		"n3": {Connected: links{1: {0, 1}, 2: {0, 1}}},
	}
	for _, tc := range []struct {
		name string
		ofN3 links
		want []string
	}{
		{"all reach each other", whole["n3"].Connected, nil},
		{"only one end reports the link", links{1: {0, 1}, 2: {0}}, []string{"n2 and n3"}},
		{"a node reports nothing", nil, []string{"n1 and n3", "n2 and n3"}},
	} {
		views := maps.Clone(whole)
		views["n3"] = link.View{Connected: tc.ofN3}
		if diff := cmp.Diff(tc.want, views.Unconnected(conf, 1)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

func TestViews_SharedInterfaces(t *testing.T) {
	t.Parallel()
	doc, live := newCluster(t)
	number, err := add(doc, live, pair("198.51.100.1", "198.51.100.2"))
	if err != nil {
		t.Fatal(err)
	}
	views := link.Views{
		"n1": {Interfaces: map[string]string{"192.0.2.1": "eth0", "198.51.100.1": "eth1"}},
		"n2": {Interfaces: map[string]string{"192.0.2.2": "eth0", "198.51.100.2": "eth0"}},
	}
	want := []string{"warning: links 0 and 1 both use eth0 on n2, so they will fail together"}
	if diff := cmp.Diff(want, views.SharedInterfaces(config.Decode(doc), live, number)); diff != "" {
		t.Errorf("the warnings (-want +got):\n%s", diff)
	}
}
