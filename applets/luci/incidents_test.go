//go:build linux

package luci

import (
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/nodeview"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/finding"
)

// TestFailover_LossIsNeverGreen looks at a role that is healthy in every other respect.
func TestFailover_LossIsNeverGreen(t *testing.T) {
	t.Parallel()
	for _, lossless := range []bool{true, false} {
		role := statuspage.ServiceRow{Name: "web", Level: finding.Good, State: "started", Node: "a",
			Failover: &statuspage.Failover{Lossless: lossless, Text: "word"}}
		s := &snapshot{conf: config.Decode(must(config.Parse("", []byte(sample("c", "a", "b"))))), contact: &peer{},
			status: &status.Status{Page: statuspage.Page{
				Services: []statuspage.ServiceRow{role}, Nodes: []statuspage.Node{{Name: "a", State: "online"}}}}}
		s.summarize("c")
		state := s.serviceState("web")
		got := []bool{s.failoverNotices(role)[0].Level == good, state.Note != "", state.Warning == "",
			len(s.planNotices(api.Plan{Promise: &whatif.Answer{Survivors: []string{"b"}}})) == 1}
		if slices.Contains(got, !lossless) {
			t.Errorf("lossless is %t, and these look harmless: %v", lossless, got)
		}
	}
}

// Every answer that can have an application's error must be able to withhold it.
func TestLastErrors_AreWithheld(t *testing.T) {
	t.Parallel()
	var has func(reflect.Type, map[reflect.Type]bool) bool
	has = func(x reflect.Type, seen map[reflect.Type]bool) (found bool) {
		switch kind := x.Kind(); {
		case seen[x]:
		case kind == reflect.Pointer || kind == reflect.Slice || kind == reflect.Map:
			return has(x.Elem(), seen)
		case kind == reflect.Struct:
			seen[x] = true
			for f := range x.Fields() {
				found = found || f.IsExported() && (f.Name == "LastErrors" || f.Name == "Outputs" || has(f.Type, seen))
			}
		}
		return found
	}
	holder := reflect.TypeFor[api.OutputHolder]()
	for _, row := range nodeapi.Operations() {
		if row.Permission != access.Root && has(row.Out, map[reflect.Type]bool{}) &&
			!row.Out.Implements(holder) && !reflect.PointerTo(row.Out).Implements(holder) {
			t.Errorf("the answer of %s cannot withhold the output of applications", row.Name)
		}
	}
	errs := api.LastErrors{{Service: "service:web", Text: "private"}}
	st := &api.Status{LastErrors: errs}
	news := nodeview.News{Status: &status.Status{Page: statuspage.Page{LastErrors: errs}}}
	st.Withhold(api.Stranger)
	if news.Withhold(api.Stranger); len(st.LastErrors)+len(news.Status.LastErrors) > 0 {
		t.Errorf("a stranger gets %v and %v", st.LastErrors, news.Status.LastErrors)
	}
}

func TestOverview_CannotLoseIsNeverGreen(t *testing.T) {
	t.Parallel()
	for want, problems := range map[level][]finding.Finding{
		idle: nil,
		bad:  {{Level: finding.Bad, Kind: statuspage.KindNoRedundancy, Object: "web", Text: "web has failed on b"}},
	} {
		s := &snapshot{conf: config.Decode(must(config.Parse("", []byte(sample("c", "a", "b"))))), contact: &peer{},
			status: &status.Status{Page: statuspage.Page{Problems: problems, Nodes: []statuspage.Node{
				{Name: "a", State: "online", CannotLose: "web would stop"}, {Name: "b", State: "online"}}}}}
		s.summarize("c")
		if got := s.failoverNotice(); got.Level != want {
			t.Errorf("got %+v, want %s", got, want)
		}
	}
}

func TestWithButtons(t *testing.T) {
	t.Parallel()
	got := withButtons(`Run "haobox service start a"; see "haobox why a", or "haobox why ab".`,
		[]button{{Label: "Start", command: "service start a"}, {Label: "Why", command: "why a"}, {Label: "Logs"}})
	if want := `Click "Start"; see "Why", or "haobox why ab".`; got != want {
		t.Errorf("got %s", got)
	}
}

// The time of an incident stands beside "web is down", so it is shown only if it is that of the outage.
func TestIncident_Since(t *testing.T) {
	t.Parallel()
	s := &snapshot{conf: config.Decode(must(config.Parse("", []byte(sample("c", "a", "b"))))), contact: &peer{},
		status: &status.Status{Page: statuspage.Page{Quorate: true}}}
	began := time.Unix(1_700_000_000, 0)
	for _, tc := range []struct {
		name string
		kind finding.Kind
		down []string
		want string
	}{
		{"it has failed", statuspage.KindServiceFailed, []string{"web"}, clockTime(began)},
		{"it is frozen, and serves", statuspage.KindServiceFrozen, nil, clockTime(began)},
		{"it is frozen, and has gone down since", statuspage.KindServiceFrozen, []string{"web"}, ""},
		{"another one is down too", statuspage.KindServiceFailed, []string{"web", "shop"}, ""},
	} {
		x := s.describeIncident(statuspage.Incident{
			Cause: finding.Finding{Kind: tc.kind, Object: "web", Since: began}, Down: tc.down})
		if x.Since != tc.want {
			t.Errorf("%s: since %q, want %q", tc.name, x.Since, tc.want)
		}
	}
}
