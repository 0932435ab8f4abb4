//go:build linux

package machine

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/config/corosyncconf"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/console/nodetest"
	"github.com/haobox/haobox/internal/console/ricci"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

const loneConf = `<cluster name="c" config_version="1"><clusternodes><clusternode name="n1" nodeid="1"/>` +
	`</clusternodes></cluster>`

// TestWorker_NodeInfo: modclusterd gets a secret that follows the key, and never the key.
func TestWorker_NodeInfo(t *testing.T) {
	t.Parallel()
	n := nodetest.New(t).Add("n1", loneConf)
	ask := func() (b modclusterd.NodeInfo) {
		platformtest.Eventually(t, "a NodeInfo", func() error {
			conn, err := net.Dial("unix", n.Root+modclusterd.NodeInfoSocket)
			if err != nil {
				return err
			}
			defer conn.Close()
			return json.NewDecoder(conn).Decode(&b)
		})
		return b
	}
	if b := ask(); b.Seed != nil || b.Local != "n1" || b.View.Name != "c" {
		t.Errorf("without a key: %+v", b)
	}
	platformtest.Private(t, n.Root+modclusterd.NodeInfoSocket)
	platformtest.Private(t, n.Root+workerSocket)
	platformtest.Private(t, n.Root+api.NodeAPI.Socket())
	n.Write(corosyncconf.KeyPath, corosyncconf.PublicKey("c"))
	if ask().Seed != nil {
		t.Error("the public key counts as a secret")
	}
	n.Write(corosyncconf.KeyPath, strings.Repeat("a", 256))
	first := ask().Seed
	n.Write(corosyncconf.KeyPath, strings.Repeat("b", 256))
	if first == nil || bytes.Contains(first, []byte("aaaa")) || bytes.Equal(first, ask().Seed) {
		t.Errorf("the secret is %q", first)
	}
}

// FuzzNodeAPI sends anything to the socket of the node API.
func FuzzNodeAPI(f *testing.F) {
	f.Add([]byte("POST /v1/call HTTP/1.1\r\nHost: n\r\nContent-Length: 27\r\n\r\n" + `{"operation":"member.ping"}`))
	f.Add([]byte("POST /v1/call HTTP/1.1\r\nHost: n\r\nTransfer-Encoding: chunked\r\n\r\nffffffff\r\n"))
	f.Fuzz(func(t *testing.T, data []byte) {
		socket := platformtest.ShortDir(t) + "/node.sock"
		l, err := net.Listen("unix", socket)
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			if conn, err := l.Accept(); err == nil {
				peer.Serve(t.Context(), conn, rpc.Handler(rpc.Table{peer.Ping.Handle(peer.Host{}.Ping)}))
			}
		}()
		platformtest.Feed(t, platformtest.Dial(t, "unix", socket), data)
	})
}

// FuzzWorkerSockets sends anything to both sockets of a worker. It has no programs to run.
func FuzzWorkerSockets(f *testing.F) {
	f.Add(xmldoc.New("", ricci.Run("cluster", "get_cluster.conf").Element()).Bytes())
	f.Add(xmldoc.New("", ricci.Run("log", "get", ricci.Int("age", 1)).Element()).Bytes())
	f.Add([]byte(`<ricci version="1.0" function="batch_report" batch_id="-1"/><ricci`))
	f.Fuzz(func(t *testing.T, data []byte) {
		env := platformtest.NewEnv(t)
		env.Env.Clock, env.Env.FS = platform.SystemClock{}, host.NewFS(platformtest.ShortDir(t))
		env.Vars["HAOBOX_ENGINE"] = "local:" + env.Root
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		m := newMachine(env.Env, daemon.NewRollout(env.Env))
		w := m.worker(log{Logger: env.Env.Log})
		if err := errors.Join(env.FS.MkdirAll(daemon.RunDir, 0o755), w.Load(ctx)); err != nil {
			t.Fatal(err)
		}
		l, err := workerListener(ctx, env.Env, nil, workerSocket, strconv.Itoa(os.Geteuid()))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		for _, serve := range []func(context.Context, net.Conn){m.writeNodeInfo,
			func(ctx context.Context, c net.Conn) {
				_ = w.Serve(ctx, c)
			}} {
			go func() {
				if conn, err := l.Accept(); err == nil {
					serve(ctx, conn)
					conn.Close()
				}
			}()
			if len(platformtest.Feed(t, platformtest.Dial(t, "unix", l.Addr().String()), data)) == 0 {
				t.Error("it says nothing")
			}
		}
	})
}
