package corosyncconf_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/conf/corosyncconf"
	"github.com/haobox/haobox/platform/platformtest"
)

const twoNodes = `<cluster name="web" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"><altname name="a-hb"/></clusternode>
<clusternode name="b" nodeid="2"><altname name="b-hb"/></clusternode>
</clusternodes></cluster>`

// written is a corosync.conf as a person writes it. A node is "ID NAME LINK...", with "-" for no name.
func written(cluster string, nodes ...string) []byte {
	text := "totem {\n\t# cluster_name: old\n\tcluster_name: " + cluster +
		"\n\tinterface {\n\t\tlinknumber: 0\n\t}\n}\nnodelist{\n"
	for _, n := range nodes {
		w := strings.Fields(n)
		text += "\t# node {\n\tnode {\n\t\tnodeid : " + w[0] + "\n"
		if w[1] != "-" {
			text += "\t\tname: " + w[1] + "\n"
		}
		for i, l := range w[2:] {
			text += fmt.Sprintf("\t\tring%d_addr: %s\n", i, l)
		}
		text += "\t}\n"
	}
	return []byte(text + "}\n")
}

// TestCompare: node 1 is a member, the others are not. A difference with "!" is grave.
func TestCompare(t *testing.T) {
	t.Parallel()
	const dns = "a=10.0.0.1 a=fd00::1 b=10.0.0.2 a-hb=10.1.0.1 b-hb=10.1.0.2"
	for _, tc := range []struct{ name, cluster, nodes, hosts, want string }{
		{"pcs", "web", "2 b b, 1 a a", dns, ""},
		{"addresses", "web", "1 a fd00::1, 2 b 10.0.0.2", dns, ""},
		{"only the second network", "web", "1 a 10.1.0.1, 2 b 10.1.0.2", dns, ""},
		{"a further link", "web", "1 a a 10.9.0.1, 2 b b 10.9.0.2", dns, ""},
		{"no names at all", "", "1 - 10.0.0.1, 2 - b", dns, ""},
		{"domains and capitals", "web", "1 a.example.com 10.0.0.1, 2 B 10.0.0.2", dns, ""},
		{"the sample's names with our addresses", "web", "1 node1 a, 2 node2 b", dns, ""},
		{"no name service", "web", "1 a 10.0.0.1, 2 b 10.0.0.2", "", ""},
		{"Debian's line for the host", "web", "1 a 10.0.0.1, 2 b 10.0.0.2", "a=127.0.1.1 a-hb=10.1.0.1 b=10.0.0.2",
			""},
		{"another cluster", "db", "1 a a, 2 b b", dns,
			"!the cluster is called db in corosync and web in cluster.conf"},
		{"other ids", "web", "2 a a, 1 b b", dns,
			"!node b has the id 1 in corosync and 2 in cluster.conf; " +
				"node a has the id 2 in corosync and 1 in cluster.conf"},
		{"other ids without names", "web", "1 - 10.0.0.2, 7 - 10.0.0.1", dns,
			"!node b has the id 1 in corosync and 2 in cluster.conf; " +
				"node a has the id 7 in corosync and 1 in cluster.conf"},
		{"a member is another machine", "web", "1 c c, 2 b b", dns,
			"!node 1 is called c in corosync and a in cluster.conf"},
		{"a member has another name", "web", "1 c 10.0.0.1, 2 b b", dns,
			"node 1 is called c in corosync and a in cluster.conf"},
		{"a dead node is replaced", "web", "1 a a, 2 c c", dns,
			"node 2 is called c in corosync and b in cluster.conf"},
		{"a node is added", "web", "1 a a", dns, "node b (id 2) is only in cluster.conf"},
		{"a node is removed", "web", "1 a a, 2 b b, 3 c c", dns, "node c (id 3) is only in corosync"},
		{"a neighbour's address", "web", "1 a a 10.1.0.2, 2 b b", dns,
			"node a has the address 10.1.0.2 in corosync, which belongs to node b"},
		{"a stranger's address", "web", "1 a 10.9.0.1, 2 b b", dns,
			"node a has the address 10.9.0.1 in corosync, but its name resolves to 10.0.0.1"},
		{"nothing to go by", "web", "1 - 10.0.0.1, 2 b b", "",
			"node 1 has no name in corosync, and name resolution does not confirm that 10.0.0.1 is a"},
	} {
		id := corosyncconf.IdentityOf(written(tc.cluster, strings.Split(tc.nodes, ",")...))
		for i, n := range id.Nodes {
			id.Nodes[i].Member = n.ID == 1
		}
		m := corosyncconf.Match{Differences: corosyncconf.Compare(id, load(t, twoNodes),
			func(names []string) map[string][]netip.Addr {
				found := map[string][]netip.Addr{}
				for _, name := range names {
					for _, entry := range strings.Fields(tc.hosts) {
						if a, is := strings.CutPrefix(entry, name+"="); is {
							found[name] = append(found[name], netip.MustParseAddr(a))
						}
					}
				}
				return found
			})}
		text, grave := strings.CutPrefix(tc.want, "!")
		first, change := m.Connect() != nil, m.Change() != nil
		m.Accepted = true
		if d := cmp.Diff([]any{text, text != "", grave, grave},
			[]any{m.String(), first, change, m.Connect() != nil}); d != "" {
			t.Errorf("%s: the text, and whether the first daemon, a reload and a later daemon are refused (-want "+
				"+got):\n%s", tc.name, d)
		}
	}
}

// TestCompare_OwnFile: a node with a corosync.conf of ours starts without the name service.
func TestCompare_OwnFile(t *testing.T) {
	t.Parallel()
	conf := load(t, twoNodes)
	text, _ := corosyncconf.Translate(conf, corosyncconf.Options{})
	differences := corosyncconf.Compare(corosyncconf.IdentityOf(text), conf,
		func(names []string) map[string][]netip.Addr {
			t.Errorf("asked for %v", names)
			return nil
		})
	if len(differences) > 0 || corosyncconf.Foreign(text) {
		t.Errorf("foreign, or different: %v", differences)
	}
}

func TestForeign(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		text []byte
		want bool
	}{
		{"Debian's sample", written("debian", "1 node1 127.0.0.1"), false},
		{"the sample without a name", written("debian", "1 - 127.0.0.1"), false},
		{"no nodes", []byte("}\nnodeid: 1\n"), false},
		{"a section with a dot", []byte("nodelist.node {\nnodeid: 1\n}\n"), true},
		{"renamed", written("mine", "1 node1 127.0.0.1"), true},
		{"another node", written("debian", "1 a 127.0.0.1"), true},
		{"an address", written("debian", "1 node1 10.0.0.1"), true},
		{"a second node", written("debian", "1 node1 127.0.0.1", "2 node2 127.0.0.2"), true},
	} {
		if got := corosyncconf.Foreign(tc.text); got != tc.want {
			t.Errorf("%s: foreign is %v", tc.name, got)
		}
	}
}

func TestIdentityOf_FileFromAnEditor(t *testing.T) {
	t.Parallel()
	const text = "totem {\n\tcluster_name: web\n}\nnodelist {\n\tnode {\n\t\tname: n1\n\t\tnodeid: 7\n\t}\n}\n"
	files := platformtest.Saved(text)
	files["remarks"] = strings.ReplaceAll(text, "\n", " # as before {\n")
	for name, file := range files {
		id := corosyncconf.IdentityOf([]byte(file))
		if id.Cluster != "web" || len(id.Nodes) != 1 || id.Nodes[0].Name != "n1" || id.Nodes[0].ID != 7 {
			t.Errorf("%s: got %+v", name, id)
		}
	}
}
