package hmc

import (
	"testing"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/fencing/agentproto"
)

// TestPower_NoPermit: an agent of a fenced that gives no permit switches nothing off.
func TestPower_NoPermit(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.env.Vars[agentproto.TicketVariable] = "1-1"
	for _, plug := range []string{"C/LP1", "D/web (1)"} {
		r.expect(r.run(config.AgentLPAR, "action=reboot;plug="+plug), "1 .*fenced gave no permit")
	}
	r.expect(r.loaded(), "LP1 web$")
}
