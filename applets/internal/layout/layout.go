// Package layout has the old output formats that several commands print.
package layout

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/api"
)

// FenceDomain returns the lines that "fence_tool ls" and "cman_tool services" begin with.
func FenceDomain(d api.FenceDomain) string {
	var b strings.Builder
	fmt.Fprintf(&b, "fence domain\nmember count  %d\nvictim count  %d\nvictim now    %d\nmaster nodeid %d\n"+
		"wait state    %s\nmembers       ",
		len(d.Members), len(d.Victims), d.VictimNow, d.Master, d.Wait)
	for _, id := range d.Members {
		fmt.Fprintf(&b, "%d ", id)
	}
	return b.String() + "\n"
}
