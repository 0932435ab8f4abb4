package proc

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/platform"
)

// inWave makes the next program part of a wave, however long it takes to come. The test must not be parallel.
func inWave(t *testing.T) {
	t.Helper()
	asDaemon(t, Launching{})
	set := func(last time.Time) {
		residents.mu.Lock()
		defer residents.mu.Unlock()
		residents.last, residents.run = last, waveSize
	}
	set(time.Now().Add(time.Hour))
	t.Cleanup(func() { set(time.Time{}); residents.dismiss() })
}

// startResidentChild starts a shell script through a resident, and returns both.
func startResidentChild(ctx context.Context, t *testing.T, script string) (platform.Process, *residentChild) {
	t.Helper()
	inWave(t)
	p, err := Runner{}.Start(ctx, platform.Cmd{Path: "sh", Args: []string{"sh", "-c", script}, Unprotected: true})
	if err != nil {
		t.Fatal(err)
	}
	child, isResident := p.(*process).child.(*residentChild)
	if !isResident {
		t.Fatal("the program has a launcher of its own")
	}
	return p, child
}

func TestResident_MakesNoDifference(t *testing.T) {
	run := func(cmd platform.Cmd) string {
		var out, complaint bytes.Buffer
		cmd.Stdout, cmd.Stderr, cmd.Unprotected = &out, &complaint, true
		res, err := Runner{}.Run(t.Context(), cmd)
		return fmt.Sprintf("exit %d, signal %d, error %v, output %q %q",
			res.ExitCode, res.Signal, err, &out, &complaint)
	}
	for name, cmd := range comparedPrograms(t) {
		t.Run(name, func(t *testing.T) {
			direct := run(cmd)
			inWave(t)
			if diff := cmp.Diff(direct, run(cmd)); diff != "" {
				t.Errorf("-direct +resident:\n%s", diff)
			}
		})
	}
}

func TestResident_ServesAWave(t *testing.T) {
	parents := map[string]bool{}
	parent := func() string {
		var out strings.Builder
		cmd := platform.Cmd{Path: "sh", Args: []string{"sh", "-c", "printf $PPID"}, Stdout: &out, Unprotected: true}
		if _, err := (Runner{}).Run(t.Context(), cmd); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	self := strconv.Itoa(os.Getpid())
	asDaemon(t, Launching{})
	if got := parent(); got != self {
		t.Errorf("a single program has the parent %s", got)
	}
	for range 3 * maxResidents {
		inWave(t)
		parents[parent()] = true
	}
	if parents[self] || len(parents) == 3*maxResidents {
		t.Errorf("the programs of a wave have the parents %v", parents)
	}
}

func TestResident_ContextEnds(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	p, _ := startResidentChild(ctx, t, "exec sleep 1000")
	cancel()
	if res, err := p.Wait(); err != nil || !res.TimedOut || res.Signal != int(syscall.SIGKILL) {
		t.Errorf("got %+v, %v, want a timeout", res, err)
	}
}

// TestResident_Dies: the outcome is unknown, and the program does not go on beside the next attempt.
func TestResident_Dies(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	script := fmt.Sprintf("exec 3>/proc/%d/fd/%d; echo >&3; exec sleep 1000", os.Getpid(), w.Fd())
	p, child := startResidentChild(t.Context(), t, script)
	_, err = r.Read(make([]byte, 1))
	if err := errors.Join(err, w.Close(), r.SetReadDeadline(time.Now().Add(time.Minute))); err != nil {
		t.Fatal(err)
	}
	for child.id.Load() == 0 { // Only on a very busy machine.
		id, _ := child.reply(time.Time{})
		child.id.Store(int64(id))
	}
	if err := child.cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if res, err := p.Wait(); !platform.Unknown(err) {
		t.Errorf("got %+v, %v, want an unknown outcome", res, err)
	}
	if _, err := r.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the program is still running")
	}
}

// TestResident_AllAreBusy: slow programs hold up no other one.
func TestResident_AllAreBusy(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	for range maxResidents {
		p, _ := startResidentChild(ctx, t, "exec sleep 1000")
		defer p.Wait()
	}
	defer cancel()
	inWave(t)
	if res, err := (Runner{}).Run(ctx, platform.Cmd{Path: "true", Unprotected: true}); err != nil || !res.OK() {
		t.Errorf("got %+v, %v", res, err)
	}
}

// TestResident_Queue: a program waits for its turn behind quick ones, however many they are, but not behind slow ones.
func TestResident_Queue(t *testing.T) {
	t.Parallel()
	const programs = 50
	for runTime, want := range map[time.Duration]int32{quickProgram / 2: programs, 2 * quickProgram: 1} {
		synctest.Test(t, func(t *testing.T) {
			p := &residentPool{free: make(chan *resident, 1), last: time.Now(), run: waveSize}
			p.free <- new(resident)
			var served atomic.Int32
			var all sync.WaitGroup
			for range programs {
				all.Go(func() {
					if r := p.take(t.Context()); r != nil {
						served.Add(1)
						time.Sleep(runTime)
						p.put(r, true)
					}
				})
			}
			all.Wait()
			p.idle.Stop()
			if served.Load() != want {
				t.Errorf("%d programs of %v have got the resident, want %d", served.Load(), runTime, want)
			}
		})
	}
}
