// Package layout has the output formats of RHEL 6's cluster tools that several of our commands print.
package layout

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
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

// NotJoined is what fence_tool and cman_tool say on a node that is not in the fence domain.
const NotJoined = `this node is not in the fence domain; join it with "fence_tool join", or see "haobox status"`

// FenceDomainHint returns a line for standard error while the domain waits for quorum or for a fencing, and otherwise
// "".
func FenceDomainHint(d api.FenceDomain) string {
	if d.Wait != api.PhaseQuorum && d.Wait != api.PhaseFencing {
		return ""
	}
	return "the fence domain is waiting for " + d.Wait.String() + "; " + cluster.StatusAdvice
}
