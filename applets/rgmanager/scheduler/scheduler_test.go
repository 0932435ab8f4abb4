package scheduler

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform/rapidtest"
)

type ids = []cluster.NodeID

// healthy returns the nodes 1 to n, which can all start services.
func healthy(n int) (nodes []Node) {
	for i := range n {
		nodes = append(nodes,
			Node{ID: cluster.NodeID(i + 1), Member: true, Joined: true, Quorate: true, UpToDate: true})
	}
	return nodes
}

// changed returns three healthy nodes, of which some are changed.
func changed(change func(*Node), which ...cluster.NodeID) []Node {
	nodes := healthy(3)
	for _, id := range which {
		change(&nodes[id-1])
	}
	return nodes
}

func gone(n *Node)      { *n = Node{ID: n.ID} }
func onStandby(n *Node) { n.Standby = true }
func outdated(n *Node)  { n.UpToDate = false }

// ordered returns a failover domain that prefers its nodes in the given order.
func ordered(nodes ...cluster.NodeID) *Domain {
	d := &Domain{Ordered: true}
	for i, id := range nodes {
		d.Nodes = append(d.Nodes, DomainNode{id, i + 1})
	}
	return d
}

func restricted(nodes ...cluster.NodeID) *Domain {
	d := ordered(nodes...)
	d.Restricted = true
	return d
}

// rates returns a Service.Rate with these ratings, from node 1 on.
func rates(all ...Rating) func(cluster.NodeID, []Placement) Rating {
	return func(id cluster.NodeID, _ []Placement) Rating { return all[id-1] }
}

// placeCase is a row in the table of a rule. Without nodes, there are three healthy ones.
type placeCase struct {
	name     string
	nodes    []Node
	service  Service
	running  Running
	want     cluster.NodeID
	verdicts []Verdict
}

func checkPlacements(t *testing.T, cases []placeCase) {
	t.Helper()
	for _, tc := range cases {
		if tc.nodes == nil {
			tc.nodes = healthy(3)
		}
		got := Place(tc.nodes, tc.service, tc.running)
		var verdicts []Verdict
		for _, c := range got.Candidates {
			verdicts = append(verdicts, c.Verdict)
		}
		if got.Node != tc.want || !slices.Equal(verdicts, tc.verdicts) {
			t.Errorf("%s: node %d with %q, want node %d with %q", tc.name, got.Node, verdicts, tc.want, tc.verdicts)
		}
	}
}

func TestPlan_EachServiceSeesThoseBeforeIt(t *testing.T) {
	t.Parallel()
	services := []Service{
		{Name: "alone", Exclusive: 1},
		{Name: "waits", Domain: restricted()},
		{Name: "a"},
		{Name: "b"},
		{Name: "c"},
		{Name: "late", Exclusive: 1},
		{Name: "stays", Owner: 1, Domain: restricted()},
		{Name: "moves", Owner: 1, Tried: ids{1}},
		{Name: "d"},
	}
	var got []string
	for _, p := range Plan(healthy(3), services, Running{1: {Services: 2}}) {
		got = append(got, fmt.Sprint(p.Service, " ", p.Node))
	}
	want := []string{"alone 3", "waits 0", "a 2", "b 2", "c 2", "late 0", "stays 0", "moves 2", "d 1"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPlan_ServiceWithoutANodeKeepsItsOwn(t *testing.T) {
	t.Parallel()
	plan := Plan(healthy(1), []Service{{Owner: 1, Tried: ids{1}}, {Exclusive: 1}}, Running{1: {Services: 1}})
	if got := plan[1].Refusal(1); got != NotEmpty {
		t.Errorf("for an exclusive service, its node is %q", got)
	}
}

func TestPlan_RatingsSeeThoseBeforeIt(t *testing.T) {
	t.Parallel()
	var seen int
	service := Service{Rate: func(_ cluster.NodeID, earlier []Placement) Rating {
		seen = len(earlier)
		return Rating{Free: []int64{1}}
	},
		Constraints: resource.Constraints{Uses: []resource.Amount{{Name: "slots", Count: 1}}}}
	plan := Plan(healthy(1), []Service{service, service}, nil)
	if plan[0].Node != 1 || plan[1].Refusal(1) != NoRoom || seen != 1 {
		t.Errorf("the second has seen %d placements: %+v", seen, plan)
	}
}

func TestPlacement_RemainingEndsEarly(t *testing.T) {
	t.Parallel()
	p, calls := Placement{Candidates: make([]Candidate, 2)}, 0
	p.remaining()(func(int, *Candidate) bool { calls++; return false })
	if calls != 1 {
		t.Errorf("%d calls", calls)
	}
}

func TestPlacement_Refusal(t *testing.T) {
	t.Parallel()
	p := Place(healthy(4), Service{Domain: restricted(1, 2), Tried: ids{4}}, nil)
	for id, want := range map[cluster.NodeID]Verdict{1: Fits, 2: Fits, 3: NotInDomain, 4: TriedBefore, 5: NotMember} {
		got := p.Refusal(id)
		if got != want {
			t.Errorf("node %d: %q, want %q", id, got, want)
		}
	}
}

func drawNodes(t *rapid.T) []Node {
	nodes := healthy(rapid.IntRange(1, 5).Draw(t, "nodes"))
	for i := range nodes {
		n := &nodes[i]
		flags := []*bool{&n.Member, &n.Joined, &n.Quorate, &n.Leaving, &n.Standby, &n.UpToDate}
		fault := rapid.IntRange(-2*len(flags), len(flags)-1).Draw(t, "fault")
		if fault >= 0 {
			*flags[fault] = !*flags[fault]
		}
	}
	return nodes
}

func drawServices(t *rapid.T) (services []Service) {
	id := rapid.Map(rapid.IntRange(0, 6), func(i int) cluster.NodeID { return cluster.NodeID(i) })
	some := rapid.SliceOfNDistinct(id, 0, 3, rapid.ID)
	domains := []*Domain{nil, ordered(some.Draw(t, "ordered")...), restricted(some.Draw(t, "restricted")...)}
	for i := range rapid.IntRange(1, 12).Draw(t, "services") {
		services = append(services, Service{
			Name: fmt.Sprint(i), Domain: rapid.SampledFrom(domains).Draw(t, "domain"),
			Exclusive: rapid.SampledFrom([]int{0, 0, 0, 1, 2}).Draw(t, "exclusive"),
			Tried:     some.Draw(t, "tried"), Successor: id.Draw(t, "successor"), Preferred: id.Draw(t, "preferred"),
		})
	}
	return services
}

// mayRun says from first principles whether a node may get a service beside some others.
func mayRun(n Node, s Service, others []Service) bool {
	inDomain := s.Domain == nil || !s.Domain.Restricted ||
		slices.ContainsFunc(s.Domain.Nodes, func(x DomainNode) bool { return x.ID == n.ID })
	clash := slices.ContainsFunc(others, func(o Service) bool { return o.Exclusive+s.Exclusive > 0 })
	return n.Member && n.Joined && n.Quorate && !n.Leaving && !n.Standby && n.UpToDate &&
		inDomain && !clash && !slices.Contains(s.Tried, n.ID)
}

// A plan breaks no rule, places every service that can run, and explains each node.
// It is the same as placing the services one by one, and it leaves its input alone.
func TestPlan_Properties(t *testing.T) {
	t.Parallel()
	rapidtest.Check(t, func(t *rapid.T) {
		nodes, services := drawNodes(t), drawServices(t)
		running, on := Running{1: {Services: 1}}, map[cluster.NodeID][]Service{1: {{}}}
		before := maps.Clone(running)
		plan := Plan(nodes, services, running)
		if !maps.Equal(running, before) {
			t.Fatalf("Plan has changed the loads to %v", running)
		}
		for i, s := range services {
			got := plan[i]
			diff := cmp.Diff(Place(nodes, s, running), got)
			if diff != "" {
				t.Fatalf("service %d alone (-) and in the plan (+):\n%s", i, diff)
			}
			var allowed ids
			for _, n := range nodes {
				may := mayRun(n, s, on[n.ID])
				if may != (got.Refusal(n.ID) == Fits) {
					t.Fatalf("service %d on node %d: %q", i, n.ID, got.Refusal(n.ID))
				}
				if may {
					allowed = append(allowed, n.ID)
				}
			}
			if len(allowed) == 0 && got.Node == 0 {
				continue
			}
			if !slices.Contains(allowed, got.Node) {
				t.Fatalf("service %d goes to node %d, but may run on %v", i, got.Node, allowed)
			}
			checkBest(t, s, got)
			s.Owner = got.Node
			running.Add(s)
			on[s.Owner] = append(on[s.Owner], s)
		}
	})
}

// checkBest fails if another node is better than the chosen one, without a reason to prefer that one.
func checkBest(t *rapid.T, s Service, p Placement) {
	chosen := p.Candidate(p.Node)
	for _, c := range p.Candidates {
		lighter := c.Score == chosen.Score && c.Running < chosen.Running && p.Node != s.Successor
		if p.Node != s.Preferred && (c.Score > chosen.Score || lighter) {
			t.Fatalf("service %s: %+v is better than %+v", s.Name, c, chosen)
		}
	}
}

// BenchmarkPlan places the 313 services of a lost node. 32 nodes in one failover domain had 10,000.
func BenchmarkPlan(b *testing.B) {
	nodes, domain, running := healthy(32), &Domain{}, Running{}
	for _, n := range nodes {
		domain.Nodes = append(domain.Nodes, DomainNode{ID: n.ID})
	}
	gone(&nodes[0])
	var lost []Service
	for i := range 10000 {
		if i%len(nodes) == 0 {
			lost = append(lost, Service{Domain: domain})
		} else {
			running.Add(Service{Owner: nodes[i%len(nodes)].ID})
		}
	}
	for b.Loop() {
		Plan(nodes, lost, running)
	}
}
