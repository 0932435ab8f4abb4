package corosyncconf_test

import (
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/corosyncconf"
)

// TestHeartbeats: a link gets five heartbeats before it is given up, if knet can send them. cluster.conf decides.
func TestHeartbeats(t *testing.T) {
	t.Parallel()
	const second = `<altname name="b"/>`
	for _, tc := range []struct{ totem, node, want string }{
		{want: "knet_ping_interval: 800"},
		{totem: `token="60000"`, want: "knet_ping_interval: 800"},
		{totem: `token="5000"`, want: "knet_ping_interval: 400"},
		{totem: `token="1000"`, want: "knet_ping_interval: 200"},
		{node: second, want: "knet_ping_interval: 400"},
		{totem: `token="5000"`, node: second, want: "knet_ping_interval: 200"},
		{totem: `knet_ping_interval="1000"`, want: "knet_ping_interval: 1000"},
	} {
		doc, err := config.Parse("cluster.conf", []byte(`<cluster name="c" config_version="1"><totem `+tc.totem+
			`/><clusternodes><clusternode name="a" nodeid="1">`+tc.node+`</clusternode></clusternodes></cluster>`))
		if err != nil {
			t.Fatal(err)
		}
		text, _ := corosyncconf.Translate(config.Decode(doc), corosyncconf.Options{})
		if !strings.Contains(string(text), tc.want+"\n") {
			t.Errorf("with %q and %q, corosync.conf lacks %q:\n%s", tc.totem, tc.node, tc.want, text)
		}
	}
}

// TestRunning_PingInterval: the slowest link counts, as knet's timer rounds it, unless it was removed.
func TestRunning_PingInterval(t *testing.T) {
	t.Parallel()
	r := corosyncconf.Running{"nodelist.node.0.ring0_addr": "a", "nodelist.node.0.ring1_addr": "b"}
	for _, step := range []struct {
		key, value string
		want       time.Duration
	}{
		{"runtime.config.totem.token", "10000", 2600},
		{"totem.interface.0.knet_ping_interval", "200", 2600},
		{"totem.interface.1.knet_pong_count", "5", 1000},
		{"totem.interface.1.knet_ping_interval", "750", 800},
		{"totem.interface.2.knet_ping_interval", "5000", 800},
	} {
		r[step.key] = step.value
		if got := r.PingInterval(); got != step.want*time.Millisecond {
			t.Errorf("after %s = %s: got %v, want %d ms", step.key, step.value, got, step.want)
		}
	}
}
