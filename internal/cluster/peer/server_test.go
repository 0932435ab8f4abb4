package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

var (
	testKey  = MemberKey(make([]byte, 32))
	nodeAddr = &net.TCPAddr{IP: net.ParseIP("192.0.2.1")}
)

// keyringOf returns a Keyring whose worker has these credentials, and the number of its questions.
func keyringOf(c *Credentials) (*Keyring, *atomic.Int32) {
	var fetches atomic.Int32
	return NewKeyring(rpc.Table{GetCredentials.Handle(func(context.Context, rpc.None) (Credentials, error) {
		fetches.Add(1)
		return *c, nil
	})}), &fetches
}

func TestKeyring_Strangers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k, fetches := keyringOf(&Credentials{Keys: []Key{testKey}})
		_, _ = k.Lookup(t.Context(), "n1.example", nodeAddr)
		if fetches.Load() > 0 {
			t.Error("an ordinary client starts the worker")
		}
		var all sync.WaitGroup
		for i := range 5000 {
			time.Sleep(time.Millisecond + time.Nanosecond)
			all.Go(func() { _, _ = k.Lookup(t.Context(), fmt.Sprint(i, nameSuffix), nodeAddr) })
		}
		if got, err := k.Lookup(t.Context(), testKey.ServerName(), nodeAddr); got == nil {
			t.Errorf("a member is refused during a flood: %v", err)
		}
		all.Wait()
		if n := fetches.Load(); n > fetchBurst+10 {
			t.Errorf("strangers have caused %d questions to the worker", n)
		}
	})
}

func TestCall_Heartbeats(t *testing.T) {
	t.Parallel()
	slow := rpc.Operation[rpc.None, rpc.None]{Name: "slow", Limit: time.Hour}
	table := rpc.Table{slow.Handle(func(ctx context.Context, in rpc.None) (rpc.None, error) {
		return in, platform.SystemClock{}.Sleep(ctx, 10*time.Minute)
	})}
	for want, server := range map[error]rpc.Endpoint{nil: fromMember{"n1", table}, ErrSilent: table} {
		synctest.Test(t, func(t *testing.T) {
			near, far := net.Pipe()
			go Serve(t.Context(), far, rpc.Handler(server))
			reply, err := callWhileAlive(t.Context(), near, rpc.Request{Operation: slow.Name},
				func(string) { t.Error("a heartbeat is shown as progress") })
			if !errors.Is(err, want) || reply.Error != nil {
				t.Errorf("got %v and %v, want %v", err, reply.Error, want)
			}
			time.Sleep(time.Minute)
		})
	}
}

func TestRace_FirstLinkIsDead(t *testing.T) {
	t.Parallel()
	want, _ := net.Pipe()
	got, err := race(t.Context(), []net.Conn{nil, want}, func(ctx context.Context, c net.Conn) (net.Conn, error) {
		if c == nil {
			<-ctx.Done()
		}
		return c, ctx.Err()
	})
	if got != want {
		t.Errorf("the second link is not used: %v", err)
	}
}

// Any user of a node may know the passwords of a cluster without a key. Only root knows the key that is staged.
func TestCredentials_PasswordsCountOnlyFromRoot(t *testing.T) {
	t.Parallel()
	const conf = `<cluster name="c" config_version="1">
<clusternodes><clusternode name="192.0.2.1" nodeid="1"/></clusternodes>
<fencedevices><fencedevice name="d" agent="fence_zvmip" passwd="secret"/></fencedevices></cluster>`
	env := platformtest.NewEnv(t).Env
	err := errors.Join(env.FS.MkdirAll("/etc/cluster", 0o755), env.FS.MkdirAll("/etc/corosync", 0o755),
		env.FS.WriteFile("/etc/cluster/cluster.conf", []byte(conf), 0o644),
		env.FS.MkdirAll(path.Dir(localnode.StagedIDPath), 0o755),
		env.FS.WriteFile(localnode.StagedIDPath, []byte(localnode.KeyID(make([]byte, 256))), 0o600),
		env.FS.WriteFile(localnode.StagedKeyPath, make([]byte, 256), 0o400))
	c, _ := Host{env}.Credentials(t.Context(), rpc.None{})
	if err != nil || len(c.Keys) != 2 {
		t.Fatalf("%d keys: %v", len(c.Keys), err)
	}
	k, _ := keyringOf(&c)
	for at, want := range map[string]bool{"192.0.2.1:1023": true, "192.0.2.1:1024": false, "192.0.2.9:1023": false} {
		from := net.TCPAddrFromAddrPort(netip.MustParseAddrPort(at))
		if got, err := k.Lookup(t.Context(), c.Keys[0].ServerName(), from); (got != nil) != want {
			t.Errorf("from %v, the passwords count: %t (%v)", from, got != nil, err)
		}
		if got, err := k.Lookup(t.Context(), c.Keys[1].ServerName(), from); got == nil {
			t.Errorf("from %v, the staged key does not count: %v", from, err)
		}
	}
}
