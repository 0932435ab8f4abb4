package config

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestSites(t *testing.T) {
	t.Parallel()
	type node struct{ site, system string }
	type site struct {
		Name  string
		Named bool
		Nodes []string
	}
	named := func(name string, nodes ...string) site { return site{Name: name, Named: true, Nodes: nodes} }
	unnamed := func(name string, nodes ...string) site { return site{Name: name, Nodes: nodes} }
	for _, tc := range []struct {
		nodes []node
		want  []site
	}{
		{[]node{{"A", "x"}, {"B", "y"}, {"A", "z"}}, []site{named("A", "n1", "n3"), named("B", "n2")}},
		{[]node{{"", "x"}, {"", "y"}, {"", "x"}}, []site{unnamed("x", "n1", "n3"), unnamed("y", "n2")}},
		{[]node{{"", "x"}, {"A", "x"}, {"", "y"}}, []site{named("A", "n1", "n2"), unnamed("y", "n3")}},
		{[]node{{"A", "x"}, {"B", "x"}, {"", "x"}}, []site{named("A", "n1"), named("B", "n2"), unnamed("x", "n3")}},
		// It may run on the other member of the SSI cluster.
		{[]node{{"A", "x,y"}, {"", "x,y"}}, []site{named("A", "n1"), unnamed("x,y", "n2")}},
		{[]node{{"A", ""}, {"", ""}, {"B", ""}}, []site{named("A", "n1"), named("B", "n3")}},
	} {
		root := xmldoc.NewElement("cluster")
		root.Append(xmldoc.NewElement("fencedevices")).
			Append(xmldoc.NewElement("fencedevice", "name", "z", "agent", AgentZVMIP))
		list := root.Append(xmldoc.NewElement("clusternodes"))
		for i, given := range tc.nodes {
			n := list.Append(xmldoc.NewElement("clusternode", "name", fmt.Sprint("n", i+1)))
			n.Append(xmldoc.NewElement("attribute", "name", SiteAttribute, "value", given.site))
			n.Append(xmldoc.NewElement("fence")).Append(xmldoc.NewElement("method", "name", "m")).
				Append(xmldoc.NewElement("device", "name", "z", "ip", given.system))
		}
		var got []site
		for _, s := range Decode(xmldoc.New(Path, root)).Sites() {
			found := site{Name: s.Name, Named: s.Named}
			for _, n := range s.Nodes {
				found.Nodes = append(found.Nodes, n.Name)
			}
			got = append(got, found)
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%+v (-want +got):\n%s", tc.nodes, diff)
		}
	}
}
