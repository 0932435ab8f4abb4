package network

import (
	"context"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/applets/rgmanager/agents/agentstest"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestIP_RestartInPlace: the neighbours are not asked for an address that this
// process removed from the same interface a moment ago.
func TestIP_RestartInPlace(t *testing.T) {
	t.Parallel()
	const vip = "192.0.2.50/24"
	env := platformtest.NewEnv(t)
	w := &agentstest.Network{Current: platform.Network{
		Links: []platform.Link{{Index: 2, Name: "eth0", Up: true, Carrier: true},
			{Index: 3, Name: "eth1", Up: true, Carrier: true}},
		Addrs: []platform.LinkAddr{{Link: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}},
	}}
	ip := IP(func() (agents.Net, error) { return w, nil }, nil)
	call := &agents.Call{
		Env: env.Env, Dialect: agents.InProcess, Type: "ip", Name: vip,
		Params: []agents.Param{{Name: "address", Value: vip}},
	}
	run := func(action func(context.Context, *agents.Call) error) {
		t.Helper()
		if err := action(t.Context(), call); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct {
		name  string
		asked int
		do    func()
	}{
		{"the first start", 1, func() { run(ip.Start) }},
		{"a restart", 0, func() { run(ip.Stop); run(ip.Start) }},
		{"as late as is allowed", 0, func() { run(ip.Stop); env.Clock.Advance(vacancyLimit); run(ip.Start) }},
		{"later", 1, func() { run(ip.Stop); env.Clock.Advance(vacancyLimit + 1); run(ip.Start) }},
		{"somebody else removed it", 1, func() { w.Current.Addrs = w.Current.Addrs[:1]; run(ip.Stop); run(ip.Start) }},
		{"to another interface", 1, func() {
			run(ip.Stop)
			w.Current.Addrs[0].Link = 3
			run(ip.Start)
		}},
		{"a word is good once", 1, func() {
			run(ip.Stop)
			run(ip.Start)
			w.Current.Addrs = w.Current.Addrs[:1]
			run(ip.Start)
		}},
		{"duplicate address detection had failed", 1, func() {
			w.Current.Addrs[1].Failed = true
			run(ip.Stop)
			run(ip.Start)
		}},
		{"it could not be removed", 1, func() {
			w.DeadNet = true
			if ip.Stop(t.Context(), call) == nil {
				t.Error("stopped")
			}
			w.Current.Addrs = w.Current.Addrs[:1]
			run(ip.Start)
		}},
	} {
		w.Asked = 0
		tc.do()
		if w.Asked != tc.asked || len(w.Current.Addrs) != 2 {
			t.Errorf("%s: asked %d times, want %d; %v", tc.name, w.Asked, tc.asked, w.Current.Addrs)
		}
	}
}

func TestIP_PrepareStart(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name, owner string
		carrier     bool
		wait        time.Duration
		asked, code int
	}{
		{"the address is free", "", true, vacancyLimit, 0, agents.OK},
		{"the answer is too old", "", true, vacancyLimit + 1, 1, agents.OK},
		{"there was no link", "", false, 0, 1, agents.OK},
		{"another machine has it", "02:00:00:00:00:01", true, 0, 1, agents.Generic},
	} {
		env := platformtest.NewEnv(t)
		w := &agentstest.Network{Owner: tc.owner, Current: platform.Network{
			Links: []platform.Link{{Index: 2, Name: "eth0", Up: true, Carrier: tc.carrier}},
			Addrs: []platform.LinkAddr{{Link: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}},
		}}
		ip := IP(onNetwork(w), nil)
		faultOf(t, env, ip, resource.PrepareStart, "address=192.0.2.50/24")
		if len(w.Current.Addrs) != 1 {
			t.Errorf("%s: the addresses before the start are %v", tc.name, w)
		}
		env.Clock.Advance(tc.wait)
		w.Asked, w.Current.Links[0].Carrier = 0, true
		if code, _ := faultOf(t, env, ip, "start", "address=192.0.2.50/24"); code != tc.code || w.Asked != tc.asked {
			t.Errorf("%s: status %d after %d probes, want %d after %d", tc.name, code, w.Asked, tc.code, tc.asked)
		}
	}
}

func onNetwork(w *agentstest.Network) func() (agents.Net, error) {
	return func() (agents.Net, error) { return w, nil }
}

// faultOf runs an action as rgmanager does. params are "name=value".
func faultOf(
	t *testing.T, env *platformtest.Env, a *agents.Agent, action string, params ...string,
) (int, resource.FaultClass) {
	t.Helper()
	var all []agents.Param
	for _, p := range params {
		name, value, _ := strings.Cut(p, "=")
		all = append(all, agents.Param{Name: name, Value: value})
	}
	c, err := a.NewCallFor(env.Env, action, 0, "x", all)
	if err != nil {
		t.Fatal(err)
	}
	return a.Do(t.Context(), c), c.Report.Fault
}

// TestIP_Faults: what a check says of each fault of a started address, and what a repair then does.
func TestIP_Faults(t *testing.T) {
	t.Parallel()
	const wide, own, vip = "e0=10.0.0.1/8", " e1=10.1.2.1/24", " e1=10.1.2.5/24"
	up, unplugged := platform.Link{Up: true, Carrier: true}, platform.Link{Up: true}
	for _, tc := range []struct {
		name, addresses string
		link            platform.Link
		want            resource.FaultClass
		repaired        string
	}{
		{"no link", wide + own + vip, unplugged, resource.Transient, ""},
		{"the interface is down", wide + own + vip, platform.Link{}, resource.Transient, ""},
		{"the address is lost", wide + own, up, resource.Repairable, vip},
		{"so is the link", wide + own, unplugged, resource.Transient, ""},
		{"only a wider network is left", wide, up, resource.Transient, ""},
	} {
		env, w := platformtest.NewEnv(t), &agentstest.Network{}
		w.Current.Links = []platform.Link{{Index: 2, Name: "e0", Up: true, Carrier: true},
			{Index: 3, Name: "e1", Up: true, Carrier: true}}
		w.Set(wide + own)
		ip := IP(onNetwork(w), nil)
		faultOf(t, env, ip, "start", "address=10.1.2.5")
		w.Set(tc.addresses)
		w.Current.Links[1].Up, w.Current.Links[1].Carrier = tc.link.Up, tc.link.Carrier
		code, fault := faultOf(t, env, ip, "status", "address=10.1.2.5")
		faultOf(t, env, ip, "recover", "address=10.1.2.5")
		if code == agents.OK || fault != tc.want || w.String() != tc.addresses+tc.repaired {
			t.Errorf("%s: status %d and fault %d, want %d; after the repair: %v", tc.name, code, fault, tc.want, w)
		}
	}
}

// blinking is a network whose link is missing for some looks.
type blinking struct {
	agentstest.Network
	looks int
}

func (b *blinking) State() (*platform.Network, error) {
	b.looks--
	b.Current.Links = []platform.Link{{Index: 2, Name: "e0", Up: true, Carrier: b.looks < 0}}
	b.Set("e0=10.1.2.1/24 e0=10.1.2.5/24")
	return b.Network.State()
}

// TestIP_BlinkUnderPacemaker: Pacemaker knows no transient faults, so the agent itself waits for a link.
func TestIP_BlinkUnderPacemaker(t *testing.T) {
	t.Parallel()
	for looks, want := range map[int]int{3: agents.OK, 100: agents.Generic} {
		env, w := platformtest.NewEnv(t), &blinking{looks: looks}
		env.Vars["OCF_RESKEY_address"], env.Vars["OCF_RESKEY_CRM_meta_interval"] = "10.1.2.5", "10000"
		ip := IP(func() (agents.Net, error) { return w, nil }, nil)
		if got := ip.Main(t.Context(), env.Env, []string{"ip", "monitor"}); got != want {
			t.Errorf("no link for %d looks: status %d, want %d", looks, got, want)
		}
	}
}

// TestIP_BlinkUnderAnotherManager: the original rgmanager recovers a service at its first failed check.
func TestIP_BlinkUnderAnotherManager(t *testing.T) {
	t.Parallel()
	for looks, want := range map[int]int{1: agents.OK, 2: agents.NotRunning} {
		env, w := platformtest.NewEnv(t), &blinking{looks: looks}
		env.Vars["OCF_RESKEY_address"] = "10.1.2.5"
		ip := IP(func() (agents.Net, error) { return w, nil }, nil)
		if got := ip.Main(t.Context(), env.Env, []string{"ip.sh", "status"}); got != want {
			t.Errorf("no link for %d looks: status %d, want %d", looks, got, want)
		}
	}
}

// TestIP_ReorderAfterAStop: a check has decided to put two addresses behind the interface's own one, and one of them
// is stopped before it can. That one must not come back.
func TestIP_ReorderAfterAStop(t *testing.T) {
	t.Parallel()
	env, w := platformtest.NewEnv(t), wireWith("e0=10.1.2.1/24")
	ip := ipAgentOn(w)
	faultOf(t, env, ip, "start", "address=10.1.2.5")
	faultOf(t, env, ip, "start", "address=10.1.2.6")
	w.Set("e0=10.1.2.5/24 e0=10.1.2.6/24 e0=10.1.2.1/24")
	w.Current.Addrs[1].Secondary, w.Current.Addrs[2].Secondary = true, true
	c, err := ip.NewCallFor(env.Env, "status", 0, "x", []agents.Param{{Name: "address", Value: "10.1.2.5"}})
	if err != nil {
		t.Fatal(err)
	}
	c.Log = func(_ slog.Level, text string) {
		if strings.Contains(text, "reordering them") {
			faultOf(t, env, ip, "stop", "address=10.1.2.6")
		}
	}
	if code := ip.Do(t.Context(), c); code != agents.OK || w.String() != "e0=10.1.2.1/24 e0=10.1.2.5/24" {
		t.Errorf("status %d, and the addresses %v", code, w)
	}
}

// announcer counts announcements. After some of them the address is gone.
type announcer struct {
	agentstest.Network
	said, last int
}

func (s *announcer) Announce(*platform.Link, netip.Addr) error {
	s.said++
	if s.said == s.last {
		s.Current.Addrs = nil
	}
	return nil
}

// TestIP_SilentWhenGone: an address that was removed, or moved to another interface,
// is no longer announced: another node may have it by now.
func TestIP_SilentWhenGone(t *testing.T) {
	t.Parallel()
	p := netip.MustParsePrefix("192.0.2.50/24")
	link := &platform.Link{Index: 2, HW: []byte{2, 0, 0, 0, 0, 1}}
	for _, tc := range []struct {
		name       string
		on         int // the interface that has it
		last, want int
	}{
		{"it stays", 2, 0, announceCount - 1},
		{"it is gone before the first repetition", 0, 0, 0},
		{"it is gone after two", 2, 2, 2},
		{"another interface has it", 3, 0, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			s := &announcer{last: tc.last}
			if tc.on != 0 {
				s.Current.Addrs = []platform.LinkAddr{{Link: tc.on, Prefix: p}}
			}
			env := platformtest.NewEnv(t)
			if err := repeatAnnouncements(t.Context(), &agents.Call{Env: env.Env}, s, link, p); err != nil {
				t.Fatal(err)
			}
			if s.said != tc.want {
				t.Errorf("%d announcements, want %d", s.said, tc.want)
			}
		})
	}
}

// pausedWire is a wire on a machine that is paused during the late check, whose answer is
// that somebody else has the address.
type pausedWire struct{ agentstest.Network }

func (*pausedWire) Claimed(ctx context.Context, _ *platform.Link, _ netip.Addr, _ time.Duration) (string, error) {
	time.Sleep(5 * time.Second)
	return "02:00:00:00:00:09", ctx.Err()
}

// TestIP_LateCheckOutlastsAPause: a duplicate address is given up, also if z/VM pauses the guest
// right after the start.
func TestIP_LateCheckOutlastsAPause(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const vip = "192.0.2.50/24"
		w := &pausedWire{agentstest.Network{Current: platform.Network{
			Links: []platform.Link{{Index: 2, Name: "eth0", Up: true, Carrier: true, HW: []byte{2, 0, 0, 0, 0, 1}}},
			Addrs: []platform.LinkAddr{{Link: 2, Prefix: netip.MustParsePrefix("192.0.2.1/24")}},
		}}}
		call := &agents.Call{
			Env: platformtest.NewEnv(t).Env, Dialect: agents.InProcess, Type: "ip", Name: vip,
			Params: []agents.Param{{Name: "address", Value: vip}},
		}
		if err := IP(func() (agents.Net, error) { return w, nil }, nil).Start(t.Context(), call); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour) // of virtual time
		synctest.Wait()
		if len(w.Current.Addrs) != 1 {
			t.Errorf("the duplicate address is still here: %v", w.Current.Addrs)
		}
	})
}
