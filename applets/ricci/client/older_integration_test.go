//go:build linux && (integration || system)

package client

import (
	"errors"
	"net"
	"strconv"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/nodetest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/transport"
)

func TestClient_OlderNode(t *testing.T) {
	t.Parallel()
	w := nodetest.New(t)
	n := w.Add("n1", `<cluster name="z" config_version="4"><logging to_syslog="no"/><fence_daemon post_join_delay="0"/>
<cman two_node="1" expected_votes="1"/><clusternodes><clusternode name="n1" nodeid="1"/>
<clusternode name="n2" nodeid="2"><fence><method name="m"><device name="zvm" port="G2"/></method></fence></clusternode>
</clusternodes><fencedevices><fencedevice name="zvm" agent="fence_zvmip" ipaddr="127.0.0.1" disable_ssl="1"
 ipport="`+w.StartZVM("me:secret", "G2").Port+`" login="me" passwd="secret"/></fencedevices>
<rm><service name="web"/></rm></cluster>`)
	n.Age()
	own, _, err := transport.ServerTLS{}.Config(transport.Endpoint{})
	if err != nil {
		t.Fatal(err)
	}
	c := &Client{Address: net.JoinHostPort(n.Host, strconv.Itoa(ricci.Port)), Certificate: &own.Certificates[0],
		Cluster: "z",
		Dial:    new(net.Dialer).DialContext, Clock: platform.SystemClock{}}
	_, c.Fingerprint, err = c.Greet(t.Context())
	if err == nil {
		_, err = c.Authenticate(t.Context(), nodetest.Password)
	}
	if err != nil {
		t.Fatal(err)
	}

	if err := watchOnce(t, c); !errors.Is(err, ErrUnsupported) {
		t.Errorf("status: %v", err)
	}
	if rules, err := c.Rules(t.Context()); rules.Find("ip") == nil {
		t.Errorf("no resource types: %v", err)
	}
}
