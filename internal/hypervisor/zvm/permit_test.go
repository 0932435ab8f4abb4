package zvm

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/haobox/haobox/internal/fencing/agentproto"
	"github.com/haobox/haobox/internal/sim/zvmsim"
	"github.com/haobox/haobox/internal/sim/zvmsim/zvmtest"
)

// TestAgent_NoPermit: an agent of a fenced that gives no permit switches nothing off.
func TestAgent_NoPermit(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"action=off\n", "method=cycle\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
			b.env.Vars[agentproto.TicketVariable] = "1-1"
			status := b.stdin(manualStdin + options)
			said := b.env.Stderr.String()
			if status != 1 || !strings.Contains(said, "fenced did not permit") || b.sim.State("CNODE1") != zvmsim.On {
				t.Errorf("%q: status %d, CNODE1 is %v: %s", options, status, b.sim.State("CNODE1"), said)
			}
		})
	}
}
