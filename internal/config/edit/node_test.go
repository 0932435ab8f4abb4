package edit

import (
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/config"
)

func TestRemoveNode(t *testing.T) {
	t.Parallel()
	const text = `<cluster name="c" config_version="1"><clusternodes>
<clusternode name="a" nodeid="1"><fence><method name="m"><device name="pdu"/></method></fence></clusternode>
<clusternode name="b" nodeid="2"><fence><method name="m"><device name="pdu"/><device name="own"/></method></fence>
</clusternode><clusternode name="c" nodeid="3"/></clusternodes><fencedevices><fencedevice name="pdu" agent="x"/>
<fencedevice name="own" agent="x"/><fencedevice name="spare" agent="x"/></fencedevices><rm><failoverdomains>
<failoverdomain name="d" restricted="1"><failoverdomainnode name="c"/></failoverdomain>
<failoverdomain name="e"><failoverdomainnode name="b"/></failoverdomain></failoverdomains>
<service name="db" domain="d"/><service name="web" domain="e"/></rm></cluster>`
	doc, err := config.Parse("cluster.conf", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	err = RemoveNode(doc, "c")
	if err == nil || !strings.Contains(err.Error(), "only c may run db") {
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
