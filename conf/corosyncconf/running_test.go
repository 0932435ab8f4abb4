package corosyncconf_test

import (
	"maps"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
)

// TestRunning has the values; the lab case configured-not-in-force has the real corosync.
func TestRunning(t *testing.T) {
	t.Parallel()
	doc, err := config.Parse(config.Path, []byte(strings.Replace(twoNodes, "<clusternodes>",
		`<cman two_node="1" expected_votes="1"/><totem token="3000" consensus="600"/><clusternodes>`, 1)))
	if err != nil {
		t.Fatal(err)
	}
	type values = corosyncconf.Running
	for _, tc := range []struct {
		change values
		want   string
		public bool
	}{
		{nil, "", false},
		{values{"totem.token": "3000", "runtime.config.totem.token": "3650"}, "totem.token is 3650 instead of 3000",
			false},
		{values{"totem.config_version": "7"}, "totem.config_version is 7 instead of 1", false},
		{values{"quorum.two_node": ""}, "quorum.two_node is unset instead of 1", false},
		{values{"quorum.device.votes": "1"}, "quorum.device.votes is 1 instead of 0", false},
		{values{"nodelist.node.0.quorum_votes": "2"}, "quorum_votes of a is 2 instead of 1", false},
		{values{"nodelist.node.0.ring1_addr": ""}, "link 1 is missing", false},
		{values{"totem.interface.0.mcastport": "6000"}, "totem.interface.0.mcastport is 6000 instead of 5405", false},
		{values{"totem.key": corosyncconf.PublicKey("web")}, "", true},
		{values{"totem.crypto_hash": "none"}, "", true},
		{values{"totem.crypto_hash": ""}, "", true},
		{values{"totem.crypto_hash": "", "totem.secauth": "on"}, "", false},
	} {
		r := values{"totem.cluster_name": "web", "totem.crypto_hash": "sha256", "runtime.config.totem.token": "3000",
			"runtime.config.totem.consensus": "600", "quorum.provider": "corosync_votequorum", "quorum.two_node": "1",
			"nodelist.node.0.nodeid": "1", "nodelist.node.0.ring0_addr": "a", "nodelist.node.0.ring1_addr": "a-hb"}
		maps.Copy(r, tc.change)
		got := strings.Join(r.Differences(config.Decode(doc)), "; ")
		if got != tc.want || r.Secret() == tc.public || (r.KeyFile() == "") != tc.public {
			t.Errorf("%v: %q, secret %v, key file %q", tc.change, got, r.Secret(), r.KeyFile())
		}
	}
}
