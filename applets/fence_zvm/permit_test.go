package zvm

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/internal/agentproto"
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

// TestFence_Permits: each order needs a permit, and the wait for it uses up no limit. After a refusal, the agent goes
// on only if an earlier order may still take effect.
func TestFence_Permits(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		permits, orders int
		wait            time.Duration
		// logOff ends the guest during the first refusal.
		logOff, off bool
	}{
		"none":                {logOff: true},
		"slow":                {permits: 2, orders: 2, wait: time.Minute, off: true},
		"only one":            {permits: 1, orders: 1},
		"one that works late": {permits: 1, orders: 1, logOff: true, off: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "function=Image_Deactivate,count=1,do=not-executed")
			env := b.env.Env
			r, err := b.agent.request(env, []byte(manualStdin))
			if err != nil || r.check(t.Context(), env) != nil {
				t.Fatal("the options are refused")
			}
			r.action = agentproto.Off
			d, plan, asked := r.device(env, &agentproto.Log{}), r.plan(r.limits(env)), 0
			plan.Guest = "CNODE1"
			d.awaitPermit = func(context.Context, bool) *agentproto.FaultError {
				time.Sleep(tc.wait)
				asked++
				if asked <= tc.permits {
					return nil
				}
				if tc.logOff && asked == tc.permits+1 {
					b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
				}
				return &agentproto.FaultError{Detail: "no permit"}
			}
			began := time.Now()
			out := d.fence(t.Context(), plan)
			if own := time.Since(began) - time.Duration(asked)*tc.wait; tc.off && own >= plan.PowerTimeout {
				t.Errorf("%s: the guest is off, but the agent has waited until its limit", name)
			}
			if orders := b.sim.Requests(smapi.ImageDeactivate); orders != tc.orders || (out.Err == nil) != tc.off {
				t.Errorf("%s: %v after %d orders", name, out.Err, orders)
			}
		})
	}
}
