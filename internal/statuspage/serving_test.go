package statuspage

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
)

func TestServing(t *testing.T) {
	t.Parallel()
	type h = api.ServiceHealth
	const url, pending, passing, failing = "http://:80/", api.HealthPending, api.HealthPassing, api.HealthFailing
	for _, tc := range []struct {
		health h
		level  finding.Level
		want   string
	}{
		{h{}, finding.Good, "no health check"},
		{h{Check: url, State: passing, Peer: pending}, finding.Good, "Can lose"},
		{h{Check: url, State: pending}, finding.Warning, "has not passed its health check yet"},
		{h{State: pending}, finding.Warning, "is not serving yet"},
		{h{Check: url, State: pending, Recovering: true}, finding.Bad, "has not passed it since"},
		{h{Check: url, State: failing, Text: "status 503"}, finding.Bad, "is failing its health check: status 503"},
		{h{Check: url, State: failing, Everywhere: true}, finding.Bad, "keeps running on CNODE1; check what it"},
		{h{State: failing}, finding.Bad, "haobox service restart"},
		{h{State: passing, Peer: failing, PeerText: "port 80"}, finding.Bad, "port 80; check the firewall of each"},
	} {
		for _, clone := range []bool{false, true} {
			f := well()
			web, db := &f.Status.Services[0], &f.Status.Services[1]
			web.Health, web.Application = tc.health, true
			web.Health.Output = "private"
			if clone {
				web.Name, web.InstanceOf, web.InstanceOn = "service:web@CNODE1", "service:web", "CNODE1"
				db.Name, db.InstanceOf, db.InstanceOn = "service:web@CNODE2", "service:web", "CNODE2"
			}
			p, good := Judge(f), tc.level == finding.Good
			text := p.Text(View{Now: now})
			started, _ := p.Reached("web=started")
			row := p.Services[slices.IndexFunc(p.Services, func(g ServiceRow) bool { return g.Name == "web" })]
			if p.Level != tc.level || row.Level != tc.level || p.OK() != good || started != good ||
				row.Serves() != (good || clone) || strings.Contains(text, "Can lose") != good ||
				!strings.Contains(text, tc.want) || strings.Contains(fmt.Sprint(*p), "private") {
				t.Errorf("%+v: level %d, OK %v, started %v\n%s", tc.health, p.Level, p.OK(), started, text)
			}
		}
	}
}

// A promise covers only the services that run, so it names one that should run and does not.
func TestServing_PromiseWhileDown(t *testing.T) {
	t.Parallel()
	for state, plain := range map[api.ServiceState]bool{api.ServiceStopped: false, api.ServiceDisabled: true} {
		f := well()
		f.Status.Services[1] = api.Service{Name: "service:db", State: state}
		text := strings.Join(Judge(f).Losses(), "\n")
		if strings.Contains(text, "Can lose") != plain || strings.Contains(text, "db") == plain {
			t.Errorf("db is %v: %s", state, text)
		}
	}
}

// One outage is one alert, however long the steps of its recovery take.
func TestServing_OneAlert(t *testing.T) {
	t.Parallel()
	var memory Memory
	type sent struct {
		step    int
		kind    api.EventKind
		problem finding.Kind
	}
	var got []sent
	f, failing := well(), api.ServiceHealth{State: api.HealthFailing}
	for i, g := range []api.Service{
		{State: api.ServiceStarted, Owner: 1, Health: failing},
		{State: api.ServiceRecoverable, Owner: 1},
		{State: api.ServiceStopped},
		{State: api.ServiceStarting, Owner: 2, Wait: api.Wait{For: api.WaitForHealth}},
		{State: api.ServiceStarted, Owner: 2, Health: failing, Failures: api.Failures{Count: 3, Repeating: true}},
		{State: api.ServiceStarted, Owner: 2, Health: api.ServiceHealth{State: api.HealthPassing}},
	} {
		g.Name = "service:web"
		f.Status.Services[0] = g
		for range 3 {
			var events []api.Event
			f.Now = f.Now.Add(time.Minute)
			memory, events = memory.Step(f, Judge(f))
			for _, e := range events {
				got = append(got, sent{i, e.Kind, e.Problem.Kind})
			}
		}
	}
	want := []sent{{0, api.EventProblemBegan, KindUnhealthy}, {5, api.EventProblemEnded, KindUnhealthy}}
	if !slices.Equal(got, want) {
		t.Errorf("the alerts are %+v, want %+v", got, want)
	}
}

func TestText_BeginsWithTheCause(t *testing.T) {
	t.Parallel()
	failing := api.Failures{Count: 6, Since: now.Add(-time.Hour), Began: now.Add(-time.Minute), Last: now,
		Repeating: true}
	for _, tc := range []struct {
		state       api.ServiceState
		failures    api.Failures
		age         time.Duration
		first, head string
	}{
		{api.ServiceStopped, failing, 0, `: web is down after an error on n1: "denied"; `, "web is down: it has"},
		{api.ServiceStarted, failing, 0, `: web failed on n1: "denied"; `, "web has failed 6 times"},
		{api.ServiceStopped, failing, time.Minute, ": web is down; ", "web is down: it has failed"},
		{api.ServiceStarted, api.Failures{Count: 1, Last: now}, 0, " nodes online", ""},
	} {
		f := well()
		web := &f.Status.Services[0]
		web.State, web.Failures = tc.state, tc.failures
		f.Status.LastErrors = api.LastErrors{{Service: web.Name, Node: "n1", Time: now.Add(-tc.age), Text: "denied"}}
		p := Judge(f)
		text := p.Text(View{Now: now})
		first, _, _ := strings.Cut(text, "\n")
		if !strings.Contains(first, tc.first) || strings.Count(text, "denied") != strings.Count(tc.first, "denied") ||
			strings.Contains(p.ProblemsText(View{})+fmt.Sprint(p.Problems, p.Services), "denied") {
			t.Errorf("want %q:\n%s", tc.first, text)
		}
		p.Withhold(api.Stranger)
		for _, x := range p.Incidents() {
			if !strings.HasPrefix(x.Title(), tc.head) || !x.Cause.Since.Equal(failing.Began) {
				t.Errorf("for a stranger: %s, since %v", x.Title(), x.Cause.Since)
			}
		}
	}
}
