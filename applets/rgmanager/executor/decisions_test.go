package executor_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// released is the newest version that a release has: what is decided by it must
// not change any more. Raise it with each release.
const released = 9

// recorded are the scenarios that are recorded: together they have every kind of
// message and most decisions.
var recorded = []string{"central-exclusive", "depend-node-fails", "domains", "exclusive", "freeze-and-lock",
	"guest-joiner", "guest-missed", "successor-takes-over", "migrate", "node-leaves",
	"reconfigure", "recovery-restart", "relocate", "requests-wait", "start-fails", "stop-fails-disable",
	"conditions", "clone-numbered", "capacity", "role-scores", "pair-switchover"}

// recording is what a process of rgmanager heard, a line for each event, and now and
// then the services as it knew them:
//
//	NANOSECONDS self NODE INSTANCE
//	NANOSECONDS view {...}          and the other events of a cluster engine
//	services
//	= service:web started 1 2 0 0
type recording struct {
	p    *play
	a    *actor
	text strings.Builder
}

func (r *recording) event(a *actor, ev cluster.Event) {
	if r == nil || r.a != nil && r.a != a || a.name != r.p.names[0] {
		return
	}
	if r.a == nil {
		r.a = a
		fmt.Fprintf(&r.text, "%d self %d %d\n", r.p.sim.Now(), a.Self().Node, a.Self().Instance)
	}
	if _, lost := ev.(cluster.Lost); !lost {
		fmt.Fprintf(&r.text, "%d %s\n", r.p.sim.Now(), enginetest.FormatEvent(ev))
	}
}

// state notes the services, when nothing is on its way.
func (r *recording) state() {
	if r != nil && r.a != nil && !r.a.dead && r.a.Core().Ready() && !r.p.sim.Frozen(1) {
		r.text.WriteString("services\n" + known(r.a.Core()))
	}
}

func known(c *executor.Core) string {
	var b strings.Builder
	for _, s := range c.Status().Services {
		fmt.Fprintf(&b, "= %s %s %d %d %d %d\n", s.Name, s.StateName, s.Owner, s.LastOwner, s.Restarts, s.Flags)
	}
	return b.String()
}

// TestDecisions: what releases said to each other leads to the decisions that they
// made. There is a folder of recordings for each version.
func TestDecisions(t *testing.T) {
	t.Parallel()
	newest := fmt.Sprintf("testdata/decisions/%d", state.Version)
	if goldentest.Updating() && state.Version > released {
		for _, name := range recorded {
			text, err := os.ReadFile("testdata/scenarios/" + name + ".txt")
			if err != nil {
				t.Fatal(err)
			}
			p := newPlay(t)
			p.record = &recording{p: p}
			p.run(string(text))
			if err := os.MkdirAll(newest, 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(newest, name), []byte(p.record.text.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	files, err := filepath.Glob("testdata/decisions/*/*")
	if err != nil || len(files) == 0 {
		t.Fatalf("no recordings: %v", err)
	}
	if own, _ := filepath.Glob(newest + "/*"); len(own) != len(recorded) {
		t.Errorf("%d recordings of version %d, want %d: write them with -update",
			len(own), state.Version, len(recorded))
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/decisions/"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			replay(t, string(text))
		})
	}
}

func replay(t *testing.T, text string) {
	var core *executor.Core
	lines := strings.SplitAfter(text, "\n")
	for i := 0; i < len(lines)-1; i++ {
		if lines[i] == "services\n" {
			want := ""
			for ; strings.HasPrefix(lines[i+1], "= "); i++ {
				want += lines[i+1]
			}
			if got := known(core); got != want {
				t.Fatalf("line %d: decisions changed, and the version did not: "+
					"see docs/design.md, \"Change a protocol or a decision\"\nwas\n%sis\n%s", i+1, want, got)
			}
			continue
		}
		at, what, _ := strings.Cut(strings.TrimSpace(lines[i]), " ")
		ns, err := strconv.ParseInt(at, 10, 64)
		if err != nil {
			t.Fatalf("line %d: %v", i+1, err)
		}
		if me, is := strings.CutPrefix(what, "self "); is {
			var self cluster.Member
			if _, err := fmt.Sscan(me, &self.Node, &self.Instance); err != nil {
				t.Fatal(err)
			}
			core = executor.New(executor.Options{Self: self, Name: "a", Pause: time.Hour})
			continue
		}
		ev, err := enginetest.ParseEvent(what)
		if err != nil {
			t.Fatalf("line %d: %v", i+1, err)
		}
		core.Step(time.Unix(1_000_000, ns), executor.Engine{Event: ev})
	}
}
