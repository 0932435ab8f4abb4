package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestSites(t *testing.T) {
	t.Parallel()
	// Each node is SITE@SYSTEM, and the sites that are not named have brackets.
	for nodes, want := range map[string]string{
		"A@x B@y A@z": "A: n1 n3; B: n2",
		"@x @y @x":    "(x): n1 n3; (y): n2",
		"@x A@x @y":   "A: n1 n2; (y): n3",
		"A@x B@x @x":  "A: n1; B: n2; (x): n3",
		"A@x,y @x,y":  "A: n1; (x,y): n2", // It may run on the other member of the SSI cluster.
		"A@ @ B@":     "A: n1; B: n3",
	} {
		root := xmldoc.NewElement("cluster")
		root.Append(xmldoc.NewElement("fencedevices")).
			Append(xmldoc.NewElement("fencedevice", "name", "z", "agent", AgentZVMIP))
		list := root.Append(xmldoc.NewElement("clusternodes"))
		for i, word := range strings.Fields(nodes) {
			site, system, _ := strings.Cut(word, "@")
			n := list.Append(xmldoc.NewElement("clusternode", "name", fmt.Sprint("n", i+1)))
			n.Append(xmldoc.NewElement("attribute", "name", SiteAttribute, "value", site))
			n.Append(xmldoc.NewElement("fence")).Append(xmldoc.NewElement("method", "name", "m")).
				Append(xmldoc.NewElement("device", "name", "z", "ip", system))
		}
		var all []string
		for _, s := range Decode(xmldoc.New(Path, root)).Sites() {
			words := []string{"(" + s.Name + "):"}
			if s.Named {
				words[0] = s.Name + ":"
			}
			for _, n := range s.Nodes {
				words = append(words, n.Name)
			}
			all = append(all, strings.Join(words, " "))
		}
		if got := strings.Join(all, "; "); got != want {
			t.Errorf("%s: got %q, want %q", nodes, got, want)
		}
	}
}
