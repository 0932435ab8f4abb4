package hmc

import (
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
)

// TestPower_NoPermit: an agent of a fenced that gives no permit switches nothing off.
func TestPower_NoPermit(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.env.Vars[agentproto.TicketVariable] = "1-1"
	for _, plug := range []string{"C/LP1", "D/web (1)"} {
		r.expect(r.run(config.AgentLPAR, "action=reboot;plug="+plug), "1 .*fenced did not permit")
	}
	r.expect(r.loaded(), "LP1 web$")
}

// TestPower_SlowPermit: the wait for a permit does not use up the time in which a busy HMC is asked again.
func TestPower_SlowPermit(t *testing.T) {
	t.Parallel()
	r := newRig(t, nil)
	r.env.Getenv = func(name string) string {
		if name == agentproto.TicketVariable { // The agent is about to ask for a permit.
			_ = r.env.Clock.Sleep(t.Context(), time.Minute)
		}
		return ""
	}
	r.do("fault busy")
	r.expect(r.run(config.AgentLPAR, "action=off;plug=C/LP1;power_timeout=30"), "0 Success")
}
