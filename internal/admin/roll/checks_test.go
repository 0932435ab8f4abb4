package roll

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/daemon/health"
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
		{Name: "service:pg@n3", CopyOf: "service:pg", CopyOn: "n3", State: api.ServiceStopped},
		{Name: "service:pg@n1", CopyOf: "service:pg", CopyOn: "n1", State: api.ServiceStarted, Owner: 1},
	}}
	page := &health.Page{Complete: true, CanLose: []string{"n1", "n2", "n3"}, Problems: []api.Problem{
		{Level: api.LevelBad, Kind: health.KindProgramReplaced}, {Level: api.LevelGood, Kind: health.KindLinkDown},
	}}
	return snapshot{st, page}, &Roll{
		Services: []Service{{Name: "service:db"}, {Name: "service:web"}, {}}, Copies: []string{"service:pg"},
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
	problem := func(level api.Level) func(snapshot) {
		return func(s snapshot) { s.page.Problems[1].Level, s.page.Problems[1].Text = level, "a link is down" }
	}
	for i, c := range []struct {
		change func(snapshot)
		want   string
	}{
		{func(snapshot) {}, ""},
		{problem(api.LevelBusy), "not healthy: a link is down"},
		{problem(api.LevelBad), "not healthy: a link is down"},
		{func(s snapshot) { web(s).Health.State = api.HealthPassing }, ""},
		{func(s snapshot) { web(s).Health.State = api.HealthPending }, "checked); web does not serve on n2 yet"},
		{func(s snapshot) { web(s).Health.State, web(s).Health.Peer = api.HealthPassing, api.HealthFailing },
			"; web does not serve"},
		{func(s snapshot) { s.st.Services[3].Health.State = api.HealthFailing }, "; pg@n1 does not serve"},
		{behind(maxLag, 0), ""},
		{behind(maxLag, 1), "on n2 is 16 MiB behind"},
		{func(s snapshot) {
			s.page.CanLose = nil
			s.page.Nodes = []health.Node{{Name: "n3", CannotLose: "its reason"}, {Name: "n2", CannotLose: "another"}}
		}, "cannot lose n3: its reason"},
		{func(s snapshot) { s.st.Nodes = s.st.Nodes[:2] }, "n3 is not on standby; n3 has not joined"},
		{func(s snapshot) { slices.Reverse(s.st.Services) }, ""},
		{func(s snapshot) { web(s).State, web(s).Owner, web(s).Reason = api.ServiceFailed, 0, "why" },
			"web is failed (why);"},
		{func(s snapshot) { s.st.Quorate = false }, "no quorum"},
		{func(s snapshot) { s.page.Complete = false }, "rgmanager does not say"},
		{func(s snapshot) { web(s).State = api.ServiceStarting }, "web is starting on n2;"},
		{func(s snapshot) { web(s).State = api.ServiceDisabled }, ""},
		{func(s snapshot) { web(s).State, web(s).Failures.Disabled = api.ServiceDisabled, true }, "web is disabled"},
		{func(s snapshot) { s.st.Services[2].Owner = 3 }, "pg@n3 is stopped"},
		{func(s snapshot) { s.st.Services[2].State = api.ServiceStarting }, "pg@n3 is starting"},
		{func(s snapshot) { s.st.Services[3].State = api.ServiceDisabled }, "no copy of pg"},
		{func(s snapshot) { s.st.Services = s.st.Services[:2] }, ""},
		{func(s snapshot) { s.st.Nodes[2].Standby = false }, "n3 is not on standby"},
		{func(s snapshot) { s.st.Nodes[2].Online = false }, "n3 has not joined"},
		{func(s snapshot) { s.st.Nodes[2].RGManager = false }, "not working on n3"},
		{func(s snapshot) { s.st.Nodes[2].Checking = true }, "still checking"},
		{func(s snapshot) { s.st.Nodes[1].Online = false }, "n2 has left"},
		{func(s snapshot) { web(s).Failures.Last = time.Unix(2, 0) }, "web has failed meanwhile"},
		{func(s snapshot) { web(s).Failures.Last = time.Time{} }, ""},
	} {
		s, r := wellCluster()
		web(s).Failures.Last = time.Unix(1, 0)
		r.Failures = s.lastFailures()
		c.change(s)
		got := ""
		for _, f := range s.counted(r) {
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
	s, _ := wellCluster()
	s.st.Services[2].Wait.For = api.WaitForStandby
	if s.needs("n3") {
		t.Error("a copy takes its node off standby")
	}
	s.st.Services[1].Wait.For = api.WaitForStandby
	if !s.needs("n3") || s.needs("n2") || s.needs("n4") {
		t.Error("a service that waits does not need just the node on standby")
	}
	s.st.Nodes[2].RGManager = false
	if s.needs("n3") {
		t.Error("a node without rgmanager is needed")
	}
}

func TestKeepsCopies(t *testing.T) {
	t.Parallel()
	s, _ := wellCluster()
	replaced := api.Plan{After: []api.Service{{Name: "service:pg@n3", State: api.ServiceStarted}}}
	if s.keepsCopies("n1", api.Plan{}) == nil {
		t.Error("the only copy may be stopped")
	}
	if s.keepsCopies("n1", replaced) != nil || s.keepsCopies("n2", api.Plan{}) != nil {
		t.Error("a node that leaves a copy running may not go")
	}
	s.st.Services[3].State = api.ServiceDisabled
	if s.keepsCopies("n1", api.Plan{}) != nil {
		t.Error("a copy that does not run keeps its node")
	}
}

func TestOrder(t *testing.T) {
	t.Parallel()
	s, r := wellCluster()
	s.st.Services = append(s.st.Services, api.Service{Name: "service:more", Owner: 2, OwnerName: "n2"})
	turns := func(only ...string) (all []string) {
		nodes, err := order(s.st, only)
		if err != nil {
			return []string{err.Error()}
		}
		for r.Nodes = nodes; r.Current() != nil; r.Current().Step = StepDone {
			all = append(all, fmt.Sprint(r.Current().Name, "/", chooseLeader(r, s.st), destinations(r, s.st)))
		}
		return all
	}
	for got, want := range map[string]string{
		fmt.Sprint(turns()):     "[n3/n1[] n2/n1[n3] n1/n2[n3 n2]]",
		fmt.Sprint(turns("n2")): "[n2/n1[n3 n1]]",
		fmt.Sprint(turns("n9")): `[there is no node "n9"`,
	} {
		if !strings.HasPrefix(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
