//go:build linux

package machine

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"time"

	"github.com/haobox/haobox/internal/admin/status"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/console/modclusterd"
	"github.com/haobox/haobox/internal/daemon"
)

const (
	// briefingLimit bounds each question to a daemon, and the writing. Our choice: together
	// they stay below modclusterd.SilenceLimit.
	briefingLimit = 2 * time.Second
	// briefingPause bounds how often modclusterd can make the daemons work. Our choice.
	briefingPause = 50 * time.Millisecond
)

// briefModclusterd opens the socket for modclusterd's user alone. Without it ricci still works.
func (m *machine) briefModclusterd(ctx context.Context, d *daemon.Daemon) {
	path := m.env.FS.Path(modclusterd.BriefingSocket)
	l, err := daemon.Listen(ctx, m.env, modclusterd.BriefingSocket)
	if err != nil {
		d.Warnf("open the socket for modclusterd: %v", err)
		return
	}
	if uid, _, err := account(modclusterd.User); err == nil && os.Geteuid() == 0 {
		if err := os.Chown(path, uid, -1); err != nil {
			d.Warnf("hand the socket to modclusterd: %v", err)
		}
	}
	d.OnStop(func() { l.Close() })
	go func() {
		for m.env.Clock.Sleep(ctx, briefingPause) == nil {
			if conn, err := l.Accept(); err == nil {
				m.brief(ctx, conn)
			}
		}
	}()
}

// brief writes a briefing, or nothing if it cannot find out. It never reads.
func (m *machine) brief(ctx context.Context, conn net.Conn) {
	defer conn.Close()
	view, err := modclusterd.LocalView(ctx, m.env, briefingLimit)
	if err != nil {
		return
	}
	b := modclusterd.Briefing{View: *view}
	if conf := status.Conf(m.env); conf != nil {
		b.Local = m.Name(conf)
		if key := localnode.SecretKey(m.env, conf); key != nil {
			b.Seed, _ = modclusterd.Seed(key, conf.Name) // modclusterd says so if there is none
		}
	}
	_ = conn.SetDeadline(m.env.Clock.Now().Add(briefingLimit))
	_ = json.NewEncoder(conn).Encode(b) // modclusterd asks again
}
