package resourceexec

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/agents"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// TestRun_StopTimeout has an action that takes ten minutes, and may keep a disk or a process busy meanwhile.
func TestRun_StopTimeout(t *testing.T) {
	t.Parallel()
	const (
		s, takes = time.Second, 10 * time.Minute
		limited  = `stop_timeout="90"`
		disk     = "/sys/dev/block/8:1/stat"
		other    = "/sys/dev/block/8:2/stat"
		process  = "/proc/77/io"
	)
	for name, tc := range map[string]struct {
		service, script, action string
		ownLimit                bool
		maxPause                time.Duration
		// counter grows by rate bytes a second, for the first busy seconds.
		counter    string
		rate, busy int
		elapsed    time.Duration
	}{
		"it hangs":               {service: limited, elapsed: 90 * s},
		"a file of RHEL 6":       {service: `hardrecovery="1"`, elapsed: takes},
		"a start":                {service: limited, action: "start", elapsed: takes},
		"an agent with a limit":  {service: limited, ownLimit: true, elapsed: takes},
		"the storage may pause":  {service: limited, maxPause: 60 * s, elapsed: 150 * s},
		"its action asks longer": {service: limited, script: `<action name="stop" timeout="200"/>`, elapsed: 200 * s},
		"its disk is busy":       {service: limited, counter: disk, rate: 1 << 20, busy: 600, elapsed: takes},
		"its server is busy":     {service: limited, counter: process, rate: 1 << 20, busy: 600, elapsed: takes},
		"it only writes a log":   {service: limited, counter: disk, rate: 4096, busy: 600, elapsed: 90 * s},
		"the disk hangs halfway": {service: limited, counter: disk, rate: 1 << 20, busy: 88, elapsed: 180 * s},
		"the disk of another":    {service: limited, counter: other, rate: 1 << 20, busy: 600, elapsed: 90 * s},
	} {
		doc, err := xmldoc.Parse("", fmt.Appendf(nil, `<cluster><rm><service name="s" %s>
			<fs name="d" device="/dev/d" mountpoint="/srv/"/><script name="x" file="/x">%s</script>
			</service></rm></cluster>`, tc.service, tc.script))
		if err != nil {
			t.Fatal(err)
		}
		script := resource.Load(resource.Builtin().Clone(), doc.Root).Tree[0].Children[1]
		call := resource.Call{Node: script, Action: "stop"}
		if tc.action != "" {
			call.Action = tc.action
		}
		if tc.script != "" {
			call.Timeout = 200 * s
		}
		j := FromCall(call, "/agents")
		j.MaxPause = tc.maxPause
		env := platformtest.NewEnv(t).Env
		write := func(file, text string) {
			file = env.FS.Path(file)
			err := errors.Join(os.MkdirAll(path.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644))
			if err != nil {
				t.Error(err)
			}
		}
		write(agents.MountTable, "1 0 8:1 / /srv rw - ext4 /dev/d rw\n2 0 8:2 / /other rw - ext4 /dev/e rw\n")
		write("/proc/self/cgroup", "0::/rg\n")
		group := platform.GroupName("script:x", env.Getenv(agents.RootVariable))
		write("/sys/fs/cgroup/rg/"+platform.GroupPrefix+url.PathEscape(group)+"/cgroup.procs", "77\n")
		act := func(ctx context.Context, c *agents.Call) error {
			for second := range int(takes / s) {
				// The watcher looks at whole seconds, and must not find a file that is being written.
				if err := c.Sleep(ctx, s/2); err != nil {
					return err
				}
				switch bytes := tc.rate * second; {
				case second < tc.busy && tc.counter == process:
					const others = "rchar: 0\nwchar: 0\nsyscr: 0\nsyscw: 0\nread_bytes: 0\n"
					write(process, fmt.Sprintf(others+"write_bytes: %d\n", bytes))
				case second < tc.busy:
					write(tc.counter, fmt.Sprintf("0 0 0 0 0 0 %d 0 0 0 0\n", bytes/512))
				}
				if err := c.Sleep(ctx, s/2); err != nil {
					return err
				}
			}
			return nil
		}
		synctest.Test(t, func(t *testing.T) {
			env.Clock = platform.SystemClock{}
			agent := &agents.Agent{Type: "script", Start: act, Stop: act,
				StopMayHang: !tc.ownLimit, InProcess: agents.Always}
			r := Runner{Env: env, Native: map[string]*agents.Agent{"script": agent},
				Log: func(Job, slog.Level, string) {}}
			res := r.Run(t.Context(), j)
			hung := res.Exit == agents.Generic && !res.Canceled && strings.Contains(res.Reason, "no progress")
			if res.Elapsed != tc.elapsed || hung != (tc.elapsed < takes) {
				t.Errorf("%s: %+v, want an end after %v", name, res, tc.elapsed)
			}
		})
	}
}

// The agent of a third party is killed, and its stop has failed.
func TestRun_StopTimeoutOfAProgram(t *testing.T) {
	t.Parallel()
	j := bad("stop")
	j.StopTimeout = 100 * time.Millisecond
	b := newBench(t, "sleep 600")
	b.Env.Clock = platform.SystemClock{}
	if res := b.Run(t.Context(), j); res.Exit != agents.Generic || !res.TimedOut || res.Canceled {
		t.Errorf("got %+v", res)
	}
}
