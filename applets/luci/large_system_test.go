//go:build linux && system

package luci

import (
	"fmt"
	"strings"
	"testing"
)

func TestLargeCluster(t *testing.T) {
	c := newConsole(t)
	var nodes []string
	for i := range 32 {
		nodes = append(nodes, fmt.Sprint("n", i))
	}
	var more strings.Builder
	for i := range 999 {
		fmt.Fprintf(&more, `<service name="s%d" autostart="0"/>`, i)
	}
	conf := strings.NewReplacer("</rm>", more.String()+"</rm>", `nodeid="1"`, `nodeid="1" votes="32"`).
		Replace(sample("c", nodes...))
	n := c.manage(conf, "n0")[0]
	b := c.as(root).click("c").sees("1 of 1000", "1 of 32", "1 to 100 of 1000").click("Next").sees("101 to 200")
	if cells := len(tags(b.doc, "td")); cells != (1+32)*pageSize {
		t.Errorf("the page has %d cells", cells)
	}
	b.open("?q=s998").sees("s998", "!s997").editWeb(restarts, "3").click("Submit", "Review and Apply").
		sees("!s500").apply()
	n.has(t, `max_restarts="3"`)
}
