//go:build linux

package riccihost

import (
	"context"
	"errors"
	"net"
	"os"
	"strconv"
	"testing"

	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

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
		m := newDaemonHost(env.Env, daemon.NewConfigApply(env.Env))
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
