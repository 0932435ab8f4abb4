package whatif_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/whatif"
)

func TestParse(t *testing.T) {
	t.Parallel()
	c := whatif.Cluster{Layout: whatif.Layout{Nodes: []whatif.Node{
		{Name: "n1", ID: 1, Site: "A", NamedSite: true, Hosts: []string{"vm"}},
		{Name: "n2", ID: 2, Site: "A", NamedSite: true}, {Name: "n3", ID: 3, Site: "B", NamedSite: true},
	}}}
	for text, want := range map[string]string{
		"kill n1,3 n1": "node [n1 n3] <nil>", "kill site=A": "site [n1 n2] <nil>", "kill host=vm": "host [n1] <nil>",
		"cut link": "link [n1 n2] <nil>", "cut site=B": "link [n3] <nil>", "cut n2": "split [n2] <nil>",
		"standby site=A": "standby [n1 n2] <nil>", "kill": "name some nodes",
		"leave n4": "no node", "kill site=C": "no site", "kill host=": "no node runs",
	} {
		e, err := c.Parse(text)
		if got := fmt.Sprintln(e.Kind, e.Nodes, err); !strings.Contains(got, want) || !whatif.IsEvent(text) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}
