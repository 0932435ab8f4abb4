package scheduler

import (
	"slices"
	"testing"

	"github.com/haobox/haobox/internal/cluster"
)

// The domain has the nodes 1, 2 and 3. Node 1 is preferred, and the other two are equal.
func TestScore(t *testing.T) {
	t.Parallel()
	type nodes = []cluster.NodeID
	all := nodes{1, 2, 3, 4}
	for _, tc := range []struct {
		name   string
		domain *Domain
		online nodes
		owner  cluster.NodeID
		want   [4]int
	}{
		{"no domain", nil, nodes{1, 2, 4}, 1, [4]int{3, 3, 0, 3}},
		{"unordered", &Domain{}, all, 0, [4]int{3, 3, 3, 1}},
		{"restricted", &Domain{Restricted: true}, all, 0, [4]int{3, 3, 3, 0}},
		{"no member is online", &Domain{}, nodes{4}, 0, [4]int{0, 0, 0, 3}},
		{"no member of a restricted one", &Domain{Restricted: true}, nodes{4}, 0, [4]int{}},
		{"ordered", &Domain{Ordered: true}, all, 2, [4]int{3, 2, 2, 1}},
		{"the preferred node is away", &Domain{Ordered: true}, nodes{2, 3, 4}, 0, [4]int{0, 3, 3, 1}},
		{"no failback", &Domain{Ordered: true, NoFailback: true}, all, 2, [4]int{2, 3, 2, 1}},
		{"no failback from the preferred node", &Domain{Ordered: true, NoFailback: true}, all, 1, [4]int{3, 2, 2, 1}},
		{"no failback, and the owner is away", &Domain{Ordered: true, NoFailback: true}, nodes{1, 3}, 2,
			[4]int{3, 0, 2, 0}},
	} {
		if tc.domain != nil {
			tc.domain.Nodes = []DomainNode{{1, 1}, {2, 2}, {3, 2}}
		}
		var got [4]int
		for i, id := range all {
			got[i] = Rank(tc.domain, tc.online, tc.owner).Score(id)
		}
		if got != tc.want {
			t.Errorf("%s: the scores are %v, want %v", tc.name, got, tc.want)
		}
	}
}

// An exclusive service runs alone on its node.
func TestWithExclusive(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		score                     int
		exclusive                 bool
		running, runningExclusive int
		want                      Candidate
		occupied                  bool
	}{
		{0, true, 0, 0, Candidate{Verdict: NotInDomain}, false},
		{3, false, 1, 0, Candidate{Score: 3}, false},
		{3, false, 1, 1, Candidate{Verdict: ExclusiveThere}, true},
		{3, true, 1, 0, Candidate{Verdict: NotEmpty}, true},
		{3, true, 0, 0, Candidate{Score: 5}, false},
	} {
		var got Candidate
		got.Score, got.Verdict = WithExclusive(tc.score, tc.exclusive, tc.running, tc.runningExclusive)
		if got != tc.want || got.Occupied() != tc.occupied {
			t.Errorf("%+v: got %+v, occupied %v", tc, got, got.Occupied())
		}
	}
}

// The best score wins, then the node that runs fewer services, then the higher number (docs/adr/0013).
func TestChoose(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name string
		all  []Candidate
		best cluster.NodeID
		want []Verdict
	}{
		{"no node fits", []Candidate{{1, 0, 0, OnStandby}}, 0, []Verdict{OnStandby}},
		{"one does", []Candidate{{1, 1, 0, Fits}, {2, 3, 0, OnStandby}}, 1, []Verdict{Fits, OnStandby}},
		{"the score", []Candidate{{1, 2, 0, Fits}, {2, 3, 9, Fits}, {3, 2, 0, Fits}}, 2,
			[]Verdict{LowerPriority, Fits, LowerPriority}},
		{"the load", []Candidate{{1, 3, 2, Fits}, {2, 3, 1, Fits}, {3, 3, 2, Fits}}, 2,
			[]Verdict{BusierNode, Fits, BusierNode}},
		{"the first one", []Candidate{{1, 3, 0, Fits}, {2, 2, 0, Fits}}, 1, []Verdict{Fits, LowerPriority}},
		{"the number", []Candidate{{1, 3, 1, Fits}, {2, 3, 1, Fits}}, 2, []Verdict{BusierNode, Fits}},
	} {
		best := Choose(tc.all)
		if best != tc.best ||
			!slices.EqualFunc(tc.all, tc.want, func(c Candidate, v Verdict) bool { return c.Verdict == v }) {
			t.Errorf("%s: node %d is chosen, want %d; %+v", tc.name, best, tc.best, tc.all)
		}
	}
}

// A later release may send a verdict that this one does not know.
func TestVerdict_String(t *testing.T) {
	t.Parallel()
	if last, next := OnStandby.String(), (OnStandby + 1).String(); last != "is on standby" || next != "?" {
		t.Errorf("%q, %q", last, next)
	}
}
