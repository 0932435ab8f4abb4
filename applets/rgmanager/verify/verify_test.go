package verify_test

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
)

// service returns web as some words, joined by "+", describe it.
func service(words string) *api.Service {
	s := &api.Service{Name: "service:web", State: api.ServiceStarted, Owner: 1, OwnerName: "n1"}
	for word := range strings.SplitSeq(words, "+") {
		switch word {
		case "passing", "pending", "failing":
			s.Health.State = api.HealthState(word)
		case "503":
			s.Health.Text, s.Health.Rejected = "HTTP 503", true
		case "unreached":
			s.Health.State, s.Health.Peer = api.HealthPassing, api.HealthFailing
		case "recovering":
			s.Health.State, s.Health.Recovering = api.HealthPending, true
		case "starting":
			s.State = api.ServiceStarting
		case "stopped":
			s.State, s.Owner, s.OwnerName = api.ServiceStopped, 0, ""
		case "failed":
			s.State, s.Owner, s.OwnerName = api.ServiceFailed, 0, ""
		case "partial":
			s.Flags = api.FlagPartial
		case "counted":
			s.Failures.Count = 1
		case "n2":
			s.Owner, s.OwnerName = 2, "n2"
		}
	}
	return s
}

var names = map[verify.State]string{
	verify.Passed: "passed", verify.Busy: "busy", verify.Unproven: "unproven", verify.Holding: "holding",
	verify.Idle: "idle", verify.Down: "down", verify.Unhealthy: "unhealthy", verify.Faulted: "faulted",
}

// judge returns the verdicts on looks that are ten seconds apart.
func judge(terms verify.Terms, looks string) (all []verify.Verdict) {
	var w verify.Watch
	for i, words := range strings.Fields(looks) {
		subject := verify.Subject{Service: service(words), Terms: terms}
		all = append(all, w.Judge(time.Unix(int64(10*i), 0), new(api.Status), subject)...)
	}
	return all
}

func TestJudge(t *testing.T) {
	t.Parallel()
	const limit = 15 * time.Second
	since := func(words string) verify.Terms { return verify.Since(service(words)) }
	for name, c := range map[string]struct {
		terms       verify.Terms
		looks, want string
	}{
		"a start":               {looks: "starting pending passing", want: "busy unproven passed"},
		"nothing to check":      {looks: "started", want: "passed"},
		"it does not serve":     {looks: "pending+503 failing", want: "unproven unhealthy"},
		"nobody reaches it":     {since("passing"), "unreached", "unhealthy"},
		"nobody ever did":       {since("unreached"), "unreached", "passed"},
		"it never served":       {since("failing"), "starting failing stopped", "busy passed down"},
		"its recovery goes on":  {since("failing"), "stopped+counted", "passed"},
		"a part is lost":        {since("passing"), "partial", "down"},
		"that part was missing": {since("partial"), "partial", "passed"},
		"it is recovered":       {looks: "recovering+counted passing+counted", want: "unproven passed"},
		"it must not fail":      {verify.Terms{Strict: true}, "passing passing+counted", "passed faulted"},
		"it stays down":         {verify.Terms{DownLimit: limit}, "stopped stopped stopped", "idle idle down"},
		"it is tried again": {
			verify.Terms{DownLimit: limit}, "stopped starting stopped stopped", "idle busy idle idle",
		},
		"its stop has failed": {verify.Terms{DownLimit: limit}, "failed", "down"},
		"patience": {
			verify.Terms{Patience: limit}, "failing failing failing", "unproven unproven unhealthy",
		},
		"a long recovery": {
			verify.Terms{Grace: limit}, "recovering recovering recovering+n2", "unproven unproven unhealthy",
		},
		"errors": {
			verify.Terms{ErrorLimit: limit}, "pending pending+503 pending+503 pending+503",
			"unproven unproven unproven unhealthy",
		},
		"it holds": {
			verify.Terms{Hold: limit}, "passing passing passing passing+n2", "holding holding passed holding",
		},
		"its client is not served": {
			verify.Terms{Hold: limit, Doubted: true}, "passing passing passing", "holding holding holding",
		},
	} {
		var got []string
		for _, v := range judge(c.terms, c.looks) {
			got = append(got, names[v.State])
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

// The status of a service that has just started on the next node no longer says why it has left the last one.
func TestJudge_KeepsTheCause(t *testing.T) {
	t.Parallel()
	v := judge(verify.Terms{Strict: true}, "pending+503 recovering+counted+n2")[1]
	if want := "it did not pass its health check on n1: HTTP 503"; v.Cause != want {
		t.Errorf("the cause is %q, want %q", v.Cause, want)
	}
}

func TestJudge_WaitsForOthers(t *testing.T) {
	t.Parallel()
	var w verify.Watch
	backend := service("starting")
	backend.Name = "service:db"
	for second := range int64(60) {
		all := w.Judge(time.Unix(second, 0), new(api.Status), verify.Subject{Service: backend},
			verify.Subject{Service: service("stopped"), Terms: verify.Terms{DownLimit: time.Second}})
		if all[1].Failed() {
			t.Fatalf("after %d s, while another service is starting: %v", second, all[1])
		}
	}
}

// TestHasFailed_OtherClock: the same failure is not a new one because another clock dates it.
func TestHasFailed_OtherClock(t *testing.T) {
	t.Parallel()
	at := time.Unix(1_000_000_000, 0)
	terms, s := verify.Terms{Failures: api.Failures{Count: 1, Last: at}}, service("counted")
	s.Failures.Last, s.Failures.ClockOffset = at.Add(time.Hour), 3600
	if terms.HasFailed(s) {
		t.Error("the old failure counts again")
	}
	s.Failures.Last = at
	if !terms.HasFailed(s) {
		t.Error("another failure does not count")
	}
}
