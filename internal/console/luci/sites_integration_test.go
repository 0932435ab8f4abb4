//go:build linux && (integration || system)

package luci

import (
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
	var got []string
	for _, a := range tags(b.doc, "a") {
		if class := attr(a, "class"); class == "name" {
			got = append(got, textOf(a))
		} else if kind, isCell := strings.CutPrefix(class, "slot "); isCell {
			got = append(got, kind)
		}
	}
	if want := "n1 n3 n2 barred barred away barred barred away"; strings.Join(got, " ") != want {
		t.Errorf("the matrix has %q, want %q", got, want)
	}
	rows := tags(b.open("nodes").doc, "tr")
	for i, want := range [][]string{{"Location"}, {"n1", "Site A"}, {"n3", "Site A"}, {"n2", "Site B"}} {
		if !holds(textOf(rows[i]), want) {
			t.Errorf("row %d of the nodes is %q, want %q in it", i, textOf(rows[i]), want)
		}
	}
}
