package scheduler

import "testing"

// The candidate is node 1.
func TestExclusive(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		service Service
		load    Load
		want    Candidate
	}{
		{"ordinary services share", Service{}, Load{1, 0}, Candidate{1, 3, 1, Fits, 0}},
		{"but not with an exclusive one", Service{}, Load{1, 1}, Candidate{1, 0, 1, ExclusiveThere, 0}},
		{"an exclusive one needs an empty node", Service{Exclusive: 1}, Load{1, 0}, Candidate{1, 0, 1, NotEmpty, 0}},
		{"and likes it better", Service{Exclusive: 1}, Load{}, Candidate{1, 5, 0, Fits, 0}},
		{"an instance disturbs nobody", Service{IsInstance: true}, Load{1, 1}, Candidate{1, 3, 1, Fits, 0}},
		{"it is not in its own way", Service{Exclusive: 2, Owner: 1}, Load{1, 1}, Candidate{1, 5, 0, Fits, 0}},
	} {
		running := Running{1: tc.load}
		got := Place(healthy(1), tc.service, running).Candidates[0]
		room := HasRoom(tc.service, running, 1)
		if got != tc.want || room != (tc.want.Verdict == Fits) || got.Occupied() == room {
			t.Errorf("%s: got %+v, room %v, occupied %v", tc.name, got, room, got.Occupied())
		}
	}
}

// The victim runs on node 1.
func TestMayDisplace(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		nodes   []Node
		service Service
		victim  int
		want    bool
	}{
		{"a weaker one", healthy(3), Service{Exclusive: 1}, 2, true},
		{"an equal one", healthy(3), Service{Exclusive: 2}, 2, false},
		{"an ordinary one", healthy(3), Service{Exclusive: 1}, 0, false},
		{"by an ordinary one", healthy(3), Service{}, 2, false},
		{"on a node on standby", changed(onStandby, 1), Service{Exclusive: 1}, 2, false},
		{"on an unknown node", nil, Service{Exclusive: 1}, 2, false},
		{"outside the domain", healthy(3), Service{Exclusive: 1, Domain: restricted(2)}, 2, false},
	} {
		if MayDisplace(tc.nodes, tc.service, Service{Exclusive: tc.victim, Owner: 1}) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}
