package fencing_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/enginetest"
	"github.com/haobox/haobox/internal/util/goldentest"
)

// recordings are stories whose messages are kept.
var recordings = map[string]func(l *lab){
	"a-node-fails": func(l *lab) {
		l.boot(1, 2, 3)
		l.run(20 * time.Second)
		l.note()
		l.crash(2)
		l.run(20 * time.Second)
		l.note()
		l.boot(2)
		l.run(20 * time.Second)
	},
	"leaves-and-fails": func(l *lab) {
		l.boot(1, 2, 3)
		l.run(20 * time.Second)
		l.nodes[3].Step(fencing.Leave{})
		l.run(time.Second)
		l.note()
		l.crash(3)
		l.run(10 * time.Second)
	},
	"split": func(l *lab) {
		l.cfg.Race = fencing.RaceServices
		l.boot(1, 2, 3)
		l.run(20 * time.Second)
		l.nodes[3].Step(fencing.Weight{Weight: 9})
		l.run(time.Second)
		l.sim.Partition([]cluster.NodeID{3})
		l.run(time.Minute)
		l.note()
		l.sim.Heal()
		l.run(time.Minute)
	},
}

// note keeps what node 1 knows, when nothing is on its way.
func (l *lab) note() { fmt.Fprintf(&l.record, "knows %s\n", knows(l.nodes[1].Core())) }

func knows(c *fencing.Core) string {
	var b strings.Builder
	for _, n := range c.Nodes() {
		fmt.Fprintf(&b, "%d:%s:%d ", n.ID, n.State, n.LastOffRing)
	}
	return b.String()
}

// TestDecisions: what fence daemons said to each other leads to what they knew then.
func TestDecisions(t *testing.T) {
	t.Parallel()
	if goldentest.Updating() {
		for name, story := range recordings {
			l := newLab(t, 3)
			story(l)
			l.note()
			if err := os.MkdirAll("testdata/decisions/5", 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile("testdata/decisions/5/"+name, []byte(l.record.String()), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	files, err := filepath.Glob("testdata/decisions/*/*")
	if err != nil {
		t.Fatal(err)
	}
	if len(files) < len(recordings) {
		t.Errorf("%d recordings, want %d: write them with -update", len(files), len(recordings))
	}
	for _, file := range files {
		t.Run(strings.TrimPrefix(file, "testdata/decisions/"), func(t *testing.T) {
			t.Parallel()
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			var core *fencing.Core
			n := 0
			for line := range strings.Lines(string(text)) {
				n++
				at, what, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
				if at == "knows" {
					if got := knows(core); got != what {
						t.Fatalf("line %d: decisions changed, and the version did not: see docs/design.md, "+
							"\"Change a protocol or a decision\"\nwas %s\nis  %s", n, what, got)
					}
					continue
				}
				ns, err := strconv.ParseInt(at, 10, 64)
				if err != nil {
					t.Fatalf("line %d: %v", n, err)
				}
				if me, is := strings.CutPrefix(what, "self "); is {
					var self cluster.Member
					if _, err := fmt.Sscan(me, &self.Node, &self.Instance); err != nil {
						t.Fatal(err)
					}
					core = fencing.New(newLab(t, 3).cfg, self)
					continue
				}
				ev, err := enginetest.ParseEvent(what)
				if err != nil {
					t.Fatalf("line %d: %v", n, err)
				}
				core.Step(epoch.Add(time.Duration(ns)), fencing.Cluster{Event: ev})
			}
		})
	}
}
