package modclusterd_test

import (
	"bytes"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

const file = `<cluster name="ZCLUSTER" config_version="12">
<cman two_node="1" expected_votes="1"/>
<clusternodes><clusternode name="CNODE1" nodeid="1"/><clusternode name="CNODE2" nodeid="2"/></clusternodes>
<rm><service name="ZHA_WEBSERVICE"/><vm name="guest" autostart="0"/></rm>
</cluster>`

func view(t *testing.T, local string, uptime time.Duration, st *api.Status) *modclusterd.Cluster {
	t.Helper()
	doc, err := config.Parse("cluster.conf", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	return modclusterd.View(modclusterd.Facts{Conf: config.Decode(doc), Status: st, Local: local, Uptime: uptime,
		Now: time.Unix(1000, 0)})
}

func statusOf() *api.Status {
	return &api.Status{Quorate: true,
		Nodes: []api.Node{{ID: 1, Name: "CNODE1", Online: true}, {ID: 2, Name: "CNODE2", Online: true}},
		Services: []api.Service{
			{Name: "service:ZHA_WEBSERVICE", State: api.ServiceStarted, Owner: 1, Transition: time.Unix(917, 0)},
			{Name: "vm:guest", State: api.ServiceFailed},
		}}
}

// TestMerge_Manual makes the document of the original's clusters of two from what
// both nodes say.
func TestMerge_Manual(t *testing.T) {
	t.Parallel()
	one, two := view(t, "CNODE1", 14493*time.Second, statusOf()), view(t, "CNODE2", 457*time.Second, statusOf())
	merged := modclusterd.Merge(one, map[string]*modclusterd.Cluster{"CNODE2": two})
	got := string(xmldoc.New("", merged.Element()).Bytes())
	want := `<?xml version="1.0"?>
<cluster name="ZCLUSTER" alias="ZCLUSTER" cluster_version="6" config_version="12" ` +
		`votes="2" minQuorum="1" quorate="true">
  <node name="CNODE1" nodeid="1" votes="1" online="true" clustered="true" uptime="14493"/>
  <node name="CNODE2" nodeid="2" votes="1" online="true" clustered="true" uptime="457"/>
  <service name="ZHA_WEBSERVICE" running="true" nodename="CNODE1" failed="false" ` +
		`autostart="true" time_since_transition="83"/>
  <service name="guest" running="false" failed="true" autostart="false" time_since_transition="0" vm="true"/>
</cluster>
`
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
}

// TestMerge_OutsideOfTheCluster: a node whose cluster daemons are stopped learns the
// state from one that is a member, and a stranger's word does not count.
func TestMerge_OutsideOfTheCluster(t *testing.T) {
	t.Parallel()
	st := statusOf()
	st.Nodes[1].Online = false
	one, two := view(t, "CNODE1", time.Minute, st), view(t, "CNODE2", time.Hour, nil)
	got := modclusterd.Merge(two, map[string]*modclusterd.Cluster{"CNODE1": one})
	if !got.Quorate || !got.Services[0].Running || !got.Nodes[0].Member || got.Nodes[1].Member ||
		!got.Nodes[1].Online || got.Nodes[1].Uptime != time.Hour {
		t.Errorf("got %+v", got)
	}
	other := *one
	other.Name, other.Version = "OTHER", 99
	merged := modclusterd.Merge(two, map[string]*modclusterd.Cluster{"CNODE1": &other})
	if merged.Name != "ZCLUSTER" || merged.Quorate || merged.Nodes[0].Online {
		t.Errorf("with a node of another cluster: %+v", merged)
	}
}

func TestMessage(t *testing.T) {
	t.Parallel()
	want := view(t, "CNODE1", time.Minute, statusOf())
	text := want.Message("CNODE1")
	if bytes.IndexByte(text, '\n') != len(text)-1 ||
		!bytes.HasPrefix(text, []byte(`<clumond type="clusterupdate" from="CNODE1">`)) {
		t.Errorf("the message is %q", text)
	}
	doc, err := xmldoc.Parse("", text)
	if err != nil {
		t.Fatal(err)
	}
	from, got, err := modclusterd.ParseMessage(doc.Root)
	if err != nil || from != "CNODE1" {
		t.Fatal(from, err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("(-want +got)\n%s", diff)
	}
	none := xmldoc.New("", modclusterd.View(modclusterd.Facts{}).Element()).Bytes()
	if string(none) != "<?xml version=\"1.0\"?>\n<cluster cluster_version=\"6\"/>\n" {
		t.Errorf("without a configuration: %s", none)
	}
}
