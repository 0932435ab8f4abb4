//go:build linux

package qdiskdhost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/applets/qdiskd"
	"github.com/haobox/haobox/applets/qdiskd/quorumdisk"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/daemon"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/platformtest"
)

// dog is a watchdog that would take the node down when it is not fed.
type dog struct {
	software           bool
	fed                atomic.Int64
	stopped, abandoned atomic.Bool
	err                error
	timeout            time.Duration
}

func (d *dog) Timeout() time.Duration { return d.timeout }
func (d *dog) Software() bool         { return d.software }
func (d *dog) KeepOpen() error        { return d.err }
func (d *dog) Feed() error            { d.fed.Add(1); return d.err }
func (d *dog) Stop() error            { d.stopped.Store(true); return d.err }
func (d *dog) Abandon()               { d.abandoned.Store(true) }

// oneNode has a node evicted after 4 s. It is master after 10 cycles.
func oneNode() quorumdisk.Setup {
	return quorumdisk.Setup{Name: "disk",
		Config: quorumdisk.Config{Votes: 1, Node: 1, Interval: time.Second, TKO: 4, TKOUp: 2,
			UpgradeWait: 1, MasterWait: 3, VoteTimeout: 10 * time.Second, Incarnation: 1}}
}

// inBubble runs a test in virtual time, with a shell that was not started and has no control socket.
func inBubble(t *testing.T, test func(*testing.T, *shell)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		env := platformtest.NewEnv(t).Env
		log := daemon.NewLog(env, daemon.Config{Name: name})
		defer log.Close()
		s := &shell{
			ctx: t.Context(), d: &daemon.Daemon{Env: env, Log: log, Loop: daemon.StartLoop(t.Context(), env.Clock)},
		}
		s.Daemon = qdiskd.New(s, oneNode())
		test(t, s)
	})
}

// logged is the log, without the times.
func logged(s *shell) string {
	var texts []string
	for line := range strings.Lines(string(s.d.Dump())) {
		_, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		texts = append(texts, text)
	}
	return strings.Join(texts, "; ")
}

// TestDevice: the engine's errors are reported, and no call waits for a silent engine forever.
func TestDevice(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		engine     *engineStub
		want       error
		heard, log string
	}{
		{&engineStub{}, nil, "register disk, unregister disk", ""},
		{&engineStub{err: errBroken}, errBroken, "register disk, unregister disk",
			"unregister the quorum device: broken"},
		{&engineStub{delay: time.Hour}, cluster.ErrSilent, "",
			"unregister the quorum device: " + cluster.ErrSilent.Error()},
	} {
		inBubble(t, func(t *testing.T, s *shell) {
			s.device, s.voter = tc.engine, newVoter(tc.engine, "disk", time.Second)
			done := make(chan error)
			s.Register(time.Minute, func(err error) { done <- err })
			err := <-done
			s.Do(quorumdisk.Unregister{})
			if err != tc.want || tc.engine.answered() != tc.heard || logged(s) != tc.log {
				t.Errorf("register: %v; the engine heard %q; the log is %q", err, tc.engine.answered(), logged(s))
			}
			// The engine refuses a vote that was still under way. That is no failure.
			s.voter.send(s.ctx, ballot{done: func(err error) {
				if err != nil {
					t.Error(err)
				}
			}})
		})
	}
}

// TestLeave_Limit: corosync gets half of the time until eviction to stop. After that the node reboots.
func TestLeave_Limit(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		if err := s.Leave(); err != nil {
			t.Errorf("with nothing to stop: %v", err)
		}
		s.hardware.leave = func(ctx context.Context) error {
			return (&engineStub{delay: 3 * time.Second}).call(ctx, "leave")
		}
		if err := s.Leave(); err == nil {
			t.Error("a node counts as gone whose engine did not answer")
		}
	})
}

// TestRun_Limit: a heuristic that hangs ends when it is killed, or soon after its limit.
func TestRun_Limit(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		s.hardware.run = func(ctx context.Context, program string) error {
			d, _ := time.ParseDuration(program)
			return (&engineStub{delay: d}).call(ctx, "run")
		}
		ended := make(chan error)
		for _, tc := range []struct {
			takes    string
			kill, ok bool
		}{{"3s", false, true}, {"3s", true, false}, {"6s", false, false}} {
			if kill := s.Run(tc.takes, 3*time.Second, func(err error) { ended <- err }); tc.kill {
				kill()
			}
			if err := <-ended; (err == nil) != tc.ok {
				t.Errorf("%+v: %v", tc, err)
			}
		}
	})
}

// TestHarden_Log: a fault is logged once, and again if it comes back.
func TestHarden_Log(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		for _, err := range []error{nil, errBroken, errBroken, nil, errBroken} {
			s.hardware.harden = func(string, int) error { return err }
			s.harden()
			synctest.Wait()
			s.d.Env.Clock.(*platformtest.Clock).Advance(time.Hour) // the log itself holds back quick repeats
			synctest.Wait()
		}
		if want := "set_priority failed: broken; set_priority failed: broken"; logged(s) != want {
			t.Errorf("the log is %q", logged(s))
		}
	})
}

// TestStatusFile: "-" is standard output, and a file that cannot be written does not end the writing.
func TestStatusFile(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		s.status, s.written = make(chan statusFile, 3), make(chan struct{})
		for i, path := range []string{"/no/folder", "-", "/status"} {
			s.status <- statusFile{path, quorumdisk.Report{Node: i}}
		}
		close(s.status)
		s.writeStatus()
		file, _ := s.d.Env.FS.ReadFile("/status")
		out := fmt.Sprint(s.d.Env.Stdout)
		if strings.Count(out, "Node ID: 1") != 1 || !strings.Contains(string(file), "Node ID: 2") {
			t.Errorf("standard output:\n%sthe file:\n%s", out, file)
		}
		if _, err := s.d.Env.FS.Stat("/-"); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("a file called -: %v", err)
		}
		if log := logged(s); !strings.Contains(log, "/no/") || strings.Count(log, "write the status file") != 1 {
			t.Errorf("the log is %q", log)
		}
	})
}

// hungFS is a file system whose Stat hangs until back is closed.
type hungFS struct {
	platform.FS
	calls chan struct{}
	back  chan struct{}
}

func (h hungFS) Stat(string) (os.FileInfo, error) {
	h.calls <- struct{}{}
	<-h.back
	return nil, os.ErrNotExist
}

// TestEverySecond_HungFiles: a file system that hangs does not stop the daemon, and costs it only one thread.
func TestEverySecond_HungFiles(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		files := hungFS{calls: make(chan struct{}, 2), back: make(chan struct{})}
		defer close(files.back)
		s.d.Env.FS = files
		s.everySecond()
		s.everySecond()
		synctest.Wait()
		if len(files.calls) != 1 {
			t.Errorf("%d calls hang", len(files.calls))
		}
	})
}

// silentEngine has no status.
type silentEngine struct{ cluster.Engine }

func (silentEngine) Status(context.Context) (cluster.Status, error) {
	return cluster.Status{}, cluster.ErrSilent
}

// countingEngine can say all the same that the nodes have quorum.
type countingEngine struct{ silentEngine }

func (countingEngine) NodeQuorum(context.Context) (bool, error) { return true, nil }

// TestNodeQuorum: an engine is asked for its whole status only if it has no quicker way.
func TestNodeQuorum(t *testing.T) {
	t.Parallel()
	for engine, want := range map[cluster.Engine]error{silentEngine{}: cluster.ErrSilent, countingEngine{}: nil} {
		inBubble(t, func(t *testing.T, s *shell) {
			s.engine = engine
			right := make(chan bool)
			s.NodeQuorum(time.Second, func(quorate bool, err error) {
				right <- quorate == (want == nil) && errors.Is(err, want)
			})
			if !<-right {
				t.Errorf("the answer of %T is not passed on", engine)
			}
		})
	}
}

// TestFenced: whoever waits for the fencing of a node gets one result.
func TestFenced(t *testing.T) {
	t.Parallel()
	result := make(chan error, 2)
	s := &shell{fencers: map[int][]chan<- error{2: {result}}}
	s.Do(quorumdisk.Fenced{Node: 2, Err: errBroken})
	s.Do(quorumdisk.Fenced{Node: 2})
	if n := len(result); n != 1 || !errors.Is(<-result, errBroken) {
		t.Errorf("%d results, want only the failure", n)
	}
}

// TestVote_WithoutADevice: an engine that counts no votes of a disk does not keep a withdrawal waiting.
func TestVote_WithoutADevice(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, s *shell) {
		done := make(chan error, 1)
		s.Vote(quorumdisk.Poll{}, func(err error) { done <- err })
		synctest.Wait()
		if len(done) == 0 || <-done != nil {
			t.Error("the vote is not confirmed")
		}
	})
}
