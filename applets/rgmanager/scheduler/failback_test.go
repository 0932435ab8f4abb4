package scheduler

import "testing"

// The service runs on node 2, and node 1 has come.
func TestShouldFailBack(t *testing.T) {
	t.Parallel()
	sticky := ordered(1, 2)
	sticky.NoFailback = true
	for _, tc := range []struct {
		name    string
		nodes   []Node
		domain  *Domain
		running Running
		want    bool
	}{
		{"no domain", healthy(3), nil, nil, false},
		{"a better priority", healthy(3), ordered(1, 2), nil, true},
		{"a worse priority", healthy(3), ordered(2, 1), nil, false},
		{"nofailback", healthy(3), sticky, nil, false},
		{"back into the domain", healthy(3), &Domain{Nodes: []DomainNode{{ID: 1}}}, nil, true},
		{"the node is on standby", changed(onStandby, 1), ordered(1, 2), nil, false},
		{"the node runs an exclusive service", healthy(3), ordered(1, 2), Running{1: {1, 1}}, false},
		{"the owner is on standby", changed(onStandby, 2), nil, nil, true},
		{"the owner lacks the new configuration", changed(outdated, 2), ordered(2, 1), nil, false},
		{"the best node lacks it", changed(outdated, 3), ordered(3, 1, 2), nil, false},
		{"the best node is gone", changed(gone, 3), ordered(3, 1, 2), nil, true},
	} {
		if ShouldFailBack(tc.nodes, Service{Domain: tc.domain, Owner: 2}, tc.running, 1) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}

// The service runs on node 2, whose rating has Prefer and Score 1.
func TestShouldFailBack_Ratings(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name    string
		there   Rating
		service Service
		want    bool
	}{
		{"the conditions beat the domain", Rating{Prefer: 2}, Service{Domain: ordered(2, 1)}, true},
		{"in both directions", Rating{Score: 1}, Service{Domain: ordered(1, 2)}, false},
		{"the domain decides a tie", Rating{Prefer: 1, Score: 1}, Service{Domain: ordered(1, 2)}, true},
		{"but not for a lower score", Rating{Prefer: 1}, Service{Domain: ordered(1, 2)}, false},
		{"a higher score moves nothing", Rating{Prefer: 1, Score: 2}, Service{}, false},
		{"the node is not ready", Rating{Prefer: 2}, Service{Unready: ids{1}}, false},
	} {
		tc.service.Owner, tc.service.Rate = 2, rates(tc.there, Rating{Prefer: 1, Score: 1})
		if ShouldFailBack(healthy(2), tc.service, nil, 1) != tc.want {
			t.Errorf("%s: want %v", tc.name, tc.want)
		}
	}
}

func TestDomainPrefers_UnknownNode(t *testing.T) {
	t.Parallel()
	if DomainPrefers(healthy(2), Service{Domain: ordered(9, 1), Owner: 2}, 9) {
		t.Error("a node that is no member is preferred")
	}
}
