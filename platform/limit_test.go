package platform_test

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haobox/haobox/platform"
)

func TestWithLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		ctx, cancel := platform.WithLimit(t.Context(), 1234*time.Millisecond)
		defer cancel()
		child, cancelChild := context.WithCancel(ctx)
		defer cancelChild()
		<-child.Done()
		for _, err := range []error{ctx.Err(), child.Err(), context.Cause(ctx)} {
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || took != 1234*time.Millisecond {
				t.Errorf("%v after %v", err, took)
			}
		}

		parent, cancelParent := context.WithCancel(t.Context())
		ctx, cancel = platform.WithLimit(parent, time.Second)
		defer cancel()
		cancelParent()
		time.Sleep(time.Minute)
		if err := ctx.Err(); !errors.Is(err, context.Canceled) {
			t.Errorf("after the end of its parent: %v", err)
		}
	})
}

// TestLimits_Pause has a process stopped for longer than its limits. They must not have expired when it goes on.
func TestLimits_Pause(t *testing.T) {
	t.Parallel()
	const variable, limit = "HAOBOX_TEST_PAUSED", 4 * time.Second
	if os.Getenv(variable) == "" {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestLimits_Pause$")
		cmd.Env = append(os.Environ(), variable+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	clock := platform.SystemClock{}
	ctx, cancel := platform.WithLimit(t.Context(), limit)
	defer cancel()
	expired, stop := platform.AfterLimit(clock, limit)
	defer stop()
	rounds := 0
	for range platform.Poll(t.Context(), clock, time.Millisecond, limit) {
		rounds++
		if rounds == 10 {
			break
		}
		if rounds > 1 {
			continue
		}
		pause := exec.CommandContext(t.Context(), "sh", "-c", "kill -STOP $PPID; sleep 5; kill -CONT $PPID")
		if err := pause.Run(); err != nil {
			t.Fatal(err)
		}
	}
	if rounds < 10 || ctx.Err() != nil || len(expired) > 0 {
		t.Errorf("Poll has made %d rounds, WithLimit has %v, and AfterLimit has %d values",
			rounds, ctx.Err(), len(expired))
	}
}
