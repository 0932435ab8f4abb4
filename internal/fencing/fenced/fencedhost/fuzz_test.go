//go:build linux

package fencedhost

import (
	"context"
	"net"
	"os"
	"testing"

	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

// FuzzOldSockets sends anything to the old sockets of a daemon whose loop has ended, so nothing is carried out.
func FuzzOldSockets(f *testing.F) {
	f.Add(header(oldDomainNodes, optionAll, 32, -1), true)
	f.Add(append(header(oldExternal, 0, 288, 0), "n2"...), false)
	f.Fuzz(func(t *testing.T, data []byte, queries bool) {
		env, dir := platformtest.NewEnv(t).Env, platformtest.ShortDir(t)
		env.FS = host.NewFS(dir)
		l, err := net.Listen("unix", dir+"/old")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		cfg := daemon.Config{Name: Name, NoConfig: true, Signals: make(chan os.Signal)}
		err = daemon.Run(t.Context(), env, cfg, func(_ context.Context, d *daemon.Daemon) error {
			d.Stop(nil)
			d.OnStop(func() {
				go (&daemonHost{d: d, ctx: t.Context()}).acceptOld(l, queries)
				if answer := platformtest.Feed(t, platformtest.Dial(t, "unix", dir+"/old"), data); len(answer) > 0 {
					t.Errorf("the answer is %q", answer)
				}
			})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}
