package roll

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
)

// wellCluster has db on n1, which is this node, web on n2, and n3 on standby.
func wellCluster() (snapshot, *Roll) {
	st := &api.Status{Quorate: true, Local: 1, Nodes: []api.Node{
		{ID: 1, Name: "n1", Online: true, RGManager: true, Local: true},
		{ID: 2, Name: "n2", Online: true, RGManager: true},
		{ID: 3, Name: "n3", Online: true, RGManager: true, Standby: true},
		{Name: "/dev/qdisk", QDisk: true},
	}, Services: []api.Service{
		{Name: "service:db", State: api.ServiceStarted, Owner: 1, OwnerName: "n1", Replication: &api.Replication{}},
		{Name: "service:web", State: api.ServiceStarted, Owner: 2, OwnerName: "n2"},
		{Name: "service:pg@n3", InstanceOf: "service:pg", InstanceOn: "n3", State: api.ServiceStopped},
		{Name: "service:pg@n1", InstanceOf: "service:pg", InstanceOn: "n1", State: api.ServiceStarted, Owner: 1},
	}}
	page := &statuspage.Page{Complete: true, CanLose: []string{"n1", "n2", "n3"}, Problems: []finding.Finding{
		{Level: finding.Bad, Kind: statuspage.KindProgramReplaced},
		{Level: finding.Good, Kind: statuspage.KindLinkDown},
	}}
	return snapshot{st, page}, &Roll{
		Services: []Service{{Name: "service:db"}, {Name: "service:web"}, {}}, Instances: []string{"service:pg"},
	}
}

func TestChecks(t *testing.T) {
	t.Parallel()
	web := func(s snapshot) *api.Service { return s.st.Service("service:web") }
	behind := func(lag, backlog uint64) func(snapshot) {
		return func(s snapshot) {
			data := s.st.Services[0].Replication
			data.Followers = append(data.Followers, resource.Follower{Node: "n2", Lag: lag, Backlog: backlog})
		}
	}
	problem := func(level finding.Level) func(snapshot) {
		return func(s snapshot) { s.page.Problems[1].Level, s.page.Problems[1].Text = level, "a link is down" }
	}
	for i, c := range []struct {
		change func(snapshot)
		want   string
	}{
		{func(snapshot) {}, ""},
		{problem(finding.Warning), "not healthy: a link is down"},
		{problem(finding.Bad), "not healthy: a link is down"},
		{func(s snapshot) { web(s).Health.State = api.HealthPassing }, ""},
		{func(s snapshot) { web(s).Health.State = api.HealthPending }, "; web has not answered yet on n2"},
		{func(s snapshot) { web(s).Health.State, web(s).Health.Peer = api.HealthPassing, api.HealthFailing },
			"; web cannot be reached on n2"},
		{func(s snapshot) { s.st.Services[3].Health.State = api.HealthFailing }, "; pg@n1 is not serving"},
		{behind(maxLag, 0), ""},
		{behind(maxLag, 1), "on n2 is 16 MiB behind"},
		{func(s snapshot) {
			s.page.CanLose = nil
			s.page.Nodes = []statuspage.Node{
				{Name: "n3", CannotLose: "its reason"}, {Name: "n2", CannotLose: "another"},
			}
		}, "cannot lose n3: its reason"},
		{func(s snapshot) { s.st.Nodes = s.st.Nodes[:2] }, "n3 is not on standby; n3 has not joined"},
		{func(s snapshot) { slices.Reverse(s.st.Services) }, ""},
		{func(s snapshot) { web(s).State, web(s).Owner, web(s).Reason = api.ServiceFailed, 0, "why" },
			"web is failed: why;"},
		{func(s snapshot) { s.st.Quorate = false }, "no quorum"},
		{func(s snapshot) { s.page.Complete = false }, "rgmanager does not report"},
		{func(s snapshot) { web(s).State = api.ServiceStarting }, "web is starting on n2;"},
		{func(s snapshot) { web(s).State = api.ServiceDisabled }, ""},
		{func(s snapshot) { web(s).State, web(s).Failures.Disabled = api.ServiceDisabled, true }, "web is disabled"},
		{func(s snapshot) { s.st.Services[2].Owner = 3 }, "pg@n3 is still stopped on n3"},
		{func(s snapshot) { s.st.Services[2].State = api.ServiceStarting }, "pg@n3 is starting"},
		{func(s snapshot) { s.st.Services[3].State = api.ServiceDisabled }, "no instance of pg"},
		{func(s snapshot) { s.st.Services = s.st.Services[:2] }, ""},
		{func(s snapshot) { s.st.Nodes[2].Standby = false }, "n3 is not on standby"},
		{func(s snapshot) { s.st.Nodes[2].Online = false }, "n3 has not joined"},
		{func(s snapshot) { s.st.Nodes[2].RGManager = false }, "not working on n3"},
		{func(s snapshot) { s.st.Nodes[2].Checking = true }, "still checking"},
		{func(s snapshot) { s.st.Nodes[1].Online = false }, "n2 has left"},
		{func(s snapshot) { web(s).Failures.Last = time.Unix(2, 0) }, "web has failed in the meantime"},
		{func(s snapshot) { web(s).Failures.Last = time.Time{} }, ""},
	} {
		s, r := wellCluster()
		web(s).Failures.Last = time.Unix(1, 0)
		r.Failures = s.lastFailures()
		c.change(s)
		got := ""
		m := monitor{set: new(resource.Set)}
		for _, f := range m.assess(time.Unix(0, 0), s, r, nil, nil).recovered {
			got += f.Error()
		}
		for _, err := range []error{s.healthy(), s.drained(r, "n3"), s.joined("n3"), s.othersOnline("n3")} {
			if err != nil {
				got += err.Error() + "; "
			}
		}
		if !strings.Contains(got, c.want) || c.want == "" && got != "" || strings.Contains(got, "n3 has left") {
			t.Errorf("row %d: the checks say %q, want %q", i, got, c.want)
		}
	}
}

func TestNeeds(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	s.st.Services[2].Wait.For = api.WaitForStandby
	if s.needs(r, "n3") {
		t.Error("an instance takes its node off standby")
	}
	s.st.Services[1].Wait.For = api.WaitForStandby
	if !s.needs(r, "n3") || s.needs(r, "n2") || s.needs(r, "n4") {
		t.Error("a service that waits does not need just the node on standby")
	}
	s.st.Nodes[2].RGManager = false
	if s.needs(r, "n3") {
		t.Error("a node without rgmanager is needed")
	}
}

func TestMayDrain(t *testing.T) {
	t.Parallel()
	web := func(to string) []whatif.Effect {
		return []whatif.Effect{{Service: "service:web", From: "n2", To: to, Indirect: true}}
	}
	gap := func(service string) []whatif.Gap {
		return []whatif.Gap{{Topic: whatif.OfService, Service: "service:" + service, Text: "its gap"}}
	}
	lastInstance := []whatif.Effect{{Service: "service:pg@n1", From: "n1", IsInstance: true}}
	stays := []whatif.Effect{{Service: "service:db", From: "n1", To: "n1", Stays: true}}
	for name, c := range map[string]struct {
		effects []whatif.Effect
		gaps    []whatif.Gap
		// accept ends the refusal, unless it is "". down is what the roll then does not wait for.
		refusal, accept, down string
	}{
		"stops":         {web(""), gap("web"), "web stops on n2; to accept that, use --interrupt web", "web", "web"},
		"restarts":      {web("n2"), nil, "web restarts on n2", "web", ""},
		"pushed out":    {web("n3"), nil, "web moves from n2 to n3", "service:web", ""},
		"last instance": {lastInstance, gap("pg"), "--interrupt pg", "pg", "pg"},
		"commits wait":  {lastInstance, gap("db"), "--interrupt db", "db", ""},
		"stays":         {stays, nil, "db cannot move", "", ""},
		"has failed":    {stays, []whatif.Gap{{Service: "service:db", Remedy: "try it"}}, "(try it)", "", ""},
		"unknown":       {nil, []whatif.Gap{{Topic: whatif.OfState, Text: "unknown"}}, "lose n1: unknown", "", ""},
	} {
		s, r := wellCluster()
		loss := whatif.Event{Kind: whatif.NodeLoss, Nodes: []string{"n1"}}
		drain := whatif.Answer{Event: loss, Subject: "n1", Effects: c.effects, Gaps: c.gaps}
		s.page.Promises = []whatif.Answer{drain}
		if err := s.mayDrain(r, drain); !strings.Contains(fmt.Sprint(err), c.refusal) {
			t.Errorf("%s: got %v, want %q", name, err, c.refusal)
		}
		r.Interrupt = []string{c.accept, "db"}
		down := strings.Join(s.stopped(r, drain), " ")
		if err := s.mayDrain(r, drain); (err == nil) != (c.accept != "") || down != c.down {
			t.Errorf("%s, accepted: got %v, with %q down", name, err, down)
		}
		s.page.Promises[0].Gaps = append(gap("db"), whatif.Gap{Topic: whatif.OfFencing})
		if s.mayDrain(r, drain) == nil {
			t.Errorf("%s: --interrupt has made up for fencing", name)
		}
	}
}

func TestStalled(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	web := s.st.Service("service:web")
	web.State, web.Owner, web.Wait.For = api.ServiceStopped, 0, api.WaitForCapacity
	r.Nodes = []Node{{Name: "n3", Step: StepDrain, Standby: true, Stops: []string{"web"}}}
	if s.stalled(r) != nil || s.drained(r, "n3") != nil {
		t.Error("the roll waits for a service whose outage is accepted")
	}
	r.Nodes[0].Standby = false
	m, now := monitor{set: new(resource.Set)}, time.Unix(1, 0)
	if m.assess(now, s, r, nil, nil).failing != nil || m.assess(now.Add(2*stallLimit), s, r, nil, nil).failing == nil {
		t.Error("a service without a node does not stop the roll after stallLimit")
	}
	s.st.Services[0].State = api.ServiceStarting
	if s.stalled(r) != nil {
		t.Error("a slow start of another service stops the roll")
	}
}

func TestOrder(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	s.st.Services = append(s.st.Services, api.Service{Name: "service:more", Owner: 2, OwnerName: "n2"})
	type turn struct {
		node, leader string
		destinations []string
	}
	for _, c := range []struct {
		only []string
		want []turn
	}{
		{want: []turn{
			{node: "n3", leader: "n1", destinations: []string{}},
			{node: "n2", leader: "n1", destinations: []string{"n3"}},
			{node: "n1", leader: "n2", destinations: []string{"n3", "n2"}},
		}},
		{only: []string{"n2"}, want: []turn{{node: "n2", leader: "n1", destinations: []string{"n3", "n1"}}}},
	} {
		nodes, err := order(s.st, c.only)
		if err != nil {
			t.Fatal(err)
		}
		var got []turn
		for r.Nodes = nodes; r.Current() != nil; r.Current().Step = StepDone {
			got = append(got, turn{r.Current().Name, chooseLeader(r, s.st), destinations(r, s.st)})
		}
		if !reflect.DeepEqual(got, c.want) {
			t.Errorf("with only %v: got %+v, want %+v", c.only, got, c.want)
		}
	}
	if _, err := order(s.st, []string{"n9"}); !strings.HasPrefix(fmt.Sprint(err), `there is no node "n9"`) {
		t.Errorf("with an unknown node: got %v", err)
	}
}

// TestAcceptedOutage: a service or a clone that may be down neither holds up the drain nor ends the standby.
func TestAcceptedOutage(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	for _, name := range []string{"service:web", "service:pg@n1"} {
		g := s.st.Service(name)
		g.State, g.Owner, g.Wait.For = api.ServiceStopped, 0, api.WaitForStandby
	}
	r.Nodes = []Node{{Name: "n3", Step: StepDrain, Standby: true, Stops: []string{"web", "pg"}}}
	if err := s.drained(r, "n3"); err != nil || s.needs(r, "n3") {
		t.Errorf("got %v, or n3 is needed", err)
	}
}

func TestStalled_OnlyForWhatTheRollAwaits(t *testing.T) {
	t.Parallel()
	const web, standbyCopy, lastInstance = 1, 2, 3
	for name, c := range map[string]struct {
		waits  int
		change func(*api.Status, *Roll)
		want   bool
	}{
		"no quorum":    {web, func(st *api.Status, _ *Roll) { st.Quorate = false }, false},
		"no obstacle":  {web, func(st *api.Status, _ *Roll) { st.Services[web].Wait = st.Services[0].Wait }, false},
		"has an owner": {web, func(st *api.Status, _ *Roll) { st.Services[web].Owner = 2 }, false},
		"did not run":  {web, func(_ *api.Status, r *Roll) { r.Services = nil }, false},
		"recovers": {web, func(st *api.Status, _ *Roll) {
			st.Services[web].State = api.ServiceRecovering
		}, true},
		"not excused":     {web, func(_ *api.Status, r *Roll) { r.Nodes = []Node{{Standby: true}} }, true},
		"one of two":      {standbyCopy, func(*api.Status, *Roll) {}, false},
		"last instance":   {lastInstance, func(*api.Status, *Roll) {}, true},
		"no instance ran": {lastInstance, func(_ *api.Status, r *Roll) { r.Instances = nil }, false},
	} {
		s, r := wellCluster()
		g := &s.st.Services[c.waits]
		g.State, g.Owner, g.Wait.For = api.ServiceStopped, 0, api.WaitForCapacity
		c.change(s.st, r)
		if err := s.stalled(r); (err != nil) != c.want {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestInterrupt_Names(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	if err := s.checkNames([]string{"service:web", "pg", "wbe"}); !strings.Contains(fmt.Sprint(err), `"wbe"`) {
		t.Errorf("got %v", err)
	}
	r.Interrupt = []string{""}
	if s.accepted(r, "") {
		t.Error("an empty name accepts the gaps that belong to no service")
	}
	r.Interrupt = []string{"web"}
	drain := whatif.Answer{
		Gaps: []whatif.Gap{
			{Topic: whatif.OfService, Service: "service:db"}, {Topic: whatif.OfService, Service: "service:web"},
		},
		Effects: []whatif.Effect{{Service: "service:db", From: "n1"}, {Service: "service:web", From: "n1", To: "n2"}},
	}
	if err := s.mayDrain(r, drain); !strings.HasSuffix(fmt.Sprint(err), "--interrupt db,web") {
		t.Errorf("got %v", err)
	}
	if got := s.stopped(r, drain); got != nil {
		t.Errorf("the roll does not wait for %q", got)
	}
	drain.Gaps = append(drain.Gaps, whatif.Gap{Topic: whatif.OfQuorum, Text: "no quorum"})
	if err := s.mayDrain(r, drain); !strings.HasSuffix(fmt.Sprint(err), "no quorum") {
		t.Errorf("where --interrupt would not help: %v", err)
	}
}

func TestCanFence(t *testing.T) {
	t.Parallel()
	s, _ := wellCluster()
	promise := func(kind whatif.Kind, node string, topic whatif.Topic) whatif.Answer {
		event := whatif.Event{Kind: kind, Nodes: []string{node}}
		return whatif.Answer{Event: event, Gaps: []whatif.Gap{{Topic: topic}}}
	}
	s.page.Promises = []whatif.Answer{
		promise("standby", "n2", whatif.OfQuorum),
		promise(whatif.NodeLoss, "n1", whatif.OfFencing), promise(whatif.NodeLoss, "n2", whatif.OfService),
	}
	if n1, n2 := s.canFence("n1"), s.canFence("n2"); n1 == nil || n2 != nil {
		t.Errorf("n1: %v; n2: %v", n1, n2)
	}
}

func TestStranded(t *testing.T) {
	t.Parallel()
	drain := whatif.Answer{Effects: []whatif.Effect{
		{Service: "hopeless", From: "n1"}, {Service: "stops", From: "n1"}, {Service: "stays", From: "n1", To: "n1"},
		{Service: "moves", From: "n1", To: "n2"}, {Service: "instance", IsInstance: true},
		{Service: "other", Indirect: true},
	}, Gaps: []whatif.Gap{{Service: "hopeless"}}}
	for _, e := range drain.Effects[1:] {
		drain.Gaps = append(drain.Gaps, whatif.Gap{Service: e.Service, Remedy: "try it"})
	}
	if got := stranded(drain); !slices.Equal(got, []string{"stops", "stays"}) {
		t.Errorf("got %q", got)
	}
}
