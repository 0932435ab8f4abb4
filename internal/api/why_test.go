package api_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
)

func decision() api.Decision {
	return api.Decision{Serial: 7, Service: "service:web", Time: time.Unix(1270000000, 0), Cause: "node CNODE1 is off",
		Why: "best of the domain d", Origin: api.Origin{Cause: api.CauseNodeOff, Node: "CNODE1"},
		From: "stopped", To: "starting", Node: "CNODE2", Candidates: []api.Candidate{
			{Node: "CNODE1", Verdict: "rgmanager is not running there"},
			{Node: "CNODE2", Score: 3, Running: 2, Verdict: "chosen"}}}
}

func request(action api.Action, by string) api.Origin {
	return api.Origin{Cause: api.CauseRequest, Action: action, By: by}
}

func TestWhy_Text(t *testing.T) {
	t.Parallel()
	w := api.Why{Service: api.Service{
		Name: "service:web", State: api.ServiceStarted, Owner: 2, OwnerName: "CNODE2", Restarts: 2,
		Flags: api.FlagFrozen, Transition: time.Unix(1270000001, 0),
	},
		Decisions: []api.Decision{decision(),
			{Time: time.UnixMilli(1270000002034), Cause: api.RequestText("freeze", "ann in luci"),
				Origin: request("freeze", "ann in luci"),
				Why:    "asked to freeze",
				From:   "started", To: "started"}}}
	want := `web is running on CNODE2 (frozen) because node CNODE1 is off.
It was frozen by ann in luci.
It has been in this state since 2010-03-31 01:46:41.
It was restarted 2 times in a row.

2010-03-31 01:46:42.034  freeze requested by ann in luci
    started: asked to freeze

2010-03-31 01:46:40  node CNODE1 is off
    stopped -> starting on CNODE2: best of the domain d
        CNODE1 is not chosen: rgmanager is not running there.
        CNODE2 is chosen: it is suitable, and runs 2 services.
`
	if diff := cmp.Diff(want, w.Text(time.UTC)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	w = api.Why{Service: api.Service{Name: "service:x", State: api.ServiceStarted, Owner: 2, OwnerName: "CNODE2",
		Restarts: 1}}
	if got := w.Text(time.UTC); !strings.HasPrefix(got, "x is running on CNODE2.\nIt was restarted once.\n") {
		t.Errorf("after one restart: %s", got)
	}
	w.Service.Successor = "CNODE1"
	if got := w.Text(time.UTC); !strings.Contains(got, ".\nIf its node fails, the successor CNODE1 ") {
		t.Errorf("with a successor: %s", got)
	}
	w = api.Why{Service: api.Service{Name: "service:x", State: api.ServiceStopped,
		Transition: time.Unix(1270000001, 0)}}
	w.Service.Wait.For = api.WaitForQuorum
	if got := w.Text(time.UTC); !strings.HasPrefix(got, "x is stopped.\n\n") {
		t.Errorf("without quorum: %s", got)
	}
	w = api.Why{Service: api.Service{Name: "service:x", State: api.ServiceStopped}}
	if diff := cmp.Diff("x is stopped.\n\nThe history has no decisions about it.\n",
		w.Text(time.UTC)); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestWhy_OneHeadingForOneEvent(t *testing.T) {
	t.Parallel()
	start := decision()
	start.Candidates = nil
	stop := start
	stop.Why, stop.From, stop.To, stop.Node = "its node is off", "started", "stopped", ""
	earlier := stop
	earlier.Time = stop.Time.Add(-time.Minute)
	w := api.Why{Decisions: []api.Decision{earlier, stop, start}}
	want := `2010-03-31 01:46:40  node CNODE1 is off
    stopped -> starting on CNODE2: best of the domain d
    started -> stopped: its node is off

2010-03-31 01:45:40  node CNODE1 is off
    started -> stopped: its node is off
`
	_, history, _ := strings.Cut(w.Text(time.UTC), "\n\n")
	if diff := cmp.Diff(want, history); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

func TestWhy_PreferredOverAnotherNode(t *testing.T) {
	t.Parallel()
	for score, want := range map[int]string{1: "preferred", 2: "preferred", 3: "suitable"} {
		w := api.Why{Decisions: []api.Decision{decision()}}
		w.Decisions[0].Candidates[0].Score = score
		if got := w.Text(time.UTC); !strings.Contains(got, "CNODE2 is chosen: it is "+want) {
			t.Errorf("beside a node with the score %d:\n%s", score, got)
		}
	}
}

func TestWhy_UsesTheVerbsOfTheCommands(t *testing.T) {
	t.Parallel()
	for action, verb := range map[api.Action]string{"enable": "start", "disable": "stop", "relocate": "move"} {
		w := api.Why{Decisions: []api.Decision{{Origin: request(action, "ann")}}}
		if got := w.Text(time.UTC); !strings.Contains(got, verb+" requested by ann\n") {
			t.Errorf("%s:\n%s", action, got)
		}
	}
}

func TestPlan_Text(t *testing.T) {
	t.Parallel()
	p := api.Plan{Event: "CNODE1 fails", Assumed: "it is fenced", Decisions: []api.Decision{decision()},
		Before: []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 1, OwnerName: "CNODE1"}},
		After:  []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 2, OwnerName: "CNODE2"}}}
	want := `If CNODE1 fails:
  service:web  started on CNODE1  =>  started on CNODE2

The decisions:

  service:web, because node CNODE1 is off
    stopped -> starting on CNODE2: best of the domain d
        CNODE1 is not chosen: rgmanager is not running there.
        CNODE2 is chosen: it is suitable, and runs 2 services.

Assumed: it is fenced. Nothing was done.
`
	if diff := cmp.Diff(want, p.Text()); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// movedTo returns the history of a service that is running on n2. It has started on from, and an hour later on to.
func movedTo(from, to, cause string) api.Why {
	start := api.Decision{Service: "service:web", Time: time.Unix(0, 0), From: "stopped", To: "starting", Node: from}
	next := start
	next.Time, next.Node, next.Cause = time.Unix(3600, 0), to, cause
	next.Origin = api.OriginOfText(cause)
	refused := api.Decision{Origin: request("relocate", "eve on n1"), From: "started", To: "started"}
	return api.Why{Service: api.Service{Name: "service:web", State: api.ServiceStarted, Owner: 2, OwnerName: "n2"},
		Decisions: []api.Decision{start, next, refused}}
}

func TestWhy_Summary(t *testing.T) {
	t.Parallel()
	move := api.RequestText("relocate", "ann in luci")
	for _, tc := range []struct{ name, from, to, cause, want string }{
		{"a move", "n1", "n2", move, " because it was moved there by ann in luci."},
		{"a move that came to nothing", "n2", "n2", move, " because of the move requested by ann in luci."},
		{"words of an agent", "n1", "n2", "start failed: " + move, " because start failed: " + move + "."},
		{"the last start is missing", "n1", "n3", move, "."},
	} {
		w := movedTo(tc.from, tc.to, tc.cause)
		if got := w.Summary(); got != "web is running on n2"+tc.want {
			t.Errorf("%s: %s", tc.name, got)
		}
	}
}

func TestWhy_SummaryOfAFailback(t *testing.T) {
	t.Parallel()
	w := movedTo("n1", "n2", "node n2 can run it")
	o := api.Origin{Cause: api.CauseFailback, Node: "n2"}
	w.Decisions[1].Origin = o
	w.Decisions = slices.Insert(w.Decisions, 1,
		api.Decision{From: "started", To: "stopping", Node: "n2", Origin: o, Why: "its failover domain prefers n2"})
	if got := w.Summary(); got != "web is running on n2 because its failover domain prefers n2." {
		t.Error(got)
	}
	if got := w.Text(time.UTC); !strings.Contains(got, "failback to n2\n    started -> stopping to move to n2: ") {
		t.Error(got)
	}
}

func TestWhy_SummaryOfAServiceThatIsDown(t *testing.T) {
	t.Parallel()
	stopped := api.Decision{From: "stopping", To: "disabled", Origin: request(api.ActionDisable, "root on n1")}
	restored := api.Decision{
		From: "stopped", To: "disabled", Why: "it was disabled earlier", Origin: api.Origin{Cause: api.CauseSetting},
	}
	idle := api.Decision{
		From: "stopped", To: "disabled", Cause: "node n2 joined", Why: "autostart is off",
		Origin: api.Origin{Cause: api.CauseNodeJoined, Node: "n2"},
	}
	whileDown := api.Decision{From: "stopped", To: "stopped", Origin: request(api.ActionDisable, "ann")}
	enabled := api.Decision{From: "disabled", To: "disabled", Origin: request(api.ActionEnable, "ann")}
	for want, decisions := range map[string][]api.Decision{
		"it was stopped by ann":        {whileDown, restored},
		"it was stopped by root on n1": {stopped, restored, restored},
		"it was disabled earlier":      {restored},
		"autostart is off":             {stopped, enabled, idle},
	} {
		w := api.Why{Service: api.Service{Name: "service:web", State: api.ServiceDisabled}, Decisions: decisions}
		if got := w.Summary(); got != "web is disabled because "+want+"." {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestWhy_Complete(t *testing.T) {
	t.Parallel()
	w := movedTo("n1", "n2", "node n1 is off")
	w.Decisions[1].Origin = api.Origin{Cause: api.CauseNodeOff, Node: "n1"}
	end := w.Decisions[1] // The node is back when the start ends.
	end.From, end.To, end.Time = "starting", "started", end.Time.Add(time.Minute)
	w.Decisions = slices.Insert(w.Decisions, 2, end)
	w.Complete(func(o api.Origin, at time.Time) api.Origin {
		if o.Cause != api.CauseNodeOff || at.Equal(end.Time) {
			return o
		}
		return o.Following(request(api.ActionFence, "ann"))
	})
	text := w.Text(time.UTC)
	if w.Trigger != "ann asked to fence n1" || !strings.Contains(text, "node n1 is off; ann asked to fence n1\n") {
		t.Errorf("the trigger is %q, and the text\n%s", w.Trigger, text)
	}
}

func TestWhy_SaysNothingTwice(t *testing.T) {
	t.Parallel()
	standby := movedTo("n1", "n2", "node n1 was put on standby")
	standby.Decisions[1].Origin = api.Origin{Cause: api.CauseStandby, Node: "n1"}
	standby.Complete(func(o api.Origin, _ time.Time) api.Origin {
		if o.Cause != api.CauseStandby {
			return o
		}
		return o.Following(request(api.ActionStandby, "ann"))
	})
	const operation = "the stop of the cluster (started by ann)"
	stop := request(api.ActionUserStop, operation)
	stop.Operation = "7"
	stopped := api.Why{
		Service: api.Service{Name: "service:web", State: api.ServiceStopped},
		Decisions: []api.Decision{{Time: time.Unix(60, 0), Service: "service:web", From: "stopping", To: "stopped",
			Cause: api.RequestText(stop.Action, stop.By), Origin: stop, Why: "it has stopped"}},
	}
	for _, tc := range []struct{ text, summary, heading string }{
		{standby.Text(time.UTC), "web is running on n2 because ann put n1 on standby.\n", "ann put n1 on standby"},
		{stopped.Text(time.UTC), "web is stopped because of " + operation + ".\n", operation},
	} {
		hasBoth := strings.HasPrefix(tc.text, tc.summary) && strings.Contains(tc.text, "  "+tc.heading+"\n")
		if !hasBoth || strings.Contains(tc.text, "Before that") {
			t.Errorf("want %q and the heading %q in:\n%s", tc.summary, tc.heading, tc.text)
		}
	}
}

// TestRequester_On checks that a client can neither forge a line of the history nor fill it.
func TestRequester_On(t *testing.T) {
	t.Parallel()
	if got := api.UserOf("clusvcadm", "a\n\x1bb").On("n1"); got != "a b on n1 (clusvcadm)" {
		t.Errorf("got %q", got)
	}
	if got := api.Requester(strings.Repeat("x", 9000)).On("n1"); len(got) > 2*160 {
		t.Errorf("got %d bytes", len(got))
	}
}

func TestWhy_BeginsWithTheCause(t *testing.T) {
	t.Parallel()
	const first = `web failed on n1: "Permission denied" (1970-01-01 00:59:59)` + "\n"
	const state = "web is running on n2 because it failed on n1: [systemd] it exited.\n"
	w := movedTo("n1", "n2", "status check of service:web failed: [systemd] it exited")
	w.Decisions = w.Decisions[:2]
	failed := api.Origin{Cause: api.CauseCheckFailed, Service: "service:web", Node: "n1"}
	failed.Detail = "[systemd] it exited"
	w.Decisions[1].Origin = failed
	w.Outputs = []api.FailureOutput{
		{Time: time.Unix(3599, 0), Node: "n1", Lines: []string{"Permission denied"}, LastError: "Permission denied"}}
	got := w.Text(time.UTC)
	at := []int{strings.Index(got, "01:00:00 "), strings.Index(got, "| Permission"), strings.Index(got, "00:00:00 ")}
	if !strings.HasPrefix(got, first+state) || at[0] < 0 || !slices.IsSorted(at) {
		t.Errorf("got:\n%s", got)
	}
	w.Service.Failures = api.Failures{Count: 2, Last: time.Unix(4000, 0)}
	if got := w.Text(time.UTC); !strings.HasPrefix(got, state) {
		t.Errorf("after another failure, without output:\n%s", got)
	}
	w.Service.Failures = api.Failures{}
	if w.Withhold(api.Stranger); strings.Contains(w.Text(time.UTC), "denied") {
		t.Errorf("for a stranger:\n%s", w.Text(time.UTC))
	}
	w = movedTo("n2", "n2", "status check of service:web failed")
	failed.Detail = ""
	w.Decisions[1].Origin = failed
	if got := w.Summary(); got != "web is running on n2 because it was restarted after a failure." {
		t.Error(got)
	}
}
