//go:build linux && (integration || system)

package luci

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/access"
)

// A tag depends on luci's random key. With so many comments, about ten of the tags would have two hyphens in a row.
func TestMasks_CommentsStayWellFormed(t *testing.T) {
	var comments strings.Builder
	for i := range 4000 {
		fmt.Fprintf(&comments, "<!--%d-->", i)
	}
	c := newConsole(t)
	c.manage(strings.Replace(sample("c", "n1", "n2"), "<rm>", comments.String()+"<rm>", 1), "n1", "n2")
	p := c.tokenOf("ann", "", access.OfRole("owner")...)
	file := p.gets(200, "GET c/config.get", "").field("xml")
	_, err := config.Parse("cluster.conf", []byte(file))
	check(t, err)
	p.gets(200, "POST c/config.apply", withXML(file, ""), `"changed":false`)
}
