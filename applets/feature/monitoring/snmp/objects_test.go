package snmp

import (
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/platform/agentx"
)

func healthy() *api.Status {
	return &api.Status{
		Cluster: "c", Quorate: true, Quorum: 2, Local: 1, ConfigVersion: 1,
		Nodes: []api.Node{
			{ID: 1, Name: "n1", Online: true, Votes: 1}, {ID: 2, Name: "n2", Online: true, Votes: 1},
			{Name: "disk", Online: true, QDisk: true, Votes: 1},
		},
		Services: []api.Service{{Name: "service:web", State: api.ServiceStarted, Owner: 2}},
	}
}

func TestObjects(t *testing.T) {
	t.Parallel()
	const none = -1
	for _, tc := range []struct {
		name   string
		change func(st *api.Status)
		// want has the status code, the votes, the number of nodes, that of running services, and the health.
		want [5]agentx.Integer
	}{
		{"all is well", func(*api.Status) {}, [...]agentx.Integer{1, 3, 2, 1, 1}},
		{"a service has failed", func(st *api.Status) { st.Services[0].State = api.ServiceFailed },
			[...]agentx.Integer{2, 3, 2, 0, 3}},
		{"a service is starting", func(st *api.Status) { st.Services[0].State = api.ServiceStarting },
			[...]agentx.Integer{4, 3, 2, 0, 1}},
		{"the owner is lost", func(st *api.Status) { st.Nodes[1].Online = false },
			[...]agentx.Integer{4 + 8, 2, 2, 0, 3}},
		{"the owner's rgmanager is silent",
			func(st *api.Status) { st.Services[0].Wait = api.Wait{For: api.WaitForOwner, On: "n2"} },
			[...]agentx.Integer{4, 3, 2, 0, 3}},
		{"no quorum", func(st *api.Status) { st.Quorate = false }, [...]agentx.Integer{4 + 16, 3, 2, 0, 3}},
		{"a problem that the original did not know", func(st *api.Status) { st.Nodes[2].Online = false },
			[...]agentx.Integer{64, 2, 2, 1, 3}},
		{"rgmanager does not know the services yet", func(st *api.Status) { st.ConfigVersion, st.Services = 0, nil },
			[...]agentx.Integer{64, 3, 2, none, 3}},
	} {
		st := healthy()
		tc.change(st)
		page := statuspage.Sketch(st)
		if !page.Complete {
			page = statuspage.Judge(statuspage.Facts{Status: st, Domain: api.FenceDomain{Joined: true}})
		}
		all := Objects(page, st, nil)
		got := [5]agentx.Integer{none, none, none, none, none}
		for i, name := range []agentx.OID{
			redHatCluster.Sub(2, 2, 0), redHatCluster.Sub(2, 5, 0), redHatCluster.Sub(2, 7, 0),
			redHatCluster.Sub(2, 15, 0), haobox.Sub(1, 1, 0),
		} {
			at := slices.IndexFunc(all, func(v agentx.Variable) bool { return slices.Equal(v.Name, name) })
			if at >= 0 {
				got[i], _ = all[at].Value.(agentx.Integer)
			}
		}
		if diff := cmp.Diff(tc.want, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

// TestObjects_Long: snmpd drops an answer whose name is too long, and a text must not end inside a letter.
func TestObjects_Long(t *testing.T) {
	t.Parallel()
	st, longest := healthy(), 0
	for _, name := range []string{strings.Repeat("a", 115), strings.Repeat("b", 116), strings.Repeat("ä", 600)} {
		st.Services = append(st.Services, api.Service{Name: "service:" + name, State: api.ServiceDisabled})
	}
	for _, v := range Objects(statuspage.Sketch(st), st, nil) {
		longest = max(longest, len(v.Name))
		if s, _ := v.Value.(agentx.String); len(s) > maxText || !utf8.ValidString(string(s)) {
			t.Errorf("%v has %d bytes: %q", v.Name, len(s), s)
		}
	}
	if longest != agentx.MaxOID {
		t.Errorf("the longest name has %d numbers, want %d", longest, agentx.MaxOID)
	}
}
