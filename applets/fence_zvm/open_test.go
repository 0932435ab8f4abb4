package zvm

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/cluster/fence"
)

// TestAgent_SlowZVM: z/VM executes power requests late, also those that an agent has given up. A caller repeats each
// action in a new process until it succeeds. What the last one has achieved must last.
func TestAgent_SlowZVM(t *testing.T) {
	t.Parallel()
	const pacemaker = "disable_timeout=1\n"
	faults := []string{"do=stall-id", "do=stall-id,count=1", "do=stall-response", "do=late", "do=late,count=1",
		"do=async", "do=one-write,execute=late"}
	for _, tc := range []struct {
		name, function, options, actions string
		want                             zvmsim.State
	}{
		{"reboot", smapi.ImageDeactivate, "", "reboot", zvmsim.On},
		{"under Pacemaker", smapi.ImageDeactivate, pacemaker, "reboot", zvmsim.On},
		{"off and on", smapi.ImageDeactivate, "", "off on", zvmsim.On},
		{"two guests", smapi.ImageDeactivate, "plug=CNODE2,CNODE1\n", "reboot", zvmsim.On},
		{"under fenced", smapi.ImageDeactivate, "defer_on=1\nskip_wait_on=1\n", "reboot on", zvmsim.On},
		{"cycle", smapi.ImageRecycle, "method=cycle\n", "reboot", zvmsim.On},
		{"on and off", smapi.ImageActivate, "", "off on off", zvmsim.Off},
	} {
		for _, fault := range faults {
			for _, delay := range []time.Duration{19, 38} {
				fault := fmt.Sprintf("function=%s,%s,delay=%ds", tc.function, fault, delay)
				if tc.want == zvmsim.Off && strings.Contains(fault, "execute=late") {
					continue // z/VM accepts a logon in the same way if the guest then fails to start.
				}
				t.Run(tc.name+" with "+fault, func(t *testing.T) {
					t.Parallel() // Each poll reads the ledger's files, which makes this the package's longest test.
					synctest.Test(t, func(t *testing.T) {
						b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
						b.sim.Fault(t, fault)
						for action := range strings.FieldsSeq(tc.actions) {
							b.repeat(t, manualStdin+tc.options+"action="+action+"\n")
						}
						b.staysAt(t, tc.want, tc.name+" with "+fault)
					})
				})
			}
		}
	}
}

// repeat runs the agent until it succeeds. A caller that takes the limits over ends each run after a minute.
func (b *bench) repeat(t *testing.T, stdin string) {
	limit := time.Hour
	if strings.Contains(stdin, "disable_timeout") {
		limit = time.Minute
	}
	for range 10 {
		ctx, cancel := context.WithTimeout(t.Context(), limit)
		status := b.agent.Run(ctx, b.env.WithStdin(stdin), nil)
		cancel()
		if status == 0 {
			return
		}
	}
	t.Fatalf("no success with %q: %s", stdin, b.env.Stderr)
}

// staysAt checks that CNODE1 is in a state, and that nothing changes that.
func (b *bench) staysAt(t *testing.T, want zvmsim.State, name string) {
	time.Sleep(time.Second) // With skip_wait_on, the logon is still under way.
	before := len(b.sim.Actions())
	time.Sleep(2 * fence.RequestLifetime)
	for _, a := range b.sim.Actions()[before:] {
		if c, is := a.(zvmsim.Changed); is && c.Guest == "CNODE1" {
			t.Errorf("safety rule: %s: CNODE1 goes to %v afterwards", name, c.To)
		}
	}
	if got := b.sim.State("CNODE1"); got != want {
		t.Errorf("%s: CNODE1 is %v, want %v", name, got, want)
	}
}

// TestAgent_OpenRequests: the logon waits only for a request whose fate is unknown, and services never wait for it.
func TestAgent_OpenRequests(t *testing.T) {
	const (
		order    = "function=Image_Deactivate,count=1,do="
		rebooted = " [CNODE1 off CNODE1 on]"
		deferred = "the node will be switched on later"
	)
	runCalls(t, []call{
		{"", order + "stall-id,delay=13s", "exit 0 after 13s" + rebooted + "; !waiting up to"},
		{"", order + "code,rc=900,rs=99", rebooted + "; !waiting up to"},
		{"", order + "lost-answer", "exit 0 after 1m0s; " + rebooted + "; waiting up to 60 s"},
		{"action=off", order + "stall-response,delay=13s", "exit 0 after 13s [CNODE1 off]"},
		{"defer_on=1", order + "stall-response,delay=13s", "exit 0 after 5s [CNODE1 off]; " + deferred},
		{"defer_on=1; quiet=1", order + "lost-answer", "[CNODE1 off]; INFO: " + deferred},
		{"defer_on=1", "", "exit 0 after 0s" + rebooted + "; !" + deferred},
		{"defer_on=1; plug=CNODE1,CNODE2", order + "lost-answer", "[CNODE1 off CNODE2 off CNODE2 on]; " + deferred},
		{"action=on; plug=LONGNAME; open_off=30", "", "exit 0 after 30; [LONGNAME on]"},
		{"action=on; plug=LONGNAME; open_off=999", "",
			"exit 1; []; earlier requests may still log guest LONGNAME off"},
		// With five functions, the directory shows that this guest exists, because its logon has to wait.
		{"defer_on=1; plug=LONGNAME; open_off=30", "function=Image_Recycle,do=code,rc=100,rs=16",
			"exit 0 after 0s []; " + deferred},
		// Only the logon can prove that this guest is off.
		{"defer_on=1; plug=LONGNAME; open_off=30", "function=SSI_Query,do=code,rc=100,rs=16",
			"exit 0 after 30; [LONGNAME on]; !" + deferred},
	})
}

func TestStories_Overdue(t *testing.T) {
	foreign := func(w *world, p *Plan) {
		p.Cycle = true
		w.leaveOpen(agentproto.Off, p.Guest)
	}
	runStories(t, []story{
		{"an order is repeated only when its answer is given up", "off", "on; Deactivate: drop@15s", nil,
			"0s Deactivate, 16s Deactivate, 17s ok"},
		{"so is a logon", "on", "off; Activate: drop@15s", nil, "0s Activate, 17s Activate, 17s ok"},
		{"a late answer still proves the force", "off", "on; Deactivate: -@13s; SSI: 100/16...", nil,
			"0s Deactivate, 13s ok"},
		{"a guest that appears during the wait may never have been off", "reboot",
			"off; SSI: 100/16; Status: - on", foreign,
			"0s SSI_Query, 0s Recycle, 0s waiting up to *, 0s *has appeared before it was proven off*"},
		{"the logon of a cycle could not be held back", "reboot", "on", foreign,
			"0s Deactivate, 1s waiting up to *, 40s Activate, 40s ok"},
		{"an order without an answer does not extend power_timeout", "off", "on; Deactivate: hang",
			func(_ *world, p *Plan) { p.PowerTimeout = 2 * time.Second }, "0s Deactivate, 2s *power OFF*"},
		{"nor does it hold the logon back for ever", "reboot", "off; Status: on; Deactivate: hang", nil,
			"0s Deactivate, 20s SSI_Query, 20s waiting up to *, 1m0s Activate, 1m1s ok"},
		{"off watches the guest for as long as a logon is open", "off", "off",
			func(w *world, p *Plan) { w.leaveOpen(agentproto.On, p.Guest) },
			"0s watching guest CNODE1 for up to 40 s*, 40s SSI_Query, 40s Recycle, 40s already"},
	})
}

// leaveOpen gives the world a ledger with a request of another agent, whose fate is unknown.
func (w *world) leaveOpen(action, guest string) {
	w.ledger = &agentproto.Ledger{Now: func() time.Time { return w.now }}
	w.ledger.Begin(action, guest, 0)(true)
}

// TestCore_RebootLeavesNothingOpen: an open logon would delay the next fencing of the guest.
func TestCore_RebootLeavesNothingOpen(t *testing.T) {
	t.Parallel()
	w := newWorld(powerOn)
	p := w.plan(agentproto.Reboot)
	o, _ := w.run(t, p)
	if open := w.ledger.Remaining(agentproto.On, p.Guest); o.Err != nil || open > 0 {
		t.Errorf("the logon stays open for %v; the error is %v", open, o.Err)
	}
}

// TestCore_DeferredRebootAsksNoMore: the core sends nothing once it has left the logon to its caller.
func TestCore_DeferredRebootAsksNoMore(t *testing.T) {
	t.Parallel()
	w := newWorld(powerOn)
	p := w.plan(agentproto.Reboot)
	p.DeferOn = true
	w.leaveOpen(agentproto.Off, p.Guest)
	o, _ := w.run(t, p)
	if lastCall := w.times[len(w.times)-1]; !o.Deferred || !lastCall.Before(w.now) {
		t.Errorf("%+v at %v, with a last call at %v", o, w.now, lastCall)
	}
}

// TestCore_NoWaitForAGuestThatIsOn: another agent sends an order while the core asks for the status.
func TestCore_NoWaitForAGuestThatIsOn(t *testing.T) {
	t.Parallel()
	w := newWorld(powerOn)
	p, ledger := w.plan(agentproto.On), &agentproto.Ledger{Now: func() time.Time { return w.now }}
	core := NewCore(p, ledger)
	status := core.Step(w.now, nil).Calls[0]
	ledger.Begin(agentproto.Off, p.Guest, 0)
	acts := core.Step(w.now, new(w.serve(status)))
	if acts.Done == nil || !acts.Done.On || len(acts.Notices) > 0 {
		t.Errorf("the outcome is %+v, with the notices %q", acts.Done, acts.Notices)
	}
}
