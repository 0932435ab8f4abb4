package assumption

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	zvm "github.com/haobox/haobox/applets/fence_zvm"
	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/applets/fence_zvm/zvmsim/zvmtest"
	"github.com/haobox/haobox/platform"
)

// site is a z/VM, and what happens to it while the test listens.
type site struct {
	change    func(*zvmsim.System)
	fault     string
	meanwhile func(*zvmtest.Sim)
}

// try runs the test in virtual time, and returns the requests that z/VM has seen.
func (s site) try(ctx context.Context, t *testing.T) (Report, []zvmsim.Audit, error) {
	t.Helper()
	cfg := zvmsim.Default("TEST", "OTHER")
	cfg.Systems[0].Members = append(cfg.Systems[0].Members, zvmsim.Member{Name: "ZVM2"})
	cfg.Authorize(zvmtest.User, zvmtest.Password)
	if s.change != nil {
		s.change(&cfg.Systems[0])
	}
	if s.fault != "" {
		f, err := zvmsim.ParseFault(s.fault)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Faults = append(cfg.Faults, f)
	}
	sim := zvmtest.Start(t, cfg)
	test := Test{Client: client(sim), Clock: platform.SystemClock{}, Guests: []string{"test"}, Listen: DefaultListen}
	if s.meanwhile != nil {
		test.OnListening = func() { s.meanwhile(sim) }
	}
	report, err := test.Run(ctx)
	time.Sleep(5 * time.Minute) // z/VM finishes what was given up.
	var requests []zvmsim.Audit
	for _, a := range sim.Actions() {
		if a, is := a.(zvmsim.Audit); is {
			requests = append(requests, a)
		}
	}
	return report, requests, err
}

func client(sim *zvmtest.Sim) *smapi.Client {
	return &smapi.Client{
		Dialer: sim.Dialer("", ""), User: zvmtest.User, Password: zvmtest.Password, ExchangeLimit: CallLimit,
	}
}

func does(e zvmsim.Event) func(*zvmtest.Sim) { return func(sim *zvmtest.Sim) { sim.Do(e) } }

func adds(e smapi.Event) func(*zvmtest.Sim) {
	return func(sim *zvmtest.Sim) { _ = client(sim).AddEvent(context.Background(), e) }
}

func TestRun_Verdicts(t *testing.T) {
	t.Parallel()
	const calls = "wire latency directory unknown-guest ssi "
	const events = "heartbeat added-event two-subscriptions long-subscription "
	readOnly := []string{smapi.CheckAuthentication, smapi.QueryAPIFunctionalLevel, smapi.ImageStatusQuery,
		smapi.SSIQuery, smapi.ImageNameQueryDM, smapi.EventSubscribe, smapi.EventStreamAdd}
	logsOff := does(zvmsim.LogOff{Guest: "TEST"})
	for name, tc := range map[string]struct {
		site
		holds, differs string
	}{
		"nothing happens": {holds: calls + events},
		"a logoff":        {site{meanwhile: logsOff}, calls + events + "event-lengths logoff", ""},
		"another guest logs off": {site{meanwhile: does(zvmsim.Die{Guest: "OTHER"})},
			calls + events + eventLengths, ""},
		"a logoff that is none": {
			site{meanwhile: adds(smapi.EncodeGuestEvents(smapi.GuestEvent{Kind: smapi.GuestLogoff, Guest: "TEST"}))},
			calls + events + eventLengths, logoff},
		"a panic": {site{meanwhile: does(zvmsim.Panic{Guest: "TEST"})}, calls + events + "event-lengths panic", ""},
		"a relocation": {site{meanwhile: does(zvmsim.Relocate{Guest: "TEST", Member: "ZVM2"})},
			calls + events + "event-lengths relocation elsewhere", ""},
		"an unknown event": {site{meanwhile: adds(smapi.Event{Data: []byte{0, 9, 0, 9}})},
			calls + events, eventLengths},
		"another program's event": {site{meanwhile: adds(smapi.Event{Type: 1 << 24, Data: []byte("SECRET")})},
			calls + events, ""},
		"one subscription": {site{change: func(s *zvmsim.System) { s.Switches.OneSubscription = true }},
			calls + "heartbeat added-event long-subscription", twoSubscriptions},
		"no events": {site{fault: "function=Event_Subscribe,do=code,rc=100,rs=16"}, calls, ""},
		"no authority": {site{change: func(s *zvmsim.System) { s.Members[0].AuthList = []byte{} }},
			"wire check-entry refusal", ""},
		"slow": {site{change: func(s *zvmsim.System) { s.Delays.Answer = 3 * time.Second }},
			"wire directory unknown-guest ssi " + events, latency},
		"directory asleep": {site{fault: "function=Image_Name_Query_DM,do=stall-response,delay=2m"},
			"wire latency unknown-guest ssi " + events, directory},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				report, requests, err := tc.try(t.Context(), t)
				got := map[Verdict][]string{Holds: {}, Differs: {}}
				for _, f := range report.Findings {
					got[f.Verdict] = append(got[f.Verdict], f.Name)
				}
				delete(got, Open)
				want := map[Verdict][]string{Holds: strings.Fields(tc.holds), Differs: strings.Fields(tc.differs)}
				if diff := cmp.Diff(want, got); err != nil || diff != "" {
					t.Errorf("%v (-want +got):\n%s\n%s", err, diff, report.Text())
				}
				for _, r := range requests {
					if !slices.Contains(readOnly, r.Function) {
						t.Errorf("it has called %s", r.Function)
					}
				}
				text := report.Text()
				if strings.Contains(text, "SECRET") || strings.Contains(text, fmt.Sprintf("%x", "SECRET")) {
					t.Errorf("the report has a secret:\n%s", text)
				}
			})
		})
	}
}

// TestRun_Flag: the assumptions of a fence race are tried on a flag guest that is off, and it is left as it was.
func TestRun_Flag(t *testing.T) {
	t.Parallel()
	flag := zvm.FlagOf("TEST")
	for name, tc := range map[string]struct {
		isOn, hidesLogoff bool
		want              []Verdict
	}{
		"it is off":             {want: []Verdict{Holds, Holds, Holds, Holds}},
		"z/VM hides the logoff": {hidesLogoff: true, want: []Verdict{Holds, Holds, Differs, Holds}},
		"a node holds it":       {isOn: true, want: []Verdict{Open, Open, Open, Open}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var sim *zvmtest.Sim
			report, _, err := site{meanwhile: func(s *zvmtest.Sim) { sim = s }, change: func(s *zvmsim.System) {
				s.Guests = append(s.Guests, zvmsim.Guest{Name: flag, On: tc.isOn})
				s.Switches.StoppingIsActive = tc.hidesLogoff
			}}.try(t.Context(), t)
			var got []Verdict
			for _, name := range []string{flagGuest, secondLogon, pendingLogoff, idleLogoff} {
				got = append(got, report.find(name).Verdict)
			}
			if err != nil || !slices.Equal(got, tc.want) || (sim.State(flag) == zvmsim.On) != tc.isOn {
				t.Errorf("%s: %v, and the flag is %v:\n%s", name, err, sim.State(flag), report.Text())
			}
		})
	}
}

// TestRun_RefusedPassword: whichever request is the first to be refused, it is the last one.
func TestRun_RefusedPassword(t *testing.T) {
	t.Parallel()
	for skip, more := 0, true; more; skip++ {
		synctest.Test(t, func(t *testing.T) {
			s := site{fault: fmt.Sprint("do=auth,skip=", skip), meanwhile: does(zvmsim.LogOff{Guest: "TEST"})}
			report, requests, err := s.try(t.Context(), t)
			more = len(requests) > skip
			refused := errors.Is(err, &smapi.ResultError{Return: 120})
			if len(requests) > skip+1 || refused != more || (report.Ended != "") != more {
				t.Errorf("%d requests, of which %d passed: %v\n%s", len(requests), skip, err, report.Text())
			}
		})
	}
}

// TestRun_Interrupted: what was seen until then is reported.
func TestRun_Interrupted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		report, _, err := site{meanwhile: func(*zvmtest.Sim) { cancel() }}.try(ctx, t)
		if !errors.Is(err, context.Canceled) || report.find(latency).Verdict != Holds ||
			report.find(longSubscription).Verdict != Open {
			t.Errorf("%v\n%s", err, report.Text())
		}
	})
}

// TestAssumptions_AreDocumented: a reader of a report finds each name on the page.
func TestAssumptions_AreDocumented(t *testing.T) {
	t.Parallel()
	page, err := os.ReadFile("../../../docs/guides/hardware.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range assumptions() {
		if !strings.Contains(string(page), "`"+f.Name+"`") {
			t.Errorf("docs/guides/hardware.md lacks `%s`", f.Name)
		}
	}
}
