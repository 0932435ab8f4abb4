package agents

import (
	"io/fs"
	"slices"
	"testing"

	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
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

// scanCall is a call for script:web on a machine where that resource has the process 100.
func scanCall(t *testing.T, env *platformtest.Env, s *ProcessScanner) *Call {
	addProcess(t, env, 100)
	return &Call{Env: env.Env, Type: "script", Name: "web", Scanner: s, uncertainty: &uncertainty{}}
}

// A look that has begun may have missed what a stop has left since.
func TestScanner_NoScanFromBefore(t *testing.T) {
	t.Parallel()
	env, s := platformtest.NewEnv(t), &ProcessScanner{}
	first, second := scanCall(t, env, s), scanCall(t, env, s)
	first.Env.FS = listedFS{first.Env.FS, func() {
		if s.next != nil {
			t.Fatal("others can join a look that has begun")
		}
		addProcess(t, env, 101)
		if got := s.scan(second).byCgroup["script:web"]; !slices.Equal(got, []int{100, 101}) {
			t.Errorf("the second call finds %v", got)
		}
	}}
	s.scan(first)
}

func TestScanner_SharesNoUncertainty(t *testing.T) {
	t.Parallel()
	for _, doubtful := range []bool{false, true} {
		env, s, r := platformtest.NewEnv(t), &ProcessScanner{}, &scanRound{done: make(chan struct{})}
		leader, follower, looked := scanCall(t, env, s), scanCall(t, env, s), false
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
	env, s := platformtest.NewEnv(t), &ProcessScanner{}
	c := scanCall(t, env, s)
	defer s.announceStop()()
	done := s.announceStop()
	s.scan(c)
	done()
	s.scan(c)
	if env.Clock.Slept != scanWait {
		t.Errorf("two stops and then one have waited for %v", env.Clock.Slept)
	}
}

// addProcess puts a process into the control group of script:web.
func addProcess(t *testing.T, env *platformtest.Env, pid int) {
	t.Helper()
	c := &Call{Env: env.Env}
	if err := c.WriteText(ProcFile(pid, "cgroup"), "0::/x/"+platform.GroupPrefix+"script:web\n", 0o644); err != nil {
		t.Fatal(err)
	}
}
