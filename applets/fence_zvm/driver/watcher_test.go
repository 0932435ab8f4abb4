package zvmdriver

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon/selfcheck"
	"github.com/haobox/haobox/platform"
)

// testHost notes the votes and the warnings of a watcher.
type testHost struct {
	heard
	env     platform.Env
	watcher *watcher
	proofs  atomic.Int32
}

func (h *testHost) Env() platform.Env                { return h.env }
func (h *testHost) Infof(string, ...any)             {}
func (h *testHost) Warnf(format string, args ...any) { h.add(fmt.Sprintf(format, args...)) }
func (h *testHost) ProveAgain()                      { h.proofs.Add(1) }
func (h *testHost) AwaitSecrets(context.Context)     {}

func (h *testHost) Vote(v fencing.Vote) {
	if v.Verb == api.VoteWatch {
		h.mu.Lock()
		h.beats++
		h.mu.Unlock()
	}
	if v.Verb != api.VoteWatch {
		h.add(fmt.Sprintf("%s %d (%s)", v.Verb, v.Node, v.Guest))
	}
}

func (h *testHost) Login(_ context.Context, _ string, _ api.LoginUrge, login func() api.LoginVerdict) (bool, error) {
	login()
	return true, nil
}

// watch watches a device with the guests CNODE1 and CNODE2 until the test ends.
func (b *bench) watch(t *testing.T, options string) *testHost {
	h := &testHost{env: b.env.Env}
	h.watcher = newWatcher(h)
	addresses, _, err := b.agent.Names(h.env, []byte(manualStdin+options))
	if err != nil {
		t.Fatal(err)
	}
	dev := h.watcher.newDevice("z", &b.agent, []byte(manualStdin+options), addresses)
	dev.nodes = map[string]cluster.NodeID{"CNODE1": 1, "CNODE2": 2}
	h.watcher.start(t.Context(), dev, true)
	return h
}

func TestWatch_Relocation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1", "CNODE2")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name = "ZVM2"
		s.Delays.Relocation, s.Switches.RelocationLogoff = 40*time.Second, true
		b := newBench(t, cfg)
		h := b.watch(t, "ipaddr=ZVM1,ZVM2\n")
		h.expect(t, 5*time.Second)
		b.sim.Do(zvmsim.Relocate{Guest: "CNODE1", Member: "ZVM2"})
		h.expect(t, time.Second, "moving 1")
		h.expect(t, 35*time.Second, "moving 1")
		h.expect(t, time.Hour, "arrived 1") // The logoff on ZVM1 is not reported.

		b.sim.Do(zvmsim.Relocate{Guest: "CNODE1", Member: "ZVM1"})
		h.expect(t, time.Second, "moving 1")
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
		h.expect(t, time.Hour, "arrived 1", "off 1 ()")
	})
}

// TestMoves_Limit: a relocation whose end is never reported does not hold fencing back for long.
func TestMoves_Limit(t *testing.T) {
	t.Parallel()
	reports, now := 0, time.Unix(1000, 0)
	all := moves{report: func(api.VoteVerb, string, string) { reports++ }}
	all.record(now, smapi.GuestEvent{Kind: smapi.GuestLeaves, Guest: "A"})
	all.renew(now.Add(moveLimit))
	all.forget()
	all.renew(now.Add(moveRenewal))
	if reports != 1 {
		t.Errorf("%d reports, want 1", reports)
	}
}

// TestWatch_Unreadable: an event of unknown length hides no logoff, and many of them cause few logins.
func TestWatch_Unreadable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE2"})
		time.Sleep(time.Minute)
		h := b.watch(t, "")
		h.expect(t, 5*time.Second)
		client := smapi.Client{Dialer: b.sim.Dialer("", ""), User: zvmtest.User, Password: zvmtest.Password}
		for range 20 {
			err := client.AddEvent(t.Context(), smapi.EncodeGuestEvents(
				smapi.GuestEvent{Class: 4, Kind: 99}, smapi.GuestEvent{Kind: smapi.GuestLogoff, Guest: "CNODE2"}))
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		h.expect(t, time.Minute, "class 4, kind 99", "off 2 ()", "class 4, kind 99", "off 2 ()")
	})
}

// TestWatch_OneSubscription: one node keeps the events, and the others say that they have none.
func TestWatch_OneSubscription(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1", "CNODE2")
		cfg.Systems[0].Switches.OneSubscription = true
		cfg.Systems[0].Delays.Answer = time.Second / 2
		b := newBench(t, cfg)
		var nodes []*testHost
		for range 3 {
			nodes = append(nodes, b.watch(t, ""))
			time.Sleep(5 * time.Second)
		}
		time.Sleep(yieldPause * 9 / 2)
		synctest.Wait()
		var devices []selfcheck.Device
		for _, h := range nodes {
			devices = append(devices, h.watcher.Devices()...)
		}
		limited := func(d selfcheck.Device) bool { return len(d.Limited) == 1 && d.Broken == nil }
		if len(devices) != 2 || !limited(devices[0]) || !limited(devices[1]) {
			t.Errorf("the nodes report %+v", devices)
		}
		if n := b.sim.Requests(smapi.EventSubscribe); n > 40 {
			t.Errorf("%d subscriptions in an hour", n)
		}
	})
}

// TestWatch_Unsubscribes: a subscription that may be in the way is ended, but seldom.
func TestWatch_Unsubscribes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
		b.watch(t, "")
		time.Sleep(time.Hour)
		b.sim.Fault(t, "function=Event_Subscribe,do=code,rc=900,rs=99")
		h := b.watch(t, "")
		time.Sleep(yieldPause / 2)
		if n := b.sim.Requests(smapi.EventUnsubscribe); n != 2 || len(h.watcher.Devices()) != 1 {
			t.Errorf("%d calls of two nodes; devices %+v", n, h.watcher.Devices())
		}
	})
}

// TestWatch_Authority: a site need not grant events. Without SSI_Query, they need the declaration.
func TestWatch_Authority(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
		b.sim.Fault(t, "function=SSI_Query,do=code,rc=100,rs=16")
		declared, undeclared := b.watch(t, "all_systems=1\n"), b.watch(t, "")
		undeclared.expect(t, 5*time.Second, "set all_systems=1")
		b.sim.Do(zvmsim.Panic{Guest: "CNODE1"})
		declared.expect(t, time.Second, "failed 1 (CNODE1)")
		if undeclared.watcher.CanProveOff(t.Context(), 1, "voter") {
			t.Error("a guest may be switched off that cannot be proven off")
		}
		b.sim.Fault(t, "function=Event_Subscribe,do=code,rc=100,rs=16")
		refused := b.watch(t, "all_systems=1\n")
		refused.expect(t, time.Minute)
		if all := slices.Concat(refused.watcher.Devices(), undeclared.watcher.Devices()); len(all) > 0 {
			t.Errorf("problems: %+v", all)
		}
	})
}

// TestWatch_Unreachable: a server that takes no connection calls for one new proof, even if it has never sent an
// event. The device is unreachable only if all its servers are.
func TestWatch_Unreachable(t *testing.T) {
	t.Parallel()
	for addresses, want := range map[string]bool{"mute": true, "down": true, "down,ZVM1": false} {
		synctest.Test(t, func(t *testing.T) {
			h := newBench(t, zvmtest.Config("CNODE1", "CNODE2")).watch(t, "ipaddr="+addresses+"\n")
			h.expect(t, time.Minute, "no z/VM events")
			if got := selfcheck.Unreachable(h.watcher.Devices()); (got != nil) != want || h.proofs.Load() != 1 {
				t.Errorf("%s: unreachable: %q; %d proofs, want 1", addresses, got, h.proofs.Load())
			}
		})
	}
}

// TestWatch_WithoutTLS: an idle watcher does not keep sending the password, and still gets the events.
func TestWatch_WithoutTLS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.TwoMembers())
		h := b.watch(t, "ipaddr=ZVM1,ZVM2\ndisable_ssl=1\n")
		h.expect(t, 10*time.Second)
		before := b.sim.Requests("")
		if renewals := h.expect(t, time.Hour); renewals < int(time.Hour/HeartbeatEvery) {
			t.Errorf("the promise to report was renewed %d times", renewals)
		}
		if n := b.sim.Requests("") - before; n != 0 {
			t.Errorf("an idle watcher has sent the password %d times", n)
		}
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
		h.expect(t, 5*time.Second, "off 1")
	})
}

// TestListen_WithoutTLS: subscriptions that never work are tried ever more rarely.
func TestListen_WithoutTLS(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		b.sim.Fault(t, "function=Event_Subscribe,do=code,rc=100,rs=16")
		b.listen(t, manualStdin+"disable_ssl=1\n")
		time.Sleep(24 * time.Hour)
		if n := b.sim.Requests(smapi.EventSubscribe); n != 5 { // After 0, 1, 3, 7 and 15 hours.
			t.Errorf("%d subscriptions in a day, want 5", n)
		}
	})
}
