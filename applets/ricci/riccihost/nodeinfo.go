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

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/ricci/modclusterd"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/cluster/peer"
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

// briefModclusterd opens the socket, and serves it in the background until ctx ends. ricci works without the socket,
// so a failure is only logged.
func (h *daemonHost) briefModclusterd(ctx context.Context, d *daemon.Daemon) {
	path := h.env.FS.Path(modclusterd.NodeInfoSocket)
	l, err := daemon.Listen(ctx, h.env, modclusterd.NodeInfoSocket)
	if err != nil {
		d.Warnf("open the socket for modclusterd: %v", err)
		return
	}
	// Only its owner can connect to the socket. If modclusterd has no account, or we are not root, it stays ours.
	if uid, _, err := account(ctx, h.env, modclusterd.User); err == nil && os.Geteuid() == 0 {
		if err := os.Chown(path, uid, -1); err != nil {
			d.Warnf("hand the socket to modclusterd: %v", err)
		}
	}
	d.OnStop(func() { l.Close() })
	go func() {
		// One connection is served at a time. The pause also keeps an Accept that always fails from spinning.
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
	release := idle.Hold() // The worker exits when it is idle, which must not happen during the answer.
	defer release()
	view, err := modclusterd.LocalView(ctx, h.env, nodeInfoLimit)
	if err != nil {
		return
	}
	info := modclusterd.NodeInfo{View: *view}
	if conf := status.Conf(h.env); conf != nil {
		info.Local, _ = localnode.LocalName(ctx, h.env, conf) // It stays "" if conf lacks this node.
		if key := localnode.SecretKey(h.env, conf); key != nil {
			// modclusterd gets a key of its own, from which the cluster's key cannot be recovered.
			info.Seed = peer.DeriveKey(key, "modclusterd "+conf.Name)
		}
	}
	_ = conn.SetDeadline(h.env.Clock.Now().Add(nodeInfoLimit))
	_ = json.NewEncoder(conn).Encode(info) // After a failure, modclusterd asks again.
}
