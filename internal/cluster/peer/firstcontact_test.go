package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform/platformtest"
)

// The key of a first contact follows from cluster.conf, so it must never make a member, nor count from elsewhere.
func TestFirstContact_OnlyRootOnANewNode(t *testing.T) {
	t.Parallel()
	const conf = `<cluster name="c" config_version="1">
<clusternodes><clusternode name="192.0.2.1" nodeid="1"/></clusternodes></cluster>`
	env := platformtest.NewEnv(t).Env
	err := errors.Join(env.FS.MkdirAll("/etc/cluster", 0o755), env.FS.MkdirAll("/etc/corosync", 0o755),
		env.FS.WriteFile("/etc/cluster/cluster.conf", []byte(conf), 0o644),
		env.FS.WriteFile("/etc/corosync/authkey", fmt.Appendf(nil, "%-256s", localnode.FirstKeyPrefix), 0o400))
	if err != nil {
		t.Fatal(err)
	}
	c, _ := Host{env}.Credentials(t.Context(), rpc.None{})
	k, _ := keyringOf(&c)
	name := c.FirstContact.Key.ServerName()
	for at, want := range map[string]string{
		"192.0.2.1:1023": FetchKey.Name, "192.0.2.1:1024": "", "192.0.2.9:1023": "",
	} {
		from := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at))
		if member, _ := k.Lookup(t.Context(), name, from); member != nil {
			t.Errorf("from %v, a first contact counts as a member", from)
		}
		if settings, got, err := k.LookupFirstContact(name, from); got != want || (settings != nil) != (want != "") {
			t.Errorf("from %v, a first contact may call %q, and not %q (%v)", from, got, want, err)
		}
	}
}

func TestFirstContact_OnlyOneOperation(t *testing.T) {
	t.Parallel()
	worker := onlyOperation{FetchKey.Name, rpc.Table{
		Ping.Handle(Host{}.Ping),
		FetchKey.Handle(func(context.Context, rpc.None) (ClusterKey, error) { return ClusterKey{[]byte("k")}, nil }),
	}}
	if got, err := FetchKey.Call(t.Context(), worker, rpc.None{}); err != nil || string(got.Key) != "k" {
		t.Errorf("the key is %q: %v", got.Key, err)
	}
	if _, err := Ping.Call(t.Context(), worker, rpc.None{}); err == nil {
		t.Error("another operation is allowed")
	}
}
