package edit

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/config/confchange"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestRemoveNode(t *testing.T) {
	t.Parallel()
	const text = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"><fence><method name="m"><device name="pdu"/></method></fence></clusternode>
<clusternode name="b" nodeid="2"><fence><method name="m"><device name="pdu"/><device name="own"/></method></fence>
</clusternode><clusternode name="c" nodeid="3"/></clusternodes><fencedevices><fencedevice name="pdu" agent="x"/>
<fencedevice name="own" agent="x"/><fencedevice name="spare" agent="x"/></fencedevices><rm><failoverdomains>
<failoverdomain name="d" restricted="1"><failoverdomainnode name="c"/><failoverdomainnode name="gone"/>
</failoverdomain>
<failoverdomain name="e"><failoverdomainnode name="b"/></failoverdomain></failoverdomains>
<service name="db" domain="d"/><vm name="guest" domain="D"/><service name="web" domain="e"/></rm></cluster>`
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	err = RemoveNode(doc, "c")
	if err == nil || !strings.Contains(err.Error(), "only c may run db, guest:") || string(doc.Bytes()) != text {
		t.Errorf("the last node of a restricted domain: %v", err)
	}
	err = RemoveNode(doc, "b")
	if err != nil {
		t.Fatal(err)
	}
	for word, want := range map[string]bool{`"b"`: false, `"own"`: false, `"pdu" agent`: true, `"spare"`: true,
		`two_node="1"`: true} {
		if strings.Contains(string(doc.Bytes()), word) != want {
			t.Errorf("%s is there: %v\n%s", word, !want, doc.Bytes())
		}
	}
}

// These are the steps that docs/fencing.md gives for three nodes with a quorum disk, of which the third is off.
func TestRemoveNode_QuorumDisk(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><cman expected_votes="5"/>
<quorumd label="q" votes="2"/><clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/>
<clusternode name="c" nodeid="3"/></clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	for i, step := range []func(){
		func() { err = RemoveNode(doc, "c") },
		func() { doc.Root.Remove(doc.Root.Child("quorumd")) },
		func() { doc.Root.Append(xmldoc.NewElement("quorumd", "label", "q")) },
	} {
		old := config.Decode(doc.Clone())
		step()
		FitVotes(doc)
		_, invalid := Finish(old.Doc, doc)
		plan := confchange.Compare(old, config.Decode(doc), confchange.Cluster{
			Members: []int{1, 2}, Quorate: true, Needed: old.Quorum(0), DiskAlive: true, Systemd: true,
		})
		if err != nil || invalid != nil || plan.Err() != nil {
			t.Errorf("step %d: %v, %v, %v", i+1, err, invalid, plan.Err())
		}
	}
}
