package scheduler

import "testing"

func TestMembership(t *testing.T) {
	t.Parallel()
	third := func(change func(*Node)) []Node { return changed(change, 3) }
	refused := func(why Verdict) []Verdict { return []Verdict{BusierNode, Fits, why} }
	checkPlacements(t, []placeCase{
		{name: "gone", nodes: third(gone), want: 2, verdicts: refused(NotMember)},
		{name: "joining", nodes: third(func(n *Node) { n.Joined = false }), want: 2, verdicts: refused(NotMember)},
		{name: "without quorum", nodes: third(func(n *Node) { n.Joined, n.Quorate = false, false }),
			want: 2, verdicts: refused(NotQuorate)},
		{name: "leaving comes before standby", nodes: third(func(n *Node) { n.Leaving, n.Standby = true, true }),
			want: 2, verdicts: refused(NodeLeaving)},
		{name: "about to be reset", nodes: third(func(n *Node) { n.ResetDue = true }),
			want: 2, verdicts: refused(AwaitsReset)},
		{name: "all are gone", nodes: changed(gone, 1, 2, 3), verdicts: []Verdict{NotMember, NotMember, NotMember}},
	})
}
