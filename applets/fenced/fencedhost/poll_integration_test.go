//go:build linux && (integration || system)

package fencedhost

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/internal/util/cmdtest"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/host"
	"github.com/haobox/haobox/platform/platformtest"
)

const feedsConf = `<cluster name="feeds" config_version="%d">
  <cman two_node="1" expected_votes="1"/>
  <clusternodes><clusternode name="cnode1" nodeid="1"/><clusternode name="cnode2" nodeid="2"/></clusternodes>
  <fence_daemon fence_race="%s"/>
</cluster>
`

const answeringConf = `<cluster name="other" config_version="1"><quorumd device="/disk" votes="0"/>
  <clusternodes><clusternode name="cnode1" nodeid="1"/></clusternodes>
  <rm><service name="a" autostart="0"/></rm>
</cluster>
`

// TestPoll_AsksWhatDecides: of the other daemons those are asked whose word
// decides a fence race by the policy of the configuration, also when that
// changes; at rest nobody is.
func TestPoll_AsksWhatDecides(t *testing.T) {
	t.Parallel()
	env := platformtest.NewEnv(t)
	env.Root = platformtest.ShortDir(t)
	env.Env.FS, env.Env.Clock = host.NewFS(env.Root), platform.SystemClock{}
	env.Vars[localnode.EngineVariable] = "local:" + filepath.Join(env.Root, "bus")
	version := 0
	conf := func(race string) {
		t.Helper()
		version++
		if err := env.FS.WriteFile(config.Path, fmt.Appendf(nil, feedsConf, version, race), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := env.FS.MkdirAll(filepath.Dir(config.Path), 0o755); err != nil {
		t.Fatal(err)
	}
	// The daemons that answer are a cluster of their own, which the changes here do not reach.
	other := cmdtest.Nodes(t, answeringConf, "cnode1")[0]
	other.Write("disk", strings.Repeat("\x00", 18*4096))
	other.Must("mkqdisk", "-y", "--force", "-c", "/disk", "-l", "QDISK")
	other.Start("qdiskd", "-f")
	other.Start("rgmanager", "-f")
	other.Await("service:a (none) disabled", "clustat")
	var weights, masters, held, released, known atomic.Int32
	var hold atomic.Bool
	cmdtest.Tap(t, env.FS.Path(api.Qdiskd.Socket()), other.Socket("qdiskd"), func(*http.Request) {
		masters.Add(1)
	})
	cmdtest.Tap(t, env.FS.Path(api.RGManager.Socket()), other.Socket("rgmanager"), func(r *http.Request) {
		if r.URL.Path == "/v1/ready" { // The report asks whether rgmanager hangs.
			return
		}
		weights.Add(1)
		var not int32
		if _, err := fmt.Sscanf(r.URL.RequestURI(), "/v1/weight?not=%d&wait=10", &not); err != nil {
			return
		}
		known.Store(not)
		if hold.Load() {
			held.Add(1)
			<-r.Context().Done()
			released.Add(1)
		}
	})
	conf("none")
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() {
		ended <- daemon.Run(ctx, env.Env, daemon.Config{Name: Name, Foreground: true, Signals: make(chan os.Signal)},
			func(ctx context.Context, d *daemon.Daemon) error {
				return Start(ctx, d, Options{NoDBus: true, CleanStart: true, Join: true})
			})
	}()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("fenced ends with %v\n%s", err, env.Log)
		}
	})
	fenced := api.NewClient(env.FS)
	wait := func(what string, done func() bool) {
		t.Helper()
		for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("still not: %s; rgmanager was asked %d times, qdiskd %d times\n%s",
					what, weights.Load(), masters.Load(), env.Stderr)
			}
		}
	}
	wait("a member of the domain", func() bool {
		in, err := api.GetFenceDomain.Call(ctx, fenced)
		return err == nil && in.Established
	})
	reload := func(race string) {
		t.Helper()
		conf(race)
		if err := api.Reload(api.Fenced).Call(ctx, fenced); err != nil {
			t.Fatal(err)
		}
	}
	if w, m := weights.Load(), masters.Load(); w+m > 0 {
		t.Errorf("without a race rgmanager is asked %d times and qdiskd %d times", w, m)
	}
	reload("qdisk")
	wait("qdiskd is asked again and again", func() bool { return masters.Load() >= 2 })
	if n := weights.Load(); n > 0 {
		t.Errorf("where the quorum disk decides rgmanager is asked %d times", n)
	}
	reload("services")
	wait("rgmanager is asked", func() bool { return weights.Load() >= 1 })
	before := masters.Load()
	// Each question names the weight that rgmanager has answered last.
	other.Must("clusvcadm", "-e", "a")
	wait("fenced knows of the service", func() bool { return known.Load() == 1 })
	other.Must("clusvcadm", "-d", "a")
	wait("fenced knows of its end", func() bool { return known.Load() == 0 })
	if n := masters.Load() - before; n > 1 { // one may have been under way
		t.Errorf("where services decide qdiskd is asked %d times", n)
	}
	// It may wait with an answer that says nothing new, until something else
	// decides.
	hold.Store(true)
	other.Must("clusvcadm", "-e", "a")
	wait("rgmanager need not answer", func() bool { return held.Load() >= 1 })
	before = masters.Load()
	reload("qdisk")
	wait("its answer is not waited for any more", func() bool { return released.Load() >= 1 })
	wait("qdiskd is asked", func() bool { return masters.Load() > before })
}
