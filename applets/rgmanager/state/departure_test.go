package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/cluster"
)

// configOf returns a configuration with some services, and the nodes n1, n2 and so on.
func configOf(t testing.TB, nodes int, services string) (*config.Config, *resource.Set) {
	t.Helper()
	text := `<cluster name="c" config_version="1"><clusternodes>`
	for i := range nodes {
		text += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"/>`, i+1)
	}
	doc, err := config.Parse("cluster.conf", []byte(text+"</clusternodes><rm>"+services+"</rm></cluster>"))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	return conf, conf.Set(resource.Builtin())
}

// started returns such a cluster after it has started its services.
func started(t testing.TB, nodes int, services string) *State {
	t.Helper()
	s, err := Simulate(NewPolicy(configOf(t, nodes, services)), Scenario{}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestDepart(t *testing.T) {
	t.Parallel()
	const (
		a     = `<service name="a" require="!#uname=n3" prefer="#uname=n1"/>`
		apart = a + `<service name="b" require="!service:a #uname=n2"/>`
		stops = "[a moves from n1 to n2 b stops on n2] " +
			"service:b would have to stop on n2, and no other node may run it"
	)
	var many strings.Builder
	for i := range crowd {
		fmt.Fprintf(&many, `<service name="x%d" autostart="0"/>`, i)
	}
	for _, tc := range []struct{ services, event, want string }{
		{a, "node n1", "[a moves from n1 to n2] "},
		{a, "node n2 n3", "[] "},
		{a, "node n1 n2", "[a stops on n1] no other node may run service:a"},
		{a, "leave n1 n2", "[a stops on n1] no other node may run service:a"},
		{a, "standby n1 n2", "[a stays on n1] "},
		{apart, "node n1", stops},
		{apart, "standby n1", stops},
		{a + `<service name="b" depend="service:a" require="#uname=n3"/>`, "leave n1",
			"[a moves from n1 to n2 b restarts on n3] "},
		{`<service name="c" copies="all" require="!#uname=n3"/>`, "node n1", "[c@n1 stops on n1] "},
		{`<service name="c" copies="all" require="#uname=n1"/>`, "node n1",
			"[c@n1 stops on n1] no instance of service:c would be left"},
	} {
		d := departureOf(tc.event)
		for _, more := range []string{"", many.String()} {
			f := started(t, 3, tc.services+more).Depart(d, 1000)
			if got := fmt.Sprint(f.Effects, " "+whatif.Answer{Gaps: f.Gaps}.Why()); got != tc.want {
				t.Errorf("%s with %s, in a crowd %v: got %q, want %q", d, tc.services, more != "", got, tc.want)
			}
		}
	}
}

func TestForecaster_FollowsTheState(t *testing.T) {
	t.Parallel()
	var f Forecaster
	s, loss := started(t, 2, `<service name="a" prefer="#uname=n1"/>`), whatif.Departure{Nodes: []string{"n1"}}
	for _, standby := range []bool{false, false, true, false} {
		s.Node(2).Standby = standby
		if gaps := f.Depart(s.Snapshot(), loss, 1000).Gaps; (gaps != nil) != standby {
			t.Errorf("n2 on standby is %v, and the gaps are %v", standby, gaps)
		}
	}
}

// BenchmarkDepart makes the forecasts of one status after a change, for 1000 services on two sites of 8 nodes.
func BenchmarkDepart(b *testing.B) {
	for name, relation := range map[string]string{"plain": "", "pairs": ` require="service:a%[1]d"`} {
		b.Run(name, func(b *testing.B) {
			var services strings.Builder
			for i := range 500 {
				fmt.Fprintf(&services, `<service name="a%d"/><service name="b%[1]d"`+relation+"/>", i)
			}
			s := started(b, 16, services.String())
			for b.Loop() {
				var f Forecaster
				var sites [2][]string
				snapshot := s.Snapshot()
				for i, n := range s.Nodes {
					sites[i%2] = append(sites[i%2], n.Name)
					f.Depart(snapshot, whatif.Departure{Kind: whatif.NodeLoss, Nodes: []string{n.Name}}, 1000)
				}
				for _, site := range sites {
					f.Depart(snapshot, whatif.Departure{Kind: whatif.NodeLoss, Nodes: site}, 1000)
				}
			}
		})
	}
}

func suspectOn(id cluster.NodeID) step {
	return func(w *world) { w.web.Suspects = []cluster.NodeID{id} }
}

// departureOf reads an event such as "leave n1 n2".
func departureOf(event string) whatif.Departure {
	words := strings.Fields(event)
	return whatif.Departure{Kind: whatif.Kind(words[0]), Nodes: words[1:]}
}

// departureRule is a rule about a departure from a world.
type departureRule struct {
	name, event string
	do          step
	want        string
}

func checkDepartures(t *testing.T, question func(*State, whatif.Departure) any, rules []departureRule) {
	t.Parallel()
	for _, tc := range rules {
		w := newWorld(t)
		tc.do(w)
		if got := fmt.Sprint(question(w.st, departureOf(tc.event))); got != tc.want {
			t.Errorf("%s:\n got %s\nwant %s", tc.name, got, tc.want)
		}
	}
}

// The answer has the effects, and the service of each gap.
func TestDepart_Gaps(t *testing.T) {
	doubted := story(prefersNode2, suspectOn(2))
	moving := story(onlyOn(1, 2), asks("relocate", 2), outdated(1))
	checkDepartures(t, func(s *State, d whatif.Departure) any {
		f := s.Depart(d, 1000)
		text := fmt.Sprint(f.Effects)
		for _, gap := range f.Gaps {
			text += " " + cmp.Or(strings.TrimPrefix(gap.Service, "service:"), gap.Text[:len("cannot predict")])
		}
		return text
	}, []departureRule{
		{"either may come too late", "leave lnx1 lnx2", story(isExclusive, another("db", 2, isExclusive)),
			"[web moves from lnx1 to lnx3 db stops on lnx2] db web"},
		{"both stop", "node lnx1", story(onlyOn(1), suspectOn(2), another("db", 1, onlyOn(1))),
			"[web stops on lnx1 db stops on lnx1] web db"},
		{"a clone has one gap", "node lnx1 lnx2",
			story(isDisabled, hasInstances(resource.AllInstances, 2), about("dns@lnx3", isDisabled)),
			"[dns@lnx1 stops on lnx1 dns@lnx2 stops on lnx2] dns"},
		{"an instance that will not finish its start is none", "node lnx1", story(isDisabled,
			hasInstances(resource.AllInstances, 2), about("dns@lnx3", isDisabled),
			about("dns@lnx2", asks("restart", 0), ends(true), isLost)), "[dns@lnx1 stops on lnx1] dns"},
		{"a sensor is not missed", "node lnx1", story(isInstance, isSensor), "[web stops on lnx1]"},
		{"a start fails where it has before", "node lnx1", doubted, "[web moves from lnx1 to lnx3]"},
		{"or displaces a service", "node lnx1",
			story(doubted, another("db", 2, onlyOn(2), requires(apartFrom("web")))),
			"[web moves from lnx1 to lnx2 db stops on lnx2] db"},
		{"a frozen service goes with its node", "leave lnx1", isFrozen, "[web stops on lnx1] web"},
		{"a stopped one has nothing to lose", "node lnx1",
			story(isStopped, func(w *world) { w.st.Node(3).Readiness.Checking = true }), "[web starts on lnx3]"},
		{"nor one that is being disabled", "node lnx1", asks("disable", 0), "[]"},
		{"one is on its way out", "node lnx1", moving, "[web moves from lnx1 to lnx2]"},
		{"or in", "node lnx2", moving, "[web stops on lnx1] web"},
		{"or elsewhere", "node lnx3", moving, "[]"},
		{"or would not arrive anyway", "node lnx2", story(moving, suspectOn(2)), "[]"},
		{"unless it is on that node", "node lnx1", story(moving, suspectOn(2)), "[web stops on lnx1] web"},
		{"an unknown node", "standby lnx9", story(), "[]"},
		{"no node is left", "node lnx1 lnx2 lnx3", story(), "[] cannot predict"},
		{"the state is damaged", "node lnx1", func(w *world) { w.web.State = 0 }, "[] cannot predict"},
	})
}

// Each order costs a play, so only those are played that can end differently.
func TestDepart_HowManyOrders(t *testing.T) {
	rival := func(id cluster.NodeID, steps ...step) step { return story(isExclusive, another("db", id, steps...)) }
	checkDepartures(t, func(s *State, d whatif.Departure) any { return len(s.variants(d)) }, []departureRule{
		{"no competition", "node lnx1", another("db", 1), "0"},
		{"one service moves", "node lnx1", rival(2), "0"},
		{"the other has no node", "node lnx1", rival(0, isBusy), "0"},
		{"two move", "node lnx1", rival(1), "1"},
		{"two fencings", "node lnx1 lnx2", rival(2), "3"},
		{"a task is under way", "node lnx1", rival(2, isBusy), "11"},
		{"two stops", "leave lnx1 lnx2", rival(2), "1"},
		{"three stops", "leave lnx1", story(rival(1), another("app", 1)), "7"},
		{"a crowd", "node lnx1 lnx2", story(rival(2), func(w *world) {
			for i := range crowd - 2 {
				w.add(fmt.Sprint(i), 0, ServicePolicy{})
			}
		}), "1"},
	})
}

// Only if web's node is fenced first has app made room by the time that web may start.
func TestDepart_OrderOfFencings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	story(isExclusive, another("app", 3, needsWeb))(w)
	for reversed, want := range map[bool]string{false: "lnx3", true: ""} {
		f := w.st.departInOrder(departureOf("node lnx1 lnx2"), w.now, playOrder{slowFencing: true, reversed: reversed})
		if f.Effects[0].To != want {
			t.Errorf("reversed is %v: %v", reversed, f.Effects)
		}
	}
}

func TestDepart_Database(t *testing.T) {
	t.Parallel()
	without := func(event string, changes ...func(database)) func(database) any {
		return func(d database) any {
			for _, change := range changes {
				change(d)
			}
			for _, gap := range d.st.Depart(departureOf(event), d.now).Gaps {
				if gap.Service == d.r.Name {
					return gap.Text
				}
			}
			return ""
		}
	}
	role := func(steps ...step) func(database) {
		return func(d database) { story(steps...)(&world{d.planner, t, d.r}) }
	}
	alone, witnessed := database.alone, func(d database) { d.witnessed() }
	strict := func(d database) { d.role().NeedsStandby = true }
	needsX := role(func(w *world) { w.pol().Depend = []string{"service:x"}; w.st.setPolicy(w.st.Policy) })
	playCases(t, []databaseCase{
		{"no standby", "has no synchronous standby", without("node a", alone)},
		{"the standby may not run it", "no other node may run", without("node a", role(onlyOn(1)))},
		{"the role of an agent", "no other node may run",
			without("node a", role(onlyOn(1)), func(d database) { d.role().Synchronous = false })},
		{"it loses a dependency", "needs service:x", without("node c", alone, needsX, role(about("x", onlyOn(3))))},
		{"it only restarts", "",
			without("node c", alone, needsX, func(d database) { d.check(nodeA, healthOf("full")) })},
		{"the last standby does not follow", "min_copies is 2",
			without("node b", strict, func(d database) { d.observe(nil, "b") })},
		{"the old primary will", "", without("node c", strict, needsX, role(inDomain(2, 1)))},
		{"a stopped role has no commits", "", without("node b c", strict, func(d database) { d.ask("stop", d.r) })},
		{"the standby fails", "", without("node b", witnessed)},
		{"the witness", "", without("node c", witnessed)},
		{"both", "too few nodes", without("node b c", witnessed)},
		{"the standby leaves in order", "", without("leave b", witnessed, role(notJoined(3)))},
		{"a new primary has promised nothing", "", without("node b", func(d database) {
			d.from(nodeA, PairMsg{Pair: d.pair().Amend(d.now, Witnesses{Standby: "b", Nodes: "c d", Need: 2})})
			d.from(nodeC, RequestMsg{ID: 1, Request: Relocate{Service: d.r.Name, Node: nodeC}})
		})},
	}, ServicePolicy{Name: "service:x", Autostart: true,
		Relations: Relations{Constraints: resource.Constraints{Prefer: onNode("c")}}})
}

func TestImagine_Departure(t *testing.T) {
	t.Parallel()
	conf, set := configOf(t, 2, `<service name="a" prefer="#uname=n1"/>`)
	want := whatif.Forecast{Effects: []whatif.Effect{{Service: "service:a", From: "n1", To: "n2"}}}
	if diff := diffFields(want, Imagine(conf, set)(departureOf("node n1"))); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	set.Domains = []resource.Domain{{Nodes: slices.Repeat([]resource.DomainNode{{ID: 1}}, maxNodes+1)}}
	if f := Imagine(conf, set)(departureOf("node n1")); len(f.Gaps) != 1 || f.Gaps[0].Topic != whatif.OfState {
		t.Errorf("with a policy that is too large: %v", f)
	}
}
