//go:build linux && (integration || system)

package luci

import (
	"slices"
	"strings"
	"testing"
)

func TestSites_GroupTheNodes(t *testing.T) {
	const site = `<attribute name="site" value=`
	conf := strings.NewReplacer(
		`nodeid="1">`, `nodeid="1">`+site+`"A"/>`, `nodeid="2">`, `nodeid="2">`+site+`"B"/>`,
		`nodeid="3">`, `nodeid="3">`+site+`"A"/>`,
		`name="dom"/>`, `name="dom" restricted="1"><failoverdomainnode name="n2"/></failoverdomain>`,
		`</rm>`, `<service name="mail" domain="dom"/></rm>`,
	).Replace(sample("c", "n1", "n2", "n3"))
	c := newConsole(t)
	c.manageStopped(conf, "n1", "n2", "n3")
	b := c.as(root).open("/cluster/c/").awaits("Site A Site B")
	// A link of the matrix is the name of a node, or a cell of some kind.
	type link struct{ node, cell string }
	var got []link
	for _, a := range tags(b.doc, "a") {
		if class := attr(a, "class"); class == "name" {
			got = append(got, link{node: textOf(a)})
		} else if kind, isCell := strings.CutPrefix(class, "slot "); isCell {
			got = append(got, link{cell: kind})
		}
	}
	matrix := []link{
		{node: "n1"}, {node: "n3"}, {node: "n2"},
		{cell: "barred"}, {cell: "barred"}, {cell: "away"},
		{cell: "barred"}, {cell: "barred"}, {cell: "away"},
	}
	if !slices.Equal(got, matrix) {
		t.Errorf("the matrix has %+v, want %+v", got, matrix)
	}
	rows := tags(b.open("nodes").doc, "tr")
	for i, want := range [][]string{{"Location"}, {"n1", "Site A"}, {"n3", "Site A"}, {"n2", "Site B"}} {
		if !holds(textOf(rows[i]), want) {
			t.Errorf("row %d of the nodes is %q, want %q in it", i, textOf(rows[i]), want)
		}
	}
}
