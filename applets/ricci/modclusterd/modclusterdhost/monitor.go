//go:build linux

package modclusterdhost

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/systemd"
	"github.com/haobox/haobox/platform/transport"
)

// These limits are ours.
const (
	// nodeInfoLimit bounds a question to ricci's worker, and sendLimit a message to another
	// node. Both are below the 8 s after which a node counts as silent.
	nodeInfoLimit = 7 * time.Second
	sendLimit     = 4 * time.Second
	// clientLimit ends the connection of a client on this node that says nothing.
	clientLimit = time.Minute
	// acceptPause is between two attempts to accept a connection when that fails.
	acceptPause = 100 * time.Millisecond
)

// monitor is the daemon modclusterd. It asks ricci's worker for this node's view of the cluster, exchanges views with
// the other nodes, and gives the merged result to local clients.
type monitor struct {
	env platform.Env
	Options
	// Tests replace port and resolve.
	port    uint16
	resolve func(ctx context.Context, name string) []netip.Addr
	// lastStatus is the status that was reported last. It belongs to the goroutine of run.
	lastStatus string

	mu sync.Mutex
	// received is indexed by the name of the sending node.
	received map[string]receivedView
}

// receivedView is the last message of another node.
type receivedView struct {
	view *modclusterd.Cluster
	at   time.Time
}

func newMonitor(env platform.Env) *monitor {
	resolve := func(ctx context.Context, name string) []netip.Addr {
		conf, err := config.Load(env.FS, config.File(env.Getenv))
		if err == nil && conf.Node(name) != nil {
			name = conf.Node(name).Host()
		}
		all, _ := host.Addresses(ctx, env.Runner, name) // the callers try again
		for i := range all {
			all[i] = all[i].Unmap()
		}
		return all
	}
	return &monitor{env: env, port: modclusterd.Port, resolve: resolve, received: map[string]receivedView{}}
}

// run answers clients and talks to the other nodes until ctx ends.
func (m *monitor) run(ctx context.Context, local net.Listener) {
	var all sync.WaitGroup
	defer all.Wait()
	all.Go(func() { m.accept(ctx, local, m.client) })
	// peers has the connections to the other nodes. It is nil while there are none, and may be closed even then.
	var peers *peerGroup
	watchdog := systemd.OpenWatchdog(m.env.Getenv)
	for ctx.Err() == nil {
		watchdog.Feed()
		info, err := m.fetchNodeInfo(ctx)
		if err != nil {
			// With nothing to report, this node falls silent for the others.
			peers.close()
			peers = nil
			m.reportStatus(slog.LevelWarn,
				fmt.Sprintf("cannot read the state of this node: %v; is haobox-ricci-worker.service running?", err))
		} else {
			peers = m.broadcast(ctx, peers, info)
		}
		_ = m.env.Clock.Sleep(ctx, modclusterd.SendInterval)
	}
	peers.close()
}

// accept serves the connections of l until ctx ends. It then closes them, and l.
func (m *monitor) accept(ctx context.Context, l net.Listener, serve func(context.Context, net.Conn)) {
	var all sync.WaitGroup
	defer all.Wait()
	// The second Close interrupts Accept. It runs in another goroutine, and may not have begun when the loop ends.
	defer l.Close()
	context.AfterFunc(ctx, func() { l.Close() })
	for ctx.Err() == nil {
		conn, err := l.Accept()
		if err != nil {
			_ = m.env.Clock.Sleep(ctx, acceptPause)
			continue
		}
		all.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			serve(ctx, conn)
		})
	}
}

// fetchNodeInfo asks ricci's worker what this node sees.
func (m *monitor) fetchNodeInfo(ctx context.Context) (info *modclusterd.NodeInfo, err error) {
	at := transport.Endpoint{Scheme: transport.Unix, Host: m.env.FS.Path(modclusterd.NodeInfoSocket)}
	conn, err := (&transport.Dialer{Endpoint: at, Clock: m.env.Clock}).Dial(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(m.env.Clock.Now().Add(nodeInfoLimit))
	info = new(modclusterd.NodeInfo)
	return info, json.NewDecoder(conn).Decode(info)
}

// others returns the views of the nodes that have sent one within SilenceLimit.
func (m *monitor) others() map[string]*modclusterd.Cluster {
	m.mu.Lock()
	defer m.mu.Unlock()
	all := map[string]*modclusterd.Cluster{}
	for name, last := range m.received {
		if m.env.Clock.Now().Sub(last.at) < modclusterd.SilenceLimit {
			all[name] = last.view
		}
	}
	return all
}

// client serves a local client. It answers each "GET" with the merged views of all nodes, as XML. It ends the
// connection after anything else, and if the state of this node is unknown.
func (m *monitor) client(ctx context.Context, conn net.Conn) {
	for {
		_ = conn.SetDeadline(m.env.Clock.Now().Add(clientLimit))
		var word [3]byte
		// Skip the line ends that follow the previous GET.
		for word[0] = '\n'; word[0] == '\n'; {
			if _, err := io.ReadFull(conn, word[:1]); err != nil {
				return
			}
		}
		if _, err := io.ReadFull(conn, word[1:]); err != nil || string(word[:]) != "GET" {
			return
		}
		info, err := m.fetchNodeInfo(ctx)
		if err != nil {
			return
		}
		merged := modclusterd.Merge(&info.View, m.others())
		if _, err := conn.Write(xmldoc.New("", merged.Element()).Bytes()); err != nil {
			return
		}
	}
}
