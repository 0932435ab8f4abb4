package zvm

import (
	"context"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const pairStdin = "ip=ZVM1\nusername=CMANAGER\npassword=SECRET\nall_systems=1\n"

// pairConfig returns a z/VM of the usual speed with the guests N1 and N2, and the flag guests of some of them.
func pairConfig(logoff time.Duration, flagsOf ...string) zvmsim.Config {
	cfg := zvmtest.Config("N1", "N2")
	s := &cfg.Systems[0]
	s.Delays = zvmsim.DefaultDelays()
	s.Guests[0].Logoff, s.Guests[1].Logoff = &logoff, &logoff
	for _, guest := range flagsOf {
		s.Guests = append(s.Guests, zvmsim.Guest{Name: FlagOf(guest)})
	}
	return cfg
}

// pacemakerNode is a guest of a bench on which Pacemaker runs the agent.
type pacemakerNode struct {
	*bench
	guest string
	env   *platformtest.Env
	agent Agent
}

func (b *bench) pacemakerOn(t *testing.T, guest string, pair Pair) *pacemakerNode {
	n := &pacemakerNode{bench: b, guest: guest, env: platformtest.NewEnv(t), agent: b.agent}
	n.env.Env.Clock = platform.SystemClock{}
	n.env.Env.Hostname = func() (string, error) { return strings.ToLower(guest) + ".example.org", nil }
	n.env.Vars["PCMK_service"] = "pacemaker-fenced"
	n.agent.Pair = func(context.Context) (Pair, string) { return pair, "" }
	return n
}

// run runs the agent for at most Pacemaker's default limit, and no longer than its own guest.
func (n *pacemakerNode) run(stdin string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		for ctx.Err() == nil && n.sim.State(n.guest) != zvmsim.Off {
			time.Sleep(100 * time.Millisecond)
		}
		cancel()
	})
	return n.agent.Run(ctx, n.env.WithStdin(pairStdin+stdin), nil) == 0
}

// fence repeats the agent as Pacemaker does, and returns how long it has taken to switch a guest off.
func (n *pacemakerNode) fence(victim string) time.Duration {
	began := time.Now()
	for try := 0; try < 10 && n.sim.State(n.guest) != zvmsim.Off; try++ {
		if n.run("action=off\nplug=" + victim + "\n") {
			break
		}
		time.Sleep(time.Second)
	}
	return time.Since(began)
}

func (b *bench) isOn(guest string) bool { return b.sim.State(guest) != zvmsim.Off }

// TestRace_SplitUnderPacemaker: both nodes start their agents at about the same time, and exactly one is left.
func TestRace_SplitUnderPacemaker(t *testing.T) {
	t.Parallel()
	const quick, slow = 1500 * time.Millisecond, 18 * time.Second
	const queued = "function=Image_Deactivate,do=stall-id,delay=20s"
	both := []string{"N1", "N2"}
	for name, tc := range map[string]struct {
		logoff  time.Duration
		flagsOf []string
		fault   string
		// lag is how much later N1 starts.
		lag time.Duration
	}{
		"flags":                        {logoff: quick, flagsOf: both},
		"flags and a slow logoff":      {logoff: slow, flagsOf: both},
		"flags and queued orders":      {logoff: quick, flagsOf: both, fault: queued},
		"flags, and the first is late": {logoff: slow, flagsOf: both, lag: 3 * time.Second},
		"flags and only one late order": {
			logoff: quick, flagsOf: both, fault: "target=N2,function=Image_Deactivate,do=late,delay=59s",
		},
		"no flags":                        {logoff: quick},
		"no flags and a slow logoff":      {logoff: slow},
		"no flags and queued orders":      {logoff: quick, fault: queued},
		"no flags, and the first is late": {logoff: slow, lag: 8 * time.Second},
		"only the first has a flag":       {logoff: slow, flagsOf: both[:1]},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t, pairConfig(tc.logoff, tc.flagsOf...))
				if tc.fault != "" {
					b.sim.Fault(t, tc.fault)
				}
				n1, n2 := b.pacemakerOn(t, "N1", PairSplit), b.pacemakerOn(t, "N2", PairSplit)
				var nodes sync.WaitGroup
				nodes.Go(func() { time.Sleep(tc.lag); n1.fence("N2") })
				nodes.Go(func() { n2.fence("N1") })
				nodes.Wait()
				time.Sleep(2 * time.Minute)
				if b.isOn("N1") == b.isOn("N2") {
					t.Errorf("N1 is %v, and N2 is %v:\n%s\n%s", b.sim.State("N1"), b.sim.State("N2"),
						n1.env.Stderr.String(), n2.env.Stderr.String())
				}
			})
		})
	}
}

// TestRace_HungPeer: no state of the flag guests keeps a node from being fenced, and the flags end up off.
func TestRace_HungPeer(t *testing.T) {
	t.Parallel()
	mine, theirs := FlagOf("N2"), FlagOf("N1")
	const prompt, afterWait = 10 * time.Second, yieldTime + orderLife + 20*time.Second
	for name, tc := range map[string]struct {
		leftOn        []string
		fault         string
		least, within time.Duration
	}{
		"they are off":          {within: 6 * time.Second},
		"its own was left on":   {leftOn: []string{mine}, within: prompt},
		"the other was left on": {leftOn: []string{theirs}, least: orderLife, within: afterWait},
		"both were left on":     {leftOn: []string{mine, theirs}, least: orderLife, within: afterWait},
		"its own is forbidden":  {fault: "target=" + mine + ",do=code,rc=100,rs=16", within: prompt},
		"its logon is refused": {
			fault: "target=" + mine + ",function=Image_Activate,do=code,rc=396,rs=4", within: 2 * prompt,
		},
		"its logon has no effect": {
			fault: "target=" + mine + ",function=Image_Activate,do=not-executed", least: orderLife, within: afterWait,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBench(t, pairConfig(time.Second, "N1", "N2"))
				for _, flag := range tc.leftOn {
					b.sim.Do(zvmsim.SetGuest{Guest: flag, State: zvmsim.On})
				}
				if tc.fault != "" {
					b.sim.Fault(t, tc.fault)
				}
				n2 := b.pacemakerOn(t, "N2", PairSplit)
				if took := n2.fence("N1"); b.isOn("N1") || took < tc.least || took > tc.within {
					t.Errorf("N1 is %v after %v:\n%s", b.sim.State("N1"), took, n2.env.Stderr.String())
				}
				time.Sleep(prompt)
				if b.isOn(mine) || b.isOn(theirs) {
					t.Errorf("the flags are %v and %v", b.sim.State(mine), b.sim.State(theirs))
				}
			})
		})
	}
}

// The loser's flag may go up after the winner's last look, and would hold up the next fencing of that node.
func TestRace_LowersALateFlag(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, pairConfig(3*time.Second, "N1", "N2"))
		go func() {
			for b.sim.Requests(smapi.ImageDeactivate) == 0 {
				time.Sleep(100 * time.Millisecond)
			}
			b.sim.Do(zvmsim.SetGuest{Guest: FlagOf("N1"), State: zvmsim.On})
		}()
		b.pacemakerOn(t, "N2", PairSplit).fence("N1")
		time.Sleep(10 * time.Second)
		if b.isOn("N1") || b.isOn(FlagOf("N1")) {
			t.Errorf("N1 is %v, and its flag %v", b.sim.State("N1"), b.sim.State(FlagOf("N1")))
		}
	})
}

// TestRace_OnlyInASplit: a fencing by hand, or in a larger cluster, sends nothing but its own requests.
func TestRace_OnlyInASplit(t *testing.T) {
	t.Parallel()
	for _, pair := range []Pair{NoPair, PairWhole} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second, "N1", "N2"))
			b.pacemakerOn(t, "N2", pair).fence("N1")
			if logons := b.sim.Requests(smapi.ImageActivate); b.isOn("N1") || logons > 0 {
				t.Errorf("pair %d: N1 is %v after %d logons", pair, b.sim.State("N1"), logons)
			}
		})
	}
}

// TestRace_WrongOwnName: a host name that is another guest's never gets that guest logged on.
func TestRace_WrongOwnName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := pairConfig(time.Second)
		cfg.Systems[0].Guests = append(cfg.Systems[0].Guests, zvmsim.Guest{Name: "WEB"})
		b := newBench(t, cfg)
		n2 := b.pacemakerOn(t, "N2", PairSplit)
		n2.env.Env.Hostname = func() (string, error) { return "web", nil }
		if n2.fence("N1"); b.isOn("N1") || b.isOn("WEB") {
			t.Errorf("N1 is %v, and WEB is %v", b.sim.State("N1"), b.sim.State("WEB"))
		}
	})
}

// TestMonitor_LowersAFlag: only while the pair is whole, because in a split an order may rely on it.
func TestMonitor_LowersAFlag(t *testing.T) {
	t.Parallel()
	for pair, stays := range map[Pair]bool{PairWhole: false, PairSplit: true} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second, "N1", "N2"))
			b.sim.Do(zvmsim.SetGuest{Guest: FlagOf("N2"), State: zvmsim.On})
			ok := b.pacemakerOn(t, "N2", pair).run("action=monitor\n")
			time.Sleep(time.Minute)
			if !ok || b.isOn(FlagOf("N2")) != stays {
				t.Errorf("pair %d: success %v, and the flag is %v", pair, ok, b.sim.State(FlagOf("N2")))
			}
		})
	}
}

func TestFlag_Test(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		flagsOf []string
		leftOn  bool
		fault   string
		status  int
	}{
		"it works":       {flagsOf: []string{"N1", "N2"}},
		"it was left on": {flagsOf: []string{"N1", "N2"}, leftOn: true},
		"it is missing":  {flagsOf: []string{"N1"}, status: 2},
		"the other is forbidden": {
			flagsOf: []string{"N1", "N2"}, fault: "target=" + FlagOf("N1") + ",do=code,rc=100,rs=16", status: 2,
		},
		"it does not come up": {
			flagsOf: []string{"N1", "N2"}, fault: "function=Image_Activate,do=not-executed", status: 1,
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second, tc.flagsOf...))
			if tc.leftOn {
				b.sim.Do(zvmsim.SetGuest{Guest: FlagOf("N2"), State: zvmsim.On})
			}
			if tc.fault != "" {
				b.sim.Fault(t, tc.fault)
			}
			status := b.stdin(pairStdin + "action=status\nplug=N1\nrace_guest=N2\ntest_flag=1\n")
			if status != tc.status || status == 0 && b.isOn(FlagOf("N2")) || !b.isOn("N1") {
				t.Errorf("%s: status %d, N1 is %v:\n%s", name, status, b.sim.State("N1"), b.env.Stderr.String())
			}
		})
	}
}

// TestOff_CancelsAWaitingLogon: the guest stays off, unless the last action was a reboot.
func TestOff_CancelsAWaitingLogon(t *testing.T) {
	t.Parallel()
	for actions, wantOn := range map[string]bool{"reboot off": false, "reboot off reboot": true} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second))
			b.sim.Fault(t, "function=Image_Deactivate,count=1,do=silence-after-work")
			n2, rest := b.pacemakerOn(t, "N2", NoPair), ""
			n2.agent.Detach = func(input string) error { rest = input; return nil }
			for action := range strings.FieldsSeq(actions) {
				if !n2.run("action="+action+"\nplug=N1\n") || rest == "" {
					t.Fatalf("%s, at %s:\n%s", actions, action, n2.env.Stderr.String())
				}
			}
			n2.agent.Run(t.Context(), n2.env.WithStdin(rest), nil)
			if b.isOn("N1") != wantOn {
				t.Errorf("%s: N1 is %v:\n%s", actions, b.sim.State("N1"), n2.env.Stderr.String())
			}
		})
	}
}

// TestReboot_EndsWhenOff: Pacemaker recovers nothing before the agent has ended, so a logon that has to wait goes on
// in another process.
func TestReboot_EndsWhenOff(t *testing.T) {
	t.Parallel()
	for _, fault := range []string{
		"function=Image_Activate,count=3,do=code,rc=396,rs=4",
		"function=Image_Activate,count=1,do=silence",
		"function=Image_Deactivate,count=1,do=silence-after-work",
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, pairConfig(time.Second))
			b.sim.Fault(t, fault)
			n2, rest := b.pacemakerOn(t, "N2", NoPair), ""
			n2.agent.Detach = func(input string) error { rest = input; return nil }
			began := time.Now()
			if ok := n2.run("action=reboot\nplug=N1\n"); !ok || time.Since(began) > 10*time.Second || b.isOn("N1") {
				t.Fatalf("%s: success %v after %v:\n%s", fault, ok, time.Since(began), n2.env.Stderr.String())
			}
			if status := n2.agent.Run(t.Context(), n2.env.WithStdin(rest), nil); status != 0 || !b.isOn("N1") {
				t.Errorf("%s: the logon has the status %d:\n%s", fault, status, n2.env.Stderr.String())
			}
		})
	}
}
