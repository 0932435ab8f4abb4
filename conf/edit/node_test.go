package edit_test

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/confchange"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/edit"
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
	err = edit.RemoveNode(doc, "c")
	if err == nil || !strings.Contains(err.Error(), "only c may run db, guest:") || string(doc.Bytes()) != text {
		t.Errorf("the last node of a restricted domain: %v", err)
	}
	err = edit.RemoveNode(doc, "b")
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

// Three nodes have a quorum disk, and the third has left. One change gives what a new cluster of two would have.
func TestRemoveNode_QuorumDisk(t *testing.T) {
	t.Parallel()
	for _, votes := range []string{"", `votes="2"`} {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1">
<cman expected_votes="5"/><quorumd label="q" `+votes+`/><clusternodes><clusternode name="a" nodeid="1"/>
<clusternode name="b" nodeid="2"/><clusternode name="c" nodeid="3"/></clusternodes></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		old := config.Decode(doc.Clone())
		err = edit.RemoveNode(doc, "c")
		_, invalid := edit.Finish(old.Doc, doc)
		next := config.Decode(doc)
		live := confchange.Cluster{
			Members: []int{1, 2}, Quorate: true, Needed: old.Quorum(0), DiskAlive: true, Systemd: true,
		}
		refusal := confchange.Compare(old, next, live).Err()
		if err != nil || invalid != nil || refusal != nil || next.ExpectedVotes() != 3 || !next.Quorumd.MasterWins {
			t.Errorf("%s: %v, %v, %v\n%s", votes, err, invalid, refusal, doc.Bytes())
		}
		live.DiskAlive = false
		if confchange.Compare(old, next, live).Err() == nil {
			t.Errorf("%s: the change counts on a disk that does not vote", votes)
		}
	}
}
