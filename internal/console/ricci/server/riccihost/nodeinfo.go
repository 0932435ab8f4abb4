//go:build linux

// This file tells modclusterd about its node. modclusterd faces the network and has no privileges, so it cannot read
// cluster.conf or ask the daemons. It connects to a socket of ricci's worker instead, and gets one NodeInfo each time.

package riccihost

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"time"

	"github.com/haobox/haobox/internal/admin/monitor/status"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/idle"
)

const (
	// nodeInfoLimit bounds each question to a daemon, and the writing. Our choice: together
	// they stay below modclusterd.SilenceLimit.
	nodeInfoLimit = 2 * time.Second
	// nodeInfoPause bounds how often modclusterd can make the daemons work. Our choice.
	nodeInfoPause = 50 * time.Millisecond
)

// briefModclusterd opens the socket for modclusterd's user alone. Without it ricci still works.
func (h *daemonHost) briefModclusterd(ctx context.Context, d *daemon.Daemon) {
	path := h.env.FS.Path(modclusterd.NodeInfoSocket)
	l, err := daemon.Listen(ctx, h.env, modclusterd.NodeInfoSocket)
	if err != nil {
		d.Warnf("open the socket for modclusterd: %v", err)
		return
	}
	if uid, _, err := account(ctx, h.env, modclusterd.User); err == nil && os.Geteuid() == 0 {
		if err := os.Chown(path, uid, -1); err != nil {
			d.Warnf("hand the socket to modclusterd: %v", err)
		}
	}
	d.OnStop(func() { l.Close() })
	go func() {
		for h.env.Clock.Sleep(ctx, nodeInfoPause) == nil {
			if conn, err := l.Accept(); err == nil {
				h.writeNodeInfo(ctx, conn)
			}
		}
	}()
}

// writeNodeInfo writes a NodeInfo, or nothing if it cannot find out. It never reads.
func (h *daemonHost) writeNodeInfo(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	defer idle.Hold()()
	view, err := modclusterd.LocalView(ctx, h.env, nodeInfoLimit)
	if err != nil {
		return
	}
	b := modclusterd.NodeInfo{View: *view}
	if conf := status.Conf(h.env); conf != nil {
		b.Local, _ = localnode.LocalName(ctx, h.env, conf) // It stays "" if conf lacks this node.
		if key := localnode.SecretKey(h.env, conf); key != nil {
			b.Seed = peer.DeriveKey(key, "modclusterd "+conf.Name)
		}
	}
	_ = conn.SetDeadline(h.env.Clock.Now().Add(nodeInfoLimit))
	_ = json.NewEncoder(conn).Encode(b) // modclusterd asks again
}
