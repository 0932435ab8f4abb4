package status

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
)

// searchForN2 is that of n1, which runs the service a. n2 had b.
func searchForN2(t *testing.T) searcher {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><qdevice host="q"/>
<clusternodes><clusternode name="n1" nodeid="1"/>
<clusternode name="n2" nodeid="2"><altname name="n2b"/></clusternode></clusternodes>
<rm><resources><ip address="10.0.0.2/24"/></resources><service name="a"><ip address="10.0.0.1"/></service>
<service name="b"><ip ref="10.0.0.2/24"/></service></rm></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	return searcher{conf: config.Decode(doc), nodes: []string{"n2"}, status: &api.Status{
		Nodes:    []api.Node{{ID: 1, Name: "n1", Online: true}, {ID: 2, Name: "n2"}},
		Services: []api.Service{{Name: "service:a", Owner: 1}, {Name: "service:b", Owner: 2}},
	}}
}

func TestSigns_Targets(t *testing.T) {
	t.Parallel()
	for quorate, want := range map[bool]string{
		true: "10.0.0.2=n2 n2=n2 n2b=n2", false: "10.0.0.1= 10.0.0.2= n2=n2 n2b=n2",
	} {
		s := searchForN2(t)
		s.status.Quorate = quorate
		var got []string
		for _, x := range s.targets() {
			got = append(got, x.host+"="+x.sign.Node)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("quorate %v: got %v, want %s", quorate, got, want)
		}
	}
}

func TestSigns_Ring(t *testing.T) {
	t.Parallel()
	for _, member := range []bool{false, true} {
		s := searchForN2(t)
		s.status.Nodes[1].Online = member
		if got := s.inRing(t.Context()); (got != nil) != member {
			t.Errorf("member %v: got %v", member, got)
		}
	}
}

func TestSigns_QuorumDevice(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change func(searcher)
		want   statuspage.Liveness
	}{
		"a half":           {func(searcher) {}, statuspage.Active},
		"it has the vote":  {func(s searcher) { s.status.Nodes[0].DeviceVote = true }, 0},
		"less than a half": {func(s searcher) { s.conf.Nodes = make([]config.Node, 4) }, 0},
		"lms":              {func(s searcher) { s.conf.Qdevice.Algorithm = config.QdeviceLMS }, statuspage.Indirect},
	} {
		s := searchForN2(t)
		tc.change(s)
		if got := withheldVote(s.conf, s.status); got != tc.want {
			t.Errorf("%s: got %d, want %d", name, got, tc.want)
		}
	}
}
