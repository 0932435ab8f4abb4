package zvmdriver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

const manualStdin = "port=CNODE1\nnodename=CNODE1\nagent=fence_zvmip\nipaddr=ZVM1\nlogin=CMANAGER\npasswd=SECRET\n"

// bench is the agent of a fence device before a simulated z/VM, in a synctest bubble.
type bench struct {
	sim   *zvmtest.Sim
	env   *platformtest.Env
	agent zvm.Agent
}

// newBench must be called inside the bubble. An address names a member; "down" and "mute" are nobody.
func newBench(t testing.TB, cfg zvmsim.Config) *bench {
	b := &bench{sim: zvmtest.Start(t, cfg), env: platformtest.NewEnv(t)}
	b.env.Env.Clock = platform.SystemClock{}
	b.agent = zvm.Agent{Name: zvm.IP, Dial: func(e zvm.Endpoint) (smapi.Dialer, error) {
		return b.sim.DialerAt(strings.Split(e.Text, ":")[1]), nil
	}}
	return b
}

// heard is what the listeners of a test have reported.
type heard struct {
	mu    sync.Mutex
	lines []string
	beats int
	// guarded counts the calls of Guard.
	guarded int
	refused atomic.Bool
	// last is the listener of the last address.
	last *Listener
}

// guard withholds the password after a refusal, from all but the routine.
func (h *heard) guard(_ context.Context, _ *smapi.Client, urge api.LoginUrge, login func() error) error {
	h.mu.Lock()
	h.guarded++
	h.mu.Unlock()
	if urge != api.UrgeRoutine && h.refused.Load() {
		return ErrWithheld
	}
	err := login()
	h.refused.Store(WrongPassword(err))
	return err
}

func (h *heard) add(line string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lines = append(h.lines, line)
}

// expect lets time pass, and compares the new reports. Of errors, a part is enough.
func (h *heard) expect(t *testing.T, wait time.Duration, want ...string) (beats int) {
	t.Helper()
	time.Sleep(wait)
	synctest.Wait()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.EqualFunc(h.lines, want, strings.Contains) {
		t.Fatalf("reported %q, want %q", h.lines, want)
	}
	beats, h.lines, h.beats = h.beats, nil, 0
	return beats
}

// listen follows every address of the options until the test ends.
func (b *bench) listen(t *testing.T, options string) *heard {
	addresses, _, err := b.agent.Names(b.env.Env, []byte(options))
	if err != nil {
		t.Fatal(err)
	}
	h := &heard{}
	for i, address := range addresses {
		l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(options), Server: i, Guard: h.guard}
		l.OnAlive = func() { h.mu.Lock(); h.beats++; h.mu.Unlock() }
		l.OnEvent = func(e smapi.GuestEvent) { h.add(fmt.Sprint(address, " ", e.Guest, " ", e)) }
		l.OnBroken = func(err error, advice string) { h.add(fmt.Sprint(err, "; ", advice)) }
		h.last = &l
		go l.Listen(t.Context())
	}
	return h
}

// TestListen: failures and logoffs are reported, a quiet subscription lasts, and one
// that loses its events is replaced.
func TestListen(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1", "CNODE2"))
		h := b.listen(t, manualStdin)
		if beats := h.expect(t, 10*HeartbeatEvery); beats != 10 {
			t.Fatalf("%d heartbeats, want 10", beats)
		}
		b.sim.Do(zvmsim.Panic{Guest: "CNODE1"})
		h.expect(t, time.Second, "CNODE1 "+smapi.GuestEvent{Kind: smapi.GuestFailure}.String())
		b.sim.Fault(t, "function=Event_Stream_Add,count=3,do=not-executed")
		h.expect(t, 2*HeartbeatEvery, ErrNoHeartbeat.Error()+"; trying again")
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE2"})
		h.expect(t, 5*time.Second, "CNODE2 logoff")
	})
}

// TestListen_Password: the password is read for each request.
func TestListen_Password(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		write := func(password smapi.Secret) {
			if err := b.env.FS.WriteFile("/password", []byte(password), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		h := b.listen(t, manualStdin+"password_file=/password\n")
		h.expect(t, time.Second/2, "cannot read password_file")
		write(zvmtest.Password)
		if h.expect(t, 5*time.Second) == 0 {
			t.Fatal("no subscription once the file is there")
		}
		write("")
		h.expect(t, HeartbeatEvery-4*time.Second, "gave an empty one")
		write("WRONG")
		h.expect(t, 10*time.Second, "correct the password")
		write(zvmtest.Password)
		h.expect(t, 2*resubscribeMax)
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
		h.expect(t, 5*time.Second, "CNODE1 logoff")
	})
}

// TestListen_ProvableWithholds: a report of a failure does not send a refused password once more.
func TestListen_ProvableWithholds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := newBench(t, zvmtest.Config("CNODE1")).listen(t, manualStdin+"passwd=WRONG\n")
		h.expect(t, 5*time.Second, "correct the password")
		if err := h.last.Provable(t.Context()); !errors.Is(err, ErrWithheld) {
			t.Error(err)
		}
	})
}

// TestListen_Guard: the subscription and each heartbeat ask the guard. A server that is away does so once.
func TestListen_Guard(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		up, away := b.listen(t, manualStdin), b.listen(t, manualStdin+"ipaddr=down\n")
		away.expect(t, 4*time.Second, "no route", "no route", "no route")
		if beats := up.expect(t, 0); beats != 1 || up.guarded != 2 || away.guarded != 1 {
			t.Errorf("%d heartbeats; the guard was asked %d and %d times", beats, up.guarded, away.guarded)
		}
	})
}

// TestListen_Trouble: only a refusal that needs an administrator is followed by a long pause.
func TestListen_Trouble(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		ssiQuery string
		reports  []string
		alive    bool // after a minute
	}{
		{"code,rc=100,rs=16", []string{"set all_systems=1"}, false},
		{"code,rc=900,rs=99", []string{"; trying again"}, true},
		{"drop", []string{smapi.SSIQuery}, true},
		{"code,rc=900,rs=12", nil, true}, // a z/VM without SSI clusters
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "function=SSI_Query,count=1,do="+tc.ssiQuery)
			h := b.listen(t, manualStdin)
			beats := h.expect(t, time.Minute, tc.reports...)
			if (beats > 0) != tc.alive || h.expect(t, refusedPause) == 0 {
				t.Errorf("%s: %d heartbeats in a minute, or none in an hour", tc.ssiQuery, beats)
			}
		})
	}
}

// TestListen_Kinds: a logon or news of something else than a guest must not get a node fenced.
func TestListen_Kinds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		h := b.listen(t, manualStdin)
		h.expect(t, time.Second)
		clients, _, err := b.agent.Clients(t.Context(), b.env.Env, []byte(manualStdin))
		if err == nil {
			err = clients[0].AddEvent(t.Context(), smapi.EncodeGuestEvents(
				smapi.GuestEvent{Kind: smapi.GuestLogon, Guest: "A"},
				smapi.GuestEvent{Kind: smapi.GuestLeaves, Guest: "B", System: "ZVM2"},
				smapi.GuestEvent{Class: 1, Kind: smapi.GuestFailure, Guest: "C", Extra: []byte{0}},
				smapi.GuestEvent{Class: 2, Kind: smapi.GuestLogoff, Guest: "D"}))
		}
		if err != nil {
			t.Fatal(err)
		}
		h.expect(t, time.Second, "B relocation started", "C cannot run on")
	})
}

// TestListen_AddressIsGone: the defaults can lose an address while its listener runs.
func TestListen_AddressIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, h := newBench(t, zvmtest.Config("CNODE1")), &heard{}
		l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin), Server: 1}
		l.OnBroken = func(err error, _ string) { h.add(err.Error()) }
		go l.Listen(t.Context())
		h.expect(t, 0, "no longer has address 2")
	})
}

// TestListen_Order: Alive is not called after its subscription has ended.
func TestListen_Order(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, h := newBench(t, zvmtest.Config("CNODE1")), &heard{}
		ctx, cancel := context.WithCancel(t.Context())
		l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin), Guard: h.guard}
		l.OnAlive = func() { cancel(); time.Sleep(time.Second); h.add("alive") }
		l.Listen(ctx)
		h.add("over")
		h.expect(t, time.Minute, "alive", "over")
	})
}

// TestListen_SSI: each member reports its own guests. A device that does not name them
// all cannot prove a logoff, and gets no events.
func TestListen_SSI(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name = "ZVM2"
		b := newBench(t, cfg)
		partial, whole := b.listen(t, manualStdin), b.listen(t, manualStdin+"ipaddr=ZVM1,ZVM2\n")
		partial.expect(t, time.Second, zvm.ErrMembers.Error())
		b.sim.Do(zvmsim.Relocate{Guest: "CNODE1", Member: "ZVM2"})
		time.Sleep(time.Minute)
		whole.mu.Lock()
		whole.lines = nil // the member that it left may call that a logoff
		whole.mu.Unlock()
		b.sim.Do(zvmsim.LogOff{Guest: "CNODE1"})
		whole.expect(t, 5*time.Second, "ZVM2 CNODE1 logoff")
		partial.expect(t, 0)
	})
}

// TestMembers: the first member that answers speaks for all, and a wrong password goes to one of them.
func TestMembers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name = "ZVM2"
		b, h := newBench(t, cfg), &heard{}
		l := Listener{
			Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin + "ipaddr=down,ZVM1,ZVM2\n"), Guard: h.guard,
		}
		if ssi, err := l.Members(t.Context()); err != nil || len(ssi.Members) != 2 || h.guarded != 1 || l.Server != 1 {
			t.Errorf("%v, %v after %d logins, from address %d", ssi, err, h.guarded, l.Server)
		}
		l.Options = append(l.Options, "passwd=WRONG\n"...)
		if _, err := l.Members(t.Context()); !WrongPassword(err) || h.guarded != 2 {
			t.Errorf("%v after %d logins", err, h.guarded)
		}
	})
}

// TestListen_Inactive: only a clear answer counts, and a refused password is sent once.
func TestListen_Inactive(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		answer, options           string
		inactive, fails, withheld bool
	}{
		{answer: "code,rc=0,rs=12", inactive: true},
		{answer: "code,rc=200,rs=12", inactive: true},
		{answer: "code,rc=0,rs=0"},
		{answer: "code,rc=200,rs=16"},
		{answer: "code,rc=900,rs=99", fails: true},
		{answer: "code,rc=120,rs=0", fails: true, withheld: true},
		{answer: "drop", fails: true},
		{answer: "code,rc=0,rs=12", options: "login=", fails: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "function=Image_Status_Query,do="+tc.answer)
			l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin + tc.options)}
			l.Guard = new(heard).guard
			inactive, err := l.Inactive(t.Context(), "CNODE1")
			_, again := l.Inactive(t.Context(), "CNODE1")
			if inactive != tc.inactive || (err != nil) != tc.fails || errors.Is(again, ErrWithheld) != tc.withheld {
				t.Errorf("%+v: got %t, %v, and then %v", tc, inactive, err, again)
			}
		})
	}
}

// TestListen_WithheldPassword: once the guard lets the password through, questions may use it again.
func TestListen_WithheldPassword(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b, h := newBench(t, zvmtest.Config("CNODE1")), &heard{}
		l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin), OnAlive: func() {}}
		l.Guard = func(context.Context, *smapi.Client, api.LoginUrge, func() error) error {
			l.Guard = h.guard
			return ErrWithheld
		}
		l.OnBroken = func(_ error, advice string) { h.add(advice) }
		go l.Listen(t.Context())
		h.expect(t, time.Minute, api.PasswordRemedy)
		if _, err := l.Inactive(t.Context(), "CNODE1"); err != nil {
			t.Error(err)
		}
	})
}

func TestListen_Forbidden(t *testing.T) {
	t.Parallel()
	for _, function := range []string{"Event_Subscribe", "Event_Stream_Add"} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "function="+function+",do=code,rc=100,rs=16")
			b.listen(t, manualStdin).expect(t, refusedPause/2, "add the AUTHLIST lines")
		})
	}
}

// TestListen_DefaultsBreak: the fault is named, and not taken for one of the server or of the declaration.
func TestListen_DefaultsBreak(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBench(t, zvmtest.Config("CNODE1"))
		h := b.listen(t, manualStdin+"ip=down")
		h.expect(t, 0, "no route")
		if err := b.env.FS.MkdirAll(zvm.DefaultsFile, 0o700); err != nil {
			t.Fatal(err)
		}
		h.add(fmt.Sprint(b.agent.CheckDeclared(b.env.Env, h.last.Options)))
		h.expect(t, resubscribeFirst, "cannot read the defaults", "cannot read the defaults")
	})
}

func TestReach_HangsUp(t *testing.T) {
	t.Parallel()
	conn, _ := net.Pipe()
	client := &smapi.Client{Dialer: smapi.DialFunc(func(context.Context) (smapi.Conn, error) { return conn, nil })}
	if err := reach(t.Context(), client); err != nil || conn.SetDeadline(time.Time{}) == nil {
		t.Errorf("got %v, or the connection is still open", err)
	}
}

// TestListen_CountsEnds: only what another subscriber can cause counts as a loss or as a dud.
func TestListen_CountsEnds(t *testing.T) {
	t.Parallel()
	refusal := func(function string, ret, reason int) error {
		return &smapi.ResultError{Function: function, Return: ret, Reason: reason}
	}
	lost := func(function string, err error) error {
		return &smapi.TransportError{Function: function, Kind: smapi.ErrLost, Err: err}
	}
	env := platformtest.NewEnv(t).Env
	for name, tc := range map[string]struct {
		worked       time.Duration
		err          error
		losses, duds int
	}{
		"short":                   {steadyAfter - 1, ErrNoHeartbeat, 2, 0},
		"steady, then silent":     {steadyAfter, ErrNoHeartbeat, 0, 0},
		"steady, then closed":     {steadyAfter, lost(smapi.EventSubscribe, io.EOF), 0, 0},
		"closed":                  {0, lost(smapi.EventSubscribe, io.EOF), 2, 0},
		"timed out":               {0, lost(smapi.EventSubscribe, smapi.ErrTimeout), 0, 0},
		"another call is closed":  {0, lost(smapi.SSIQuery, io.EOF), 0, 0},
		"silent":                  {0, ErrNoHeartbeat, 0, 2},
		"refused":                 {0, refusal(smapi.EventSubscribe, 900, 99), 0, 2},
		"another call is refused": {0, refusal(smapi.SSIQuery, 900, 99), 0, 0},
		"no authority":            {0, refusal(smapi.EventSubscribe, 100, 16), 0, 0},
		"wrong password":          {0, refusal(smapi.EventSubscribe, 120, 0), 0, 0},
	} {
		l := Listener{Env: env, losses: 1, duds: 1}
		if tc.worked > 0 {
			l.aliveSince = env.Clock.Now().Add(-tc.worked)
		}
		l.countEnd(tc.err)
		if l.losses != tc.losses || l.duds != tc.duds || !l.aliveSince.IsZero() {
			t.Errorf("%s: %d losses, %d duds, alive since %v", name, l.losses, l.duds, l.aliveSince)
		}
	}
}

// TestListen_Yields: a node leaves the events to another only if its subscriptions do not last.
func TestListen_Yields(t *testing.T) {
	t.Parallel()
	for lasts, advice := range map[time.Duration]string{time.Minute: displacedAdvice, 2 * steadyAfter: RetryAdvice} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			h := b.listen(t, manualStdin)
			for _, want := range []string{RetryAdvice, RetryAdvice, advice} {
				h.expect(t, lasts)
				b.sim.Fault(t, "function=Event_Stream_Add,count=3,do=not-executed")
				h.expect(t, 2*HeartbeatEvery, want)
			}
		})
	}
}

func TestListen_ClearsTheWay(t *testing.T) {
	t.Parallel()
	for duds, want := range map[int]int{maxDuds - 1: 0, maxDuds: 1} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, fmt.Sprintf("function=Event_Subscribe,count=%d,do=code,rc=900,rs=99", duds))
			b.listen(t, manualStdin).expect(t, time.Minute, slices.Repeat([]string{RetryAdvice}, duds)...)
			if got := b.sim.Requests(smapi.EventUnsubscribe); got != want {
				t.Errorf("%d calls of Event_Unsubscribe after %d refusals", got, duds)
			}
		})
	}
}

// TestListen_Pauses: they stay short only while an attempt costs no login.
func TestListen_Pauses(t *testing.T) {
	t.Parallel()
	for fault, attempts := range map[string]int{"do=refuse": 14, "do=drop": 6} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, fault)
			b.listen(t, manualStdin).expect(t, time.Minute, slices.Repeat([]string{RetryAdvice}, attempts)...)
		})
	}
}

// TestListen_RefusalsCount: the guard learns of a password that a subscription or a proof has found to be wrong.
func TestListen_RefusalsCount(t *testing.T) {
	t.Parallel()
	for code, wrong := range map[string]bool{"rc=120,rs=0": true, "rc=900,rs=99": false} {
		synctest.Test(t, func(t *testing.T) {
			b := newBench(t, zvmtest.Config("CNODE1"))
			b.sim.Fault(t, "function=Event_Subscribe,do=code,"+code)
			b.sim.Fault(t, "function=Check_Authentication,do=code,"+code)
			h := b.listen(t, manualStdin)
			h.expect(t, resubscribeFirst/2, smapi.EventSubscribe)
			if h.refused.Load() != wrong || (h.guarded > 1) != wrong {
				t.Errorf("%s: refused is %t after %d logins", code, h.refused.Load(), h.guarded)
			}
			l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin), Guard: new(heard).guard}
			first, second := l.Provable(t.Context()), l.Provable(t.Context())
			if errors.Is(second, ErrWithheld) != wrong {
				t.Errorf("%s: the proof ends with %v, and then with %v", code, first, second)
			}
		})
	}
}

// TestListen_MemberAway: events go on while a member is down. A guest that has failed is
// switched off early only if it can still be fenced afterwards.
func TestListen_MemberAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		cfg := zvmtest.Config("CNODE1")
		s := &cfg.Systems[0]
		s.Members = append(s.Members, s.Members[0])
		s.Members[1].Name, s.Members[1].State = "ZVM2", zvmsim.MemberDown
		b := newBench(t, cfg)
		if b.listen(t, manualStdin).expect(t, time.Second) == 0 {
			t.Error("no subscription, although the member without an address is down")
		}
		for _, tc := range []struct {
			ip       string
			state    zvmsim.MemberState
			provable bool
		}{
			{"ZVM1,ZVM2", zvmsim.MemberUp, true},
			{"ZVM1,ZVM2", zvmsim.MemberDown, true},
			{"ZVM1,ZVM2", zvmsim.MemberNoService, false},
			{"ZVM1,ZVM2", zvmsim.MemberCrashed, false},
			{"ZVM1", zvmsim.MemberDown, true},
			{"ZVM1", zvmsim.MemberUp, false},
			{"down", zvmsim.MemberUp, false},
		} {
			b.sim.Do(zvmsim.SetMember{Member: "ZVM2", State: tc.state})
			l := Listener{Agent: &b.agent, Env: b.env.Env, Options: []byte(manualStdin + "ipaddr=" + tc.ip + "\n")}
			l.Guard = new(heard).guard
			if err := l.Provable(t.Context()); (err == nil) != tc.provable {
				t.Errorf("%s with ZVM2 %v: %v", tc.ip, tc.state, err)
			}
		}
	})
}

// TestListen_ProvableAlone: a device with one system that stands alone need not be asked again.
func TestListen_ProvableAlone(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		ip        string
		ssi, want bool
	}{{"ZVM1", false, true}, {"ZVM1:1,ZVM1", false, false}, {"ZVM1", true, false}} {
		synctest.Test(t, func(t *testing.T) {
			cfg := zvmtest.Config("CNODE1")
			if s := &cfg.Systems[0]; tc.ssi {
				s.Members = append(s.Members, s.Members[0])
				s.Members[1].Name, s.Members[1].State = "ZVM2", zvmsim.MemberDown
			}
			b := newBench(t, cfg)
			h := b.listen(t, manualStdin+"ip="+tc.ip)
			h.expect(t, 5*time.Second)
			b.sim.Fault(t, "function=Check_Authentication,do=drop")
			if err := h.last.Provable(t.Context()); (err == nil) != tc.want {
				t.Errorf("%+v: %v", tc, err)
			}
		})
	}
}

// TestAgent_LastAddress: every way to z/VM falls back to the last address of a name that cannot be resolved.
func TestAgent_LastAddress(t *testing.T) {
	t.Parallel()
	const dir, name = "/var/lib/haobox/fence_addresses/", "zvm..invalid" // No name server is asked for such a name.
	const options = manualStdin + "action=monitor\nipport=1\nipaddr=" + name
	env, agent := platformtest.NewEnv(t), zvm.Agent{Name: zvm.IP, Dial: zvm.Dial}
	env.Env.Clock = platform.SystemClock{}
	entry := []byte("127.0.0.1 2000-01-01T00:00:00Z")
	if err := errors.Join(env.FS.MkdirAll(dir, 0o700), env.FS.WriteFile(dir+name, entry, 0o600)); err != nil {
		t.Fatal(err)
	}
	agent.Run(t.Context(), env.WithStdin(options), nil)
	l := Listener{Agent: &agent, Env: env.Env, Options: []byte(options), Guard: new(heard).guard}
	_, err := l.Inactive(t.Context(), "CNODE1")
	for i, said := range []any{env.Stderr, err, l.Provable(t.Context())} {
		if !strings.Contains(fmt.Sprint(said), "its last address does not work") {
			t.Errorf("way %d: %v", i, said)
		}
	}
}

func TestListen_ProvableWithBadOptions(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t).Env
	for options, want := range map[string]string{"delay=x": "delay", "login=": "login name"} {
		l := Listener{Agent: &zvm.Agent{Name: zvm.IP}, Env: env, Options: []byte(manualStdin + options)}
		if err := l.Provable(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("a proof with %s: %v", options, err)
		}
	}
}
