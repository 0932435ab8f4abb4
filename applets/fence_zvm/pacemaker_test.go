package zvm

import (
	"context"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

func TestPacemaker_SendsARejectedPasswordOnce(t *testing.T) {
	t.Parallel()
	const monitor, off = "action=monitor\n", "action=off\nplug=N1\n"
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, pairConfig(time.Second))
		n2 := b.pacemakerOn(t, "N2", NoPair)
		var dials atomic.Int32
		n2.agent.Dial = func(e Endpoint) (smapi.Dialer, error) {
			d, err := b.agent.Dial(e)
			return smapi.DialFunc(func(ctx context.Context) (smapi.Conn, error) {
				dials.Add(1)
				return d.Dial(ctx)
			}), err
		}
		expect := func(what, stdin string, works, logsIn bool) {
			t.Helper()
			dials.Store(0)
			if ok := n2.run(stdin); ok != works || (dials.Load() > 0) != logsIn {
				t.Errorf("%s: success %v after %d connections:\n%s", what, ok, dials.Load(), n2.env.Stderr.String())
			}
		}
		b.sim.Fault(t, "count=2,do=code,rc=120,rs=0")
		expect("the first monitor", monitor, false, true)
		expect("the start that follows", monitor, false, false)
		if err := os.RemoveAll(n2.env.FS.Path("/run/haobox")); err != nil {
			t.Fatal(err)
		}
		expect("a start after a boot", monitor, false, false)
		expect("a fencing", off, false, false)
		if said := n2.env.Stderr.String(); !strings.Contains(said, "by hand with the same options") {
			t.Errorf("the advice is %q", said)
		}
		time.Sleep(agentproto.RejectionPause)
		expect("a later monitor", monitor, false, false)
		expect("a later fencing", off, false, true)
		expect("its repetition", off, false, false)
		expect("another device", monitor+"ip=ZVM1:44444\n", true, true)

		n2.env.Vars["PCMK_service"] = ""
		expect("by hand", "action=status\nplug=N1\n", true, true)
		n2.env.Vars["PCMK_service"] = "pacemaker-fenced"
		expect("a monitor after that", monitor, true, true)

		expect("a wrong password", monitor+"password=WRONG\n", false, true)
		expect("the right one", off, true, true)
	})
}

func TestPacemaker_AsksOneMemberFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, pairConfig(time.Second))
		b.sim.Fault(t, "do=code,rc=120,rs=0")
		n2 := b.pacemakerOn(t, "N2", NoPair)
		n2.agent.Dial = func(Endpoint) (smapi.Dialer, error) { return b.sim.DialerAt("ZVM1"), nil }
		ok := n2.run("action=off\nplug=N1\nip=vm1,vm2,vm3\n")
		if sent := b.sim.Requests(smapi.ImageStatusQuery); ok || sent != 1 {
			t.Errorf("success %v after %d requests:\n%s", ok, sent, n2.env.Stderr.String())
		}
	})
}

// Pacemaker kills the agent after a minute, so that a lost query must not use the minute up.
func TestPacemaker_FirstQueryIsLostOrSlow(t *testing.T) {
	t.Parallel()
	for fault, within := range map[string]time.Duration{
		"function=Image_Status_Query,count=1,do=silence":            12 * time.Second,
		"function=Image_Status_Query,count=3,do=stall-id,delay=25s": 45 * time.Second,
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second))
			b.sim.Fault(t, fault)
			n2, began := b.pacemakerOn(t, "N2", NoPair), time.Now()
			if ok := n2.run("action=off\nplug=N1\n"); !ok || time.Since(began) > within {
				t.Errorf("%s: success %v after %v:\n%s", fault, ok, time.Since(began), n2.env.Stderr.String())
			}
			time.Sleep(time.Minute) // The simulator's stalled requests end.
		})
	}
}
