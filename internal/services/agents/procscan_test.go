package agents

import (
	"io/fs"
	"slices"
	"testing"

	"github.com/haobox/haobox/platform"
)

// listedFS calls then each time that a folder was listed.
type listedFS struct {
	platform.FS
	then func()
}

func (f listedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	defer f.then()
	return f.FS.ReadDir(name)
}

// censusCall is a call for script:web on a machine where that resource has the process 100.
func censusCall(m machine, s *ProcessScanner) *Call {
	m.file(ProcFile(100, "cgroup"), "0::/x/"+platform.GroupPrefix+"script:web\n")
	return &Call{Env: m.env.Env, Type: "script", Name: "web", Scanner: s, uncertainty: &uncertainty{}}
}

// A look that has begun may have missed what a stop has left since.
func TestScanner_NoScanFromBefore(t *testing.T) {
	t.Parallel()
	m, s := newMachine(t), &ProcessScanner{}
	first, second := censusCall(m, s), censusCall(m, s)
	first.Env.FS = listedFS{first.Env.FS, func() {
		if s.next != nil {
			t.Fatal("others can join a look that has begun")
		}
		m.file(ProcFile(101, "cgroup"), m.read(ProcFile(100, "cgroup")))
		if got := s.scan(second).byCgroup["script:web"]; !slices.Equal(got, []int{100, 101}) {
			t.Errorf("the second call finds %v", got)
		}
	}}
	s.scan(first)
}

func TestScanner_SharesNoUncertainty(t *testing.T) {
	t.Parallel()
	for _, doubtful := range []bool{false, true} {
		m, s, r := newMachine(t), &ProcessScanner{}, &scanRound{done: make(chan struct{})}
		leader, follower, looked := censusCall(m, s), censusCall(m, s), false
		if doubtful {
			_ = leader.uncertainty.record(platform.NoAnswer(fs.ErrClosed))
		}
		follower.Env.FS = listedFS{follower.Env.FS, func() { looked = true }}
		s.runRound(leader, r)
		s.next = r // as if the follower had come in time
		if got := s.scan(follower).byCgroup["script:web"]; !slices.Equal(got, []int{100}) || looked != doubtful {
			t.Errorf("leader in doubt: %v; the follower finds %v, by a look of its own: %v", doubtful, got, looked)
		}
	}
}

func TestScanner_WaitsOnlyForOtherStops(t *testing.T) {
	t.Parallel()
	m, s := newMachine(t), &ProcessScanner{}
	c := censusCall(m, s)
	defer s.announceStop()()
	done := s.announceStop()
	s.scan(c)
	done()
	s.scan(c)
	if m.env.Clock.Slept != scanWait {
		t.Errorf("two stops and then one have waited for %v", m.env.Clock.Slept)
	}
}
