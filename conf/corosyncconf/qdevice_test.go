package corosyncconf_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
)

// TestQdevice_TwoQuorums has the ways to too few expected votes that cluster.conf does not show.
func TestQdevice_TwoQuorums(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><qdevice host="q"/>
<clusternodes><clusternode name="a" nodeid="1"/><clusternode name="b" nodeid="2"/><clusternode name="c" nodeid="3"/>
</clusternodes></cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	conf := config.Decode(doc)
	for expected, refused := range map[int]bool{0: false, 3: true, 4: false} {
		_, notes := corosyncconf.Translate(conf, corosyncconf.Options{Expected: expected})
		if strings.Contains(fmt.Sprint(notes), "both sides") != refused {
			t.Errorf("cman_tool join -e %d: %v", expected, notes)
		}
	}
	for expected, differs := range map[string]bool{"": true, "3": true, "4": false} {
		got := corosyncconf.Running{
			"quorum.device.model": "net", "quorum.device.net.host": "q", "quorum.device.votes": "1",
			"quorum.expected_votes": expected,
		}.QdeviceDifferences(conf)
		if (got != nil) != differs {
			t.Errorf("a corosync with expected_votes %q: %v", expected, got)
		}
	}
}
