//go:build linux && system

package rgmanagerhost

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/platform/testskip"
)

// scraped is a node that Prometheus asks once a minute. No series is written by hand: rgmanager's come from its
// own code, and those of fenced and qdiskd from the golden files of theirs.
type scraped struct {
	t        *testing.T
	id       cluster.NodeID
	minute   int
	counts   *metrics // lasts; the other fields are healthy again every minute
	status   executor.Status
	health   statuspage.Page
	daemons  map[string]string // the pages of those that answer
	silent   bool
	unlisted bool // Prometheus does not ask it
}

// set changes the value of a series of fenced or qdiskd.
func (n *scraped) set(daemon, series string, value int) {
	line := regexp.MustCompile(`(?m)^` + regexp.QuoteMeta(series) + ` .*$`)
	if !line.MatchString(n.daemons[daemon]) {
		n.t.Fatalf("%s does not export %s", daemon, series)
	}
	n.daemons[daemon] = line.ReplaceAllString(n.daemons[daemon], fmt.Sprint(series, " ", value))
}

func (n *scraped) web() *api.Service { return &n.status.Services[0] }

func (n *scraped) change(from, to api.ServiceState) {
	n.counts.countTransition(time.Time{}, n.web().Name, api.Transition{From: from, To: to})
}

// scrape returns the series of one minute with their values.
func (n *scraped) scrape(name string, version int, fault func(*scraped)) map[string]string {
	n.status = executor.Status{Self: n.id, ConfigVersion: version,
		Nodes: []executor.NodeStatus{{ID: 1, Name: "n1"}, {ID: 2, Name: "n2"}},
		Services: []api.Service{
			{Name: "service:web", State: api.ServiceStarted, Owner: 1, OwnerName: "n1"},
		}}
	n.health = statuspage.Page{Nodes: []statuspage.Node{{Name: "n1", State: "online"}, {Name: "n2", State: "online"}}}
	n.daemons = map[string]string{}
	for _, daemon := range []string{"fenced", "qdiskd"} {
		n.daemons[daemon] = read(n.t, goldenPages[daemon])
	}
	n.silent, n.unlisted = false, false
	n.set("qdiskd", "haobox_qdisk_bad_cycles", 0)
	n.set("qdiskd", `haobox_qdisk_heuristic_up{heuristic="2"}`, 1)
	n.counts.observeEngine(time.Time{}, cluster.Membership{Members: []cluster.NodeID{1, 2}})
	n.counts.observeEngine(time.Time{}, cluster.Quorum{Quorate: true})
	if n.minute == 0 {
		n.change(api.ServiceStarting, api.ServiceStarted)
	}
	fault(n)

	labels := fmt.Sprintf(`{job="haobox",instance="%s%d"`, name, n.id)
	switch {
	case n.unlisted:
		return nil
	case n.silent:
		return map[string]string{"up" + labels + "}": "0"}
	}
	page := n.counts.page(n.status, 0)
	healthMetrics(page, &n.health)
	addOtherDaemons(page, &config.Config{Name: name, Quorumd: &config.Quorumd{}}, func(daemon string) error {
		page.WriteString(n.daemons[daemon])
		if n.daemons[daemon] == "" {
			return errors.New("no answer")
		}
		return nil
	})
	out := map[string]string{"up" + labels + "}": "1"}
	for line := range strings.Lines(page.String()) {
		if end := strings.LastIndex(line, " "); line[0] != '#' {
			out[strings.Replace(line[:end], "{", labels+",", 1)] = strings.TrimSpace(line[end:])
		}
	}
	return out
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// A story has two clusters, a and b, with the same names of nodes and services. a is always well.
type story struct {
	name string
	// fault changes what a node of b says, in each minute from begin to before end. end 0 is never.
	fault      func(n *scraped)
	begin, end int
	both       bool // the fault is also in a
	// firing has all alerts of some minutes, as "NAME LABEL=VALUE ...", with commas between them.
	firing map[int]string
	// shows has what panels show for b in the last of those minutes: a word, a number, or "" for anything but nothing.
	shows map[string]string
}

// only limits a fault to one node.
func only(id cluster.NodeID, fault func(*scraped)) func(*scraped) {
	return func(n *scraped) {
		if n.id == id {
			fault(n)
		}
	}
}

func stories() []story {
	silent := func(n *scraped) { n.silent = true }
	state := func(s api.ServiceState) func(*scraped) { return func(n *scraped) { n.web().State = s } }
	inquorate := func(n *scraped) { n.counts.observeEngine(time.Time{}, cluster.Quorum{}) }
	recovered := func(n *scraped) { n.change(api.ServiceRecoverable, api.ServiceRecovering) }
	fenced := func(took time.Duration) func(*scraped) {
		return func(n *scraped) {
			n.counts.observeEngine(time.Time{},
				cluster.Membership{Members: []cluster.NodeID{1}, Left: []cluster.NodeID{2}})
			n.counts.observeNodeDown(time.Time{}.Add(took), 2, false)
		}
	}
	ran := func(action string, times int, r resourceexec.Result) func(*scraped) {
		return only(1, func(n *scraped) {
			for range times {
				n.counts.observeAgent("ip", action, r)
			}
		})
	}
	disk := func(name, series string, value int) story {
		return story{name: name, begin: 2, end: 5, fault: only(1, func(n *scraped) { n.set("qdiskd", series, value) }),
			firing: map[int]string{3: "", 4: "QuorumDiskTrouble cluster=b instance=b1", 5: ""}}
	}
	problem := func(level finding.Level, kind finding.Kind) func(*scraped) {
		return func(n *scraped) {
			n.health.Level = level
			n.health.Problems = []finding.Finding{{Level: level, Kind: kind, Object: "web", Since: time.Unix(1, 0)}}
		}
	}
	instances := func(first, second api.ServiceState) func(*scraped) {
		return func(n *scraped) {
			n.status.Services = append(n.status.Services,
				api.Service{Name: "service:pg@n1", InstanceOf: "service:pg", InstanceOn: "n1", State: first},
				api.Service{Name: "service:pg@n2", InstanceOf: "service:pg", InstanceOn: "n2", State: second})
		}
	}
	const web, start = " cluster=b service=service:web", " cluster=b type=ip action=start"
	const states, waiting = "States of services", "Nodes that wait for fencing"
	return []story{
		{name: "all is well", fault: func(*scraped) {}, firing: map[int]string{0: "", 65: ""},
			shows: map[string]string{"Quorum": "quorate",
				"Members": "2", "Services started": "1", waiting: "none", "Fencing": "armed",
				"Service lock": "unlocked",
				states:         "started"}},
		{name: "a problem needs a person", begin: 2, end: 5,
			fault:  problem(finding.Bad, statuspage.KindServicePartial),
			firing: map[int]string{3: "", 4: "NeedsAttention cluster=b kind=service-partial object=web", 5: ""}},
		{name: "a service does not serve", begin: 2, fault: func(n *scraped) {
			n.web().Health.State = api.HealthFailing
			problem(finding.Bad, statuspage.KindUnhealthy)(n)
		}, firing: map[int]string{2: "", 5: "ServiceUnhealthy cluster=b object=web"},
			shows: map[string]string{states: "not serving"}},
		{name: "another rule has it", begin: 2, fault: problem(finding.Bad, statuspage.KindWaitPlace),
			firing: map[int]string{5: ""},
			shows:  map[string]string{"Health": "needs attention", "Problems": "", "Nodes that can be lost": "2"}},
		{name: "somebody wants it", begin: 2, fault: problem(finding.Warning, statuspage.KindServiceFrozen),
			firing: map[int]string{5: ""}},
		{name: "no node can be lost",
			fault: only(1, func(n *scraped) {
				n.health.Nodes[0].CannotLose, n.health.Nodes[1].CannotLose = "X", "X"
			}),
			firing: map[int]string{59: "", 60: "NoFailover cluster=b"},
			shows:  map[string]string{"Nodes that can be lost": "none"}},
		{name: "a cluster dies", begin: 2, fault: silent,
			firing: map[int]string{3: "", 4: "ClusterDown cluster=b", 30: "ClusterDown cluster=b"},
			shows: map[string]string{"Quorum": "no answer", "Members": "no answer", "Services started": "no answer",
				waiting:   "no answer",
				"Fencing": "no answer", "Service lock": "no answer"}},
		{name: "it comes back", begin: 2, end: 5, fault: silent,
			firing: map[int]string{4: "ClusterDown cluster=b", 5: ""}},
		{name: "it is taken off the list", begin: 2, fault: func(n *scraped) {
			n.silent, n.unlisted = true, n.minute > 4
		},
			firing: map[int]string{4: "ClusterDown cluster=b", 5: "", 11: ""}},
		{name: "a node dies", begin: 2, end: 8, fault: only(2, silent),
			firing: map[int]string{6: "", 7: "NodeDown cluster=b instance=b2", 8: ""}},
		{name: "a node never answers", fault: only(2, silent),
			firing: map[int]string{4: "", 5: "NodeDown instance=b2"}},
		{name: "the job is gone", begin: 2, both: true, fault: func(n *scraped) { n.unlisted = true },
			firing: map[int]string{6: "", 7: "NothingScraped"}},
		{name: "a service stops", begin: 2, end: 5, fault: state(api.ServiceStopped),
			firing: map[int]string{3: "", 4: "ServiceDown" + web, 5: ""}},
		{name: "an instance is spare", fault: instances(api.ServiceStarted, api.ServiceStopped),
			firing: map[int]string{3: ""}},
		{name: "no instance runs", fault: instances(api.ServiceStopped, api.ServiceStopped),
			firing: map[int]string{1: "", 2: "CopiesDown cluster=b copy_of=service:pg"}},
		{name: "an instance does not start", firing: map[int]string{1: "", 2: "CopyDown cluster=b object=pg@n2"},
			fault: func(n *scraped) {
				n.health.Problems = []finding.Finding{{Level: finding.Bad, Kind: statuspage.KindWaitRetry,
					Object: "pg@n2"}}
			}},
		{name: "a primary is alone", firing: map[int]string{1: "", 2: "NoSynchronousStandby" + web},
			fault: func(n *scraped) { n.web().Replication = &api.Replication{Synchronous: true} }},
		{name: "it is disabled", begin: 2, fault: state(api.ServiceDisabled), firing: map[int]string{5: ""},
			shows: map[string]string{states: "disabled", "Services started": "0"}},
		{name: "it fails", begin: 2, fault: state(api.ServiceFailed),
			firing: map[int]string{1: "", 2: "ServiceFailed" + web},
			shows:  map[string]string{states: "failed"}},
		{name: "it runs twice", begin: 2, end: 4, fault: func(n *scraped) { n.web().Owner = n.id },
			firing: map[int]string{2: "", 3: "ServiceOnTwoNodes" + web, 4: ""}},
		{name: "only a node without quorum says started", begin: 2,
			fault:  func(n *scraped) { only(1, inquorate)(n); only(2, state(api.ServiceStopped))(n) },
			firing: map[int]string{2: "", 4: "NoQuorum cluster=b instance=b1, ServiceDown" + web},
			shows:  map[string]string{"Quorum": "some nodes lack it", states: "stopped", "Services started": "0"}},
		{name: "no node has quorum", begin: 2, fault: inquorate,
			firing: map[int]string{3: "NoQuorum cluster=b instance=b1, NoQuorum cluster=b instance=b2"},
			shows:  map[string]string{"Quorum": "no quorum", states: "no quorum"}},
		{name: "a node is not fenced", begin: 2, fault: func(n *scraped) { n.status.Nodes[1].Waiting = true },
			firing: map[int]string{2: "", 3: "NodeNotFenced cluster=b node=n2"},
			shows:  map[string]string{waiting: "1"}},
		{name: "five recoveries, which a lost scrape makes more", begin: 30, firing: map[int]string{35: ""},
			fault: func(n *scraped) {
				recovered(n)
				n.silent = n.minute == 35
			}},
		{name: "six recoveries", begin: 2, end: 8, fault: recovered,
			firing: map[int]string{6: "", 7: "ServiceFlaps" + web},
			shows:  map[string]string{"Recoveries per hour": "", "Services by node": ""}},
		{name: "the first start fails, and a later one", begin: 2, fault: func(n *scraped) {
			if n.minute == 2 || n.minute == 20 {
				ran("start", 1, resourceexec.Result{Exit: 1})(n)
			}
		}, firing: map[int]string{1: "", 2: "AgentFails" + start, 19: "", 20: "AgentFails" + start}},
		{name: "checks fail", begin: 2, fault: ran("status", 1, resourceexec.Result{Exit: 1}),
			firing: map[int]string{2: "", 4: ""},
			shows: map[string]string{
				"Failures of agents since rgmanager started": "3", "Run time of agents (90 %)": "",
			}},
		{name: "checks cannot run", begin: 2, fault: ran("status", 6, resourceexec.Result{Unknown: true}),
			firing: map[int]string{1: "", 3: "NodeShort cluster=b instance=b1"}},
		{name: "one check cannot run", begin: 2, end: 3, fault: ran("status", 1, resourceexec.Result{Unknown: true}),
			firing: map[int]string{4: ""}},
		{name: "the first fencing is slow", begin: 2, end: 3, fault: fenced(time.Minute),
			firing: map[int]string{1: "", 2: "FencingSlow cluster=b"}},
		{name: "it is quick", begin: 2, end: 3, fault: fenced(time.Second), firing: map[int]string{3: ""},
			shows: map[string]string{"Detection, fencing, stop and start (90 %)": ""}},
		{name: "it fails once", begin: 2,
			fault: only(1, func(n *scraped) {
				n.set("fenced", `haobox_fence_attempts_total{node="n1",result="failure"}`, 1)
			}),
			firing: map[int]string{1: "", 2: "FencingFails cluster=b node=n1", 18: ""}},
		{name: "configurations differ", begin: 2, end: 8,
			fault:  only(1, func(n *scraped) { n.status.ConfigVersion++ }),
			firing: map[int]string{6: "", 7: "ConfigurationsDiffer cluster=b", 8: ""}},
		{name: "maintenance is forgotten", fault: func(n *scraped) {
			n.status.Locked = true
			n.set("fenced", "haobox_fence_disarmed", 1)
		},
			firing: map[int]string{59: "", 60: "ServicesLocked cluster=b, ClusterMaintenanceOn cluster=b"},
			shows:  map[string]string{"Fencing": "disarmed", "Service lock": "locked"}},
		{name: "fenced is silent", begin: 2, end: 4, fault: only(2, func(n *scraped) { delete(n.daemons, "fenced") }),
			firing: map[int]string{2: "", 3: "DaemonDown cluster=b instance=b2 daemon=fenced", 4: ""}},
		disk("the disk hangs", "haobox_qdisk_write_age_seconds", 4),
		disk("the disk has errors", "haobox_qdisk_bad_cycles", 1),
		disk("a heuristic fails", `haobox_qdisk_heuristic_up{heuristic="1"}`, 0),
	}
}

// object is a part of a file for "promtool test rules". JSON is YAML, too.
type object = map[string]any

// series plays a story up to the minute last.
func (s story) series(t *testing.T, last int) (out []object) {
	for version, name := range []string{"a", "b"} {
		for id := cluster.NodeID(1); id <= 2; id++ {
			n := &scraped{t: t, id: id, counts: newMetrics()}
			values := map[string][]string{}
			for ; n.minute <= last; n.minute++ {
				fault := func(*scraped) {}
				if (name == "b" || s.both) && n.minute >= s.begin && (s.end == 0 || n.minute < s.end) {
					fault = s.fault
				}
				for series, value := range n.scrape(name, version+1, fault) {
					// As in Prometheus, a series that is missing in a scrape ends at once.
					missing := slices.Repeat([]string{"stale"}, n.minute-len(values[series]))
					values[series] = append(append(values[series], missing...), value)
				}
			}
			for series, v := range values {
				out = append(out, object{"series": series, "values": strings.Join(v, " ") + " stale"})
			}
		}
	}
	return out
}

// TestPrometheus_Rules has promtool play each story with the rules and the dashboard that we ship.
func TestPrometheus_Rules(t *testing.T) {
	t.Parallel()
	testskip.IfNoGuestProgram(t, "promtool")
	text := read(t, "../../../conf/alerts.yml")
	rules, untested := map[string]string{}, map[string]bool{}
	for _, rule := range strings.Split(text, "- alert: ")[1:] {
		name, _, _ := strings.Cut(rule, "\n")
		rules[name], untested[name] = rule, true
	}
	board := map[string]panel{}
	for _, p := range panels(t) {
		board[p.Title], untested[p.Title] = p, true
	}

	var tests []object
	for _, s := range stories() {
		var checks []object
		for minute, alerts := range s.firing {
			want := []object{}
			for alert := range strings.FieldsFuncSeq(alerts, func(r rune) bool { return r == ',' }) {
				name := strings.Fields(alert)[0]
				delete(untested, name)
				for _, m := range regexp.MustCompile(`\$labels\.(\w+)`).FindAllStringSubmatch(rules[name], -1) {
					if m[1] != "cluster" && !strings.Contains(alert, " "+m[1]+"=") {
						t.Errorf("the text of %s has the label %s, the alert does not", name, m[1])
					}
				}
				labels := regexp.MustCompile(`=(\S+)`).
					ReplaceAllString("alertname="+strings.TrimSpace(alert), `="$1",`)
				want = append(want, object{"labels": "{" + labels + "}", "value": 1})
			}
			checks = append(checks, object{"eval_time": fmt.Sprint(minute, "m"), "exp_samples": want,
				"expr": `group without (alertstate, severity, job) (ALERTS{alertstate="firing"})`})
		}
		last := slices.Max(slices.Collect(maps.Keys(s.firing)))
		for title, shown := range s.shows {
			p, ok := board[title]
			if !ok {
				t.Fatalf("the dashboard has no panel %q", title)
			}
			delete(untested, title)
			query := "(" + strings.ReplaceAll(p.Targets[0].Expr, "$cluster", "b") + ")"
			switch value, word := p.words()[shown]; {
			case word:
				query += fmt.Sprint(" == ", value)
			case shown == "":
				query += " > 0"
			default:
				query += " == " + shown
			}
			checks = append(checks, object{"eval_time": fmt.Sprint(last, "m"), "expr": "group(" + query + ")",
				"exp_samples": []object{{"labels": "{}", "value": 1}}})
		}
		tests = append(tests,
			object{"name": s.name, "interval": "1m", "input_series": s.series(t, last), "promql_expr_test": checks})
	}
	for name := range untested {
		t.Errorf("no story has %s", name)
	}

	// A file for each story, because promtool does not name the test that fails.
	dir := t.TempDir()
	files := map[string][]byte{"alerts.yml": []byte(text)}
	args := []string{"test", "rules"}
	for _, test := range tests {
		file, err := json.Marshal(
			object{"rule_files": []string{"alerts.yml"}, "evaluation_interval": "1m", "tests": []object{test}})
		if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(test["name"], ".yml")
		files[name], args = file, append(args, name)
	}
	for name, file := range files {
		if err := os.WriteFile(filepath.Join(dir, name), file, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	promtool := exec.CommandContext(t.Context(), "promtool", args...)
	promtool.Dir = dir
	if out, err := promtool.CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
