//go:build linux

package rgmanagerhost

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/internal/util/metricstest"
	"github.com/haobox/haobox/internal/util/unixhttp"
)

// goldenPages are the files with the metrics of the other daemons.
var goldenPages = map[string]string{
	"fenced": "../../fenced/fencedhost/testdata/metrics.golden",
	"qdiskd": "../../qdiskd/qdiskdhost/testdata/metrics.golden",
}

// page are the metrics of a node that has seen everything that is counted.
func page() (string, *metrics) {
	m := newMetrics()
	at := func(ms int) time.Time { return time.Unix(1270000000, 0).Add(time.Duration(ms) * time.Millisecond) }
	m.observeEngine(at(0),
		cluster.Membership{
			Ring: cluster.RingID{Seq: 8}, Members: []cluster.NodeID{1, 2, 3}, Joined: []cluster.NodeID{1, 2, 3},
		})
	m.observeEngine(at(0), cluster.Quorum{Quorate: true})
	service := func(s api.ServiceState, owner cluster.NodeID) record.Service {
		return record.Service{Name: "service:web", State: s, Owner: owner}
	}
	life := []struct {
		ms    int
		state api.ServiceState
	}{{0, api.ServiceStopped}, {10, api.ServiceStarting}, {60, api.ServiceStarted}, {5000, api.ServiceRecoverable},
		{5400, api.ServiceRecovering}, {5410, api.ServiceStarting}, {5500, api.ServiceStarted},
		{9000, api.ServiceStopping},
		{9700, api.ServiceStopped}}
	old := record.Service{}
	for _, s := range life {
		if s.state == api.ServiceRecoverable {
			m.observeEvent(at(s.ms-2), "service:web")
		}
		now := service(s.state, 1)
		m.countTransitions([]api.Event{transitionEvent(at(s.ms), executor.Changed{Old: old, New: now})})
		old = now
	}
	m.observeAgent("apache", "start", resourceexec.Result{Elapsed: 80 * time.Millisecond})
	m.observeAgent("apache", "status", resourceexec.Result{Elapsed: 2 * time.Millisecond})
	m.observeAgent("apache", "status", resourceexec.Result{Elapsed: 3 * time.Millisecond, Exit: 7})
	m.observeAgent("we\"ird\\", "stop", resourceexec.Result{Elapsed: 20 * time.Minute, Exit: 1, TimedOut: true})
	m.observeEngine(at(10000),
		cluster.Membership{Ring: cluster.RingID{Seq: 12}, Members: []cluster.NodeID{1}, Left: []cluster.NodeID{2, 3}})
	m.observeNodeDown(at(12500), 2, false)
	m.observeNodeDown(at(12500), 3, true) // it left in order: nobody was fenced
	p := m.page(executor.Status{Self: 1, ConfigVersion: 7,
		Nodes: []executor.NodeStatus{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2", Waiting: true}},
		Services: []api.Service{
			{Name: "service:web", State: api.ServiceStarted,
				Health: api.ServiceHealth{Check: "command", State: api.HealthPassing, Peer: api.HealthFailing},
				Owner:  1, OwnerName: "n1"},
			{Name: "vm:two", State: api.ServiceDisabled, Flags: api.FlagFrozen, OwnerName: "none",
				Reason: `n2: [vm] no "disk"`},
			{Name: "service:pg@n1", State: api.ServiceStarted, Owner: 1, OwnerName: "n1", InstanceOf: "service:pg",
				InstanceOn: "n1", Role: api.RolePromoted},
			{Name: "service:db", State: api.ServiceStarted, Owner: 1, OwnerName: "n1", Replication: &api.Replication{
				Synchronous: true, Followers: []resource.Follower{{Node: "n2", Lag: 4096, Backlog: 512}},
			}},
		}}, 2)
	maintenance := finding.Finding{Level: finding.Bad, Kind: statuspage.KindMaintenance, Since: at(0)}
	frozen := finding.Finding{Level: finding.Warning, Kind: statuspage.KindServiceFrozen, Object: "vm:two",
		Since: at(0)}
	healthMetrics(p, &statuspage.Page{Level: finding.Bad,
		Problems: []finding.Finding{maintenance, maintenance, frozen},
		Promises: []whatif.Answer{{Event: whatif.Event{Kind: whatif.SiteLoss, Name: "A"}, Survives: true}},
		Systems:  []statuspage.System{{Name: "vm1"}, {Name: "vm2", CannotLose: "X"}},
		Nodes: []statuspage.Node{{Name: "n1", State: "online", CannotLose: "it is the only member"},
			{Name: "n2", State: "offline"}}})
	return p.String(), m
}

// TestMetrics compares the page with a golden file and checks it against the
// rules of the text format 0.0.4 and of naming (Prometheus, "Exposition
// formats", "Metric and label naming").
func TestMetrics(t *testing.T) {
	t.Parallel()
	got, _ := page()
	got = regexp.MustCompile(`build_info\{version="[^"]*"\}`).ReplaceAllString(got, `build_info{version="V"}`)
	goldentest.Compare(t, "testdata/metrics.golden", got)
	if _, faults := metricstest.Parse(got); len(faults) > 0 {
		t.Errorf("not the text format:\n%s", strings.Join(faults, "\n"))
	}
}

// TestMetrics_Used: alert rules and dashboard ask for nothing that rgmanager
// does not tell.
func TestMetrics_Used(t *testing.T) {
	t.Parallel()
	text, _ := page()
	var whole unixhttp.Metrics
	whole.WriteString(text)
	addOtherDaemons(&whole, &config.Config{Name: `a "b"`, Quorumd: &config.Quorumd{}}, func(name string) error {
		golden, err := os.ReadFile(goldenPages[name])
		whole.Write(golden)
		return err
	})
	for line := range strings.Lines(whole.String()) {
		if line[0] != '#' && !strings.Contains(line, `{cluster="a \"b\""`) {
			t.Errorf("a sample does not name the cluster: %s", line)
		}
	}
	families, faults := metricstest.Parse(whole.String())
	if len(faults) > 0 {
		t.Errorf("with fenced and qdiskd, the page is not in the text format:\n%s", strings.Join(faults, "\n"))
	}
	used := regexp.MustCompile(`\b(haobox_[a-z0-9_]+)(?:\{([^}]*)\})?`)
	matcher := regexp.MustCompile(`([a-z_]+)\s*(?:=~|!~|!=|=)\s*"`)
	by := regexp.MustCompile(`\b(?:by|on)\s*\(([^)]*)\)`)
	legend := regexp.MustCompile(`\{\{\s*(?:\$labels\.)?([a-z_]+)\s*\}\}`)
	all := map[string]bool{"job": true, "instance": true} // Prometheus adds them
	for _, f := range families {
		for l := range f.Labels {
			all[l] = true
		}
	}
	// Every node counts all transitions: their sum over nodes is too much.
	summed := regexp.MustCompile(
		`sum(\s+by\s*\([^)]*\))?\s*\([^()]*\(?haobox_(service_transitions_total|service_started|service_state|` +
			`node_waiting)`)
	check := func(where, expr string) {
		t.Helper()
		if m := summed.FindString(expr); m != "" {
			t.Errorf("%s: '%s...' counts each once per node", where, m)
		}
		for _, m := range used.FindAllStringSubmatch(expr, -1) {
			f, known := families[m[1]]
			if h := families[regexp.MustCompile(`_(bucket|sum|count)$`).ReplaceAllString(m[1], "")]; !known &&
				h != nil && h.Kind == "histogram" {
				f, known = h, true
			} else if known && f.Kind == "histogram" {
				t.Errorf("%s: %s is a histogram: its series have _bucket, _sum or _count", where, m[1])
			}
			if !known {
				t.Errorf("%s: there is no metric %s", where, m[1])
				continue
			}
			for _, l := range matcher.FindAllStringSubmatch(m[2], -1) {
				if !f.Labels[l[1]] {
					t.Errorf("%s: %s has no label %s", where, m[1], l[1])
				}
			}
		}
		for _, re := range []*regexp.Regexp{by, legend} {
			for _, m := range re.FindAllStringSubmatch(expr, -1) {
				for l := range strings.SplitSeq(m[1], ",") {
					l = strings.TrimSpace(l)
					if !all[l] {
						t.Errorf("%s: no metric has a label %s", where, l)
					}
				}
			}
		}
	}
	alerts, err := os.ReadFile("../../../conf/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range strings.Lines(string(alerts)) {
		if strings.Contains(line, "expr:") {
			n++
		}
		if !strings.HasPrefix(strings.TrimSpace(line), "#") {
			check("alerts.yml", line)
		}
	}
	if n < 5 {
		t.Errorf("alerts.yml has %d rules", n)
	}
	for _, p := range panels(t) {
		for _, x := range p.Targets {
			check("grafana.json: "+p.Title, x.Expr)
			check("grafana.json: "+p.Title, x.LegendFormat)
		}
	}
}

// panel is one of the dashboard.
type panel struct {
	Title, Type string
	Targets     []struct {
		Expr, LegendFormat string
		Instant            bool
	}
	FieldConfig struct {
		Defaults struct {
			Color    struct{ Mode string }
			Mappings []struct {
				Options map[int]struct{ Text string }
			}
		}
	}
}

// panels returns those of the dashboard. Each has one query.
func panels(t *testing.T) []panel {
	t.Helper()
	text, err := os.ReadFile("../../../conf/grafana.json")
	if err != nil {
		t.Fatal(err)
	}
	var board struct{ Panels []panel }
	if err := json.Unmarshal(text, &board); err != nil || len(board.Panels) == 0 {
		t.Fatalf("grafana.json: %d panels, %v", len(board.Panels), err)
	}
	for _, p := range board.Panels {
		if len(p.Targets) != 1 {
			t.Fatalf("grafana.json: %s has %d queries", p.Title, len(p.Targets))
		}
	}
	return board.Panels
}

// words returns the values that a panel shows as words.
func (p panel) words() map[string]int {
	out := map[string]int{}
	for _, m := range p.FieldConfig.Defaults.Mappings {
		for value, x := range m.Options {
			out[x.Text] = value
		}
	}
	return out
}

// TestDashboard_Panels: each shows the chosen cluster, and states in clustat's words.
func TestDashboard_Panels(t *testing.T) {
	t.Parallel()
	for _, p := range panels(t) {
		query := p.Targets[0]
		if strings.Count(query.Expr, "haobox_") != strings.Count(query.Expr, `{cluster="$cluster"`) {
			t.Errorf("%s mixes clusters: %s", p.Title, query.Expr)
		}
		if p.Type == "stat" && !query.Instant {
			t.Errorf("%s asks for a range of time, not for now", p.Title)
		}
		if len(p.words()) > 0 && p.FieldConfig.Defaults.Color.Mode != "fixed" {
			t.Errorf("%s leaves its colours to Grafana's thresholds, where all below 80 is green", p.Title)
		}
		for s := api.ServiceStopped; p.Type == "state-timeline" && s.String() != api.ServiceState(0).String(); s++ {
			if p.words()[s.String()] != int(s) {
				t.Errorf("%s does not show %d as %q", p.Title, s, s)
			}
		}
	}
}
