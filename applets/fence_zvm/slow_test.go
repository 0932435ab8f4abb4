package zvm

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestSlow_ManyAtOnce: agents that know nothing of each other share a z/VM that answers six calls a second. All
// succeed, each only when its guest is off, and their repeated calls add at most half to the work.
func TestSlow_ManyAtOnce(t *testing.T) {
	t.Parallel()
	const fenced = "single_login=1\nskip_wait_on=1\ndefer_on=1\n"
	for name, tc := range map[string]struct {
		agents  int
		options string
		// apart is the time between two starts, and needed how many calls one agent cannot do without.
		apart  time.Duration
		needed int
	}{
		"32":                    {agents: 32, options: "action=off\n", needed: 3},
		"40":                    {agents: 40, options: "action=off\n", needed: 3},
		"50":                    {agents: 50, options: "action=off\n", needed: 3},
		"50 within two seconds": {agents: 50, options: "action=off\n", apart: 40 * time.Millisecond, needed: 3},
		"50 within ten seconds": {agents: 50, options: "action=off\n", apart: 200 * time.Millisecond, needed: 3},
		"50 reboots":            {agents: 50, options: "action=reboot\n", needed: 5},
		"50 under fenced":       {agents: 50, options: "action=reboot\n" + fenced, needed: 4},
		"50 under Pacemaker":    {agents: 50, options: "action=off\ndisable_timeout=1\n", needed: 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				var guests []string
				for k := range tc.agents {
					guests = append(guests, fmt.Sprint("G", k))
				}
				cfg := zvmtest.Config(guests...)
				cfg.Systems[0].Delays = zvmsim.DefaultDelays()
				b := newBench(t, cfg)
				var agents sync.WaitGroup
				for _, guest := range guests {
					env := platformtest.NewEnv(t)
					env.Env.Clock = platform.SystemClock{}
					agents.Go(func() {
						stdin := pairStdin + tc.options + "plug=" + guest + "\n"
						status := b.agent.Run(context.Background(), env.WithStdin(stdin), nil)
						if status != 0 || strings.Contains(tc.options, "action=off") && b.isOn(guest) {
							t.Errorf("%s is %v: status %d: %s", guest, b.sim.State(guest), status, env.Stderr.String())
						}
					})
					time.Sleep(tc.apart)
				}
				agents.Wait()
				time.Sleep(time.Minute) // z/VM also executes the calls that nobody waits for.
				if got, most := b.sim.Requests(""), tc.agents*tc.needed*3/2; got > most {
					t.Errorf("%d calls, want at most %d", got, most)
				}
				if got := b.sim.Requests(smapi.ImageDeactivate); got != tc.agents {
					t.Errorf("%d orders, want one for each guest", got)
				}
			})
		})
	}
}

// TestSlow_LostQuestion: the first question gets no answer. It is repeated after shell_timeout, also if the calls
// take turns with the password.
func TestSlow_LostQuestion(t *testing.T) {
	t.Parallel()
	for _, options := range []string{"", "single_login=1\n"} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "do=stall-id,delay=1h,count=1")
			if status := b.stdin(manualStdin + "action=off\n" + options); status != 0 || b.isOn("CNODE1") {
				t.Errorf("with %q: status %d: %s", options, status, b.env.Stderr.String())
			}
		})
	}
}

// TestSlow_LateAnswers: what the core makes of the answer to a status query that it has set aside.
func TestSlow_LateAnswers(t *testing.T) {
	t.Parallel()
	at := func(seconds time.Duration) time.Time { return time.Unix(1000, 0).Add(seconds * time.Second) }
	begin := func(members ...power) (*Core, []Call) {
		p := newWorld(members...).plan(agentproto.Off)
		p.AnswerLimit = 5 * time.Second
		c := NewCore(p, &agentproto.Ledger{Now: time.Now})
		return c, c.Step(at(0), nil).Calls
	}
	on := func(c Call) *Answer { return &Answer{ID: c.ID, Names: []string{"CNODE1"}} }
	off := func(c Call) *Answer { return &Answer{ID: c.ID, Reason: 12} }

	t.Run("an off is as old as its question", func(t *testing.T) {
		t.Parallel()
		c, first := begin(powerOff, powerOn)
		c.Step(at(1), &Answer{ID: first[1].ID, Err: errRefused})
		c.Step(at(3), on(c.Step(at(2), nil).Calls[0]))
		c.Step(at(5), nil)
		c.Step(at(6), nil)
		c.Step(at(7), off(first[0]))
		if c.members[0].power != guestOff || c.reportsOff(0) {
			t.Errorf("the answer is lost, or counts although the guest was on after its question: %+v", c.members[0])
		}
	})
	t.Run("it does not undo a newer answer", func(t *testing.T) {
		t.Parallel()
		c, first := begin(powerStopping)
		c.Step(at(5), nil)
		c.Step(at(7), &Answer{ID: c.Step(at(6), nil).Calls[0].ID, Return: 200, Reason: 16})
		c.Step(at(8), off(first[0]))
		if m := c.members[0]; m.power != guestGoingOff {
			t.Errorf("the old answer counts: %+v", m)
		}
	})
	t.Run("it does not take the place of an order", func(t *testing.T) {
		t.Parallel()
		c, first := begin(powerOn)
		accepted := &Answer{ID: c.Step(at(0), on(first[0])).Calls[0].ID}
		c.Step(at(2), on(c.Step(at(1), accepted).Calls[0]))
		lost := c.Step(at(3), nil).Calls[0]
		c.Step(at(8), nil)
		order := c.Step(at(9), nil).Calls[0]
		c.Step(at(10), off(lost))
		if m := c.members[0]; !order.IsOrder() || m.pending != order {
			t.Errorf("the core does not wait for the answer to %+v: %+v", order, m)
		}
	})
}

// TestSlow_Ends: slow answers earn time, but a guest that stays on is given up in the end.
func TestSlow_Ends(t *testing.T) {
	t.Parallel()
	w := newWorld(powerOn)
	w.logoff = time.Hour
	w.members[0].script = map[string][]fault{smapi.ImageStatusQuery: {{delay: 9 * time.Second, stays: true}}}
	p := w.plan(agentproto.Off)
	p.AnswerLimit = 5 * time.Second
	o, took := w.run(t, p)
	if o.Err == nil || took > agentproto.HoldLimit+p.FirstAnswerLimit+p.PowerTimeout {
		t.Errorf("got %+v after %v of virtual time", o, took)
	}
}
