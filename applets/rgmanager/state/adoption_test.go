package state

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
)

// In these tests node 1 has brought web.

func TestAdoption_RunsTwice(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, service string
		node          int
		do            func(w *world)
		want          bool
	}{
		{"another node has it", "service:web", 2, func(*world) {}, true},
		{"its owner joins again", "service:web", 1, func(*world) {}, false},
		{"nobody has it", "service:web", 2, (*world).stopped, false},
		{"it is unknown", "service:other", 2, func(*world) {}, false},
		{"it is only maintenance mode", "service:web", 2, (*world).beginMaintenance, false},
	} {
		w := newWorld(t)
		w.st.MaintenanceUntil = api.AdoptionEnd
		c.do(w)
		if got := w.st.membership.runsTwice(w.st.Nodes[c.node-1],
			JoinMsg{Running: []string{c.service}}); got != c.want {
			t.Errorf("%s: %t", c.name, got)
		}
	}
}

func TestAdoption_Refusals(t *testing.T) {
	t.Parallel()
	const open, unknown = "an adoption is in progress", "the services on lnx2 have not been adopted"
	for _, c := range []struct {
		name                 string
		request              Request
		joined, member, safe bool // of node 2
		want                 string
	}{
		{"all have joined", EndMaintenance{}, true, true, false, ""},
		{"one is off", EndMaintenance{}, false, false, true, ""},
		{"one has gone, and is not known to be off", EndMaintenance{}, false, false, false, unknown},
		{"one is back, and has not joined", EndMaintenance{}, false, true, true, unknown},
		{"maintenance on", BeginMaintenance{}, true, true, false, open},
		{"stop", NewServiceRequest("stop", "service:web", Options{}), true, true, false, open},
		{"standby", Standby{Node: 2}, false, true, false, ""},
	} {
		w := newWorld(t)
		n := w.st.Node(2)
		n.Joined, n.Member, n.Safe = c.joined, c.member, c.safe
		if got := w.st.AdoptionRefusal(c.request); got != "" {
			t.Errorf("%s, without an adoption: %q", c.name, got)
		}
		w.st.MaintenanceUntil = api.AdoptionEnd
		if got := w.st.AdoptionRefusal(c.request); (got == "") != (c.want == "") || !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
