package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/config/whatif"
)

// started returns a cluster whose nodes n1, n2 and so on have started some services.
func started(t testing.TB, nodes int, services string) *State {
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
	s, err := Simulate(NewPolicy(conf, conf.Set(resource.Builtin())), Scenario{}, 1000)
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
		words := strings.Fields(tc.event)
		d := whatif.Departure{Kind: whatif.Kind(words[0]), Nodes: words[1:]}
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
