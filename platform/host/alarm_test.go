//go:build linux

package host

import (
	"context"
	"errors"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func newAlarm(t *testing.T) *Alarm {
	t.Helper()
	a, err := NewAlarm()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	return a
}

func set(t *testing.T, a *Alarm, d time.Duration) {
	t.Helper()
	if err := a.Set(d); err != nil {
		t.Fatal(err)
	}
}

func TestAlarm_NeverEarly(t *testing.T) {
	t.Parallel()
	a := newAlarm(t)
	for _, d := range []time.Duration{-time.Second, 0, 1, time.Millisecond, 30 * time.Millisecond} {
		from := time.Now()
		set(t, a, d)
		if err := a.Wait(); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(from); took < d {
			t.Errorf("%v rang after %v", d, took)
		}
	}
}

func TestAlarm_LastSetCounts(t *testing.T) {
	t.Parallel()
	a := newAlarm(t)
	rang := make(chan error, 1)
	set(t, a, time.Hour)
	go func() { rang <- a.Wait() }()
	set(t, a, 2*time.Hour)
	set(t, a, time.Millisecond) // whether Wait has begun or not
	if err := <-rang; err != nil {
		t.Fatal(err)
	}
}

func TestAlarm_CloseEndsWait(t *testing.T) {
	t.Parallel()
	a := newAlarm(t)
	set(t, a, time.Hour)
	rang := make(chan error, 1)
	go func() { rang <- a.Wait() }()
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	if err := <-rang; err == nil {
		t.Error("a closed timer rang")
	}
	if err := a.Set(0); err == nil {
		t.Error("a closed timer was set")
	}
}

func TestRepeat_EndsWithContext(t *testing.T) {
	t.Parallel()
	for pause, want := range map[time.Duration]int{time.Millisecond: 3, time.Hour: 1} {
		ctx, cancel := context.WithCancel(t.Context())
		calls := 0
		Repeat(ctx, pause, func() {
			if calls++; calls == want {
				cancel()
			}
		})
		cancel()
		if calls != want {
			t.Errorf("with a pause of %v: got %d calls, want %d", pause, calls, want)
		}
	}
}

// BenchmarkWake reports the processor time of one wake-up of an idle process, by
// an Alarm and by a timer of package time.
func BenchmarkWake(b *testing.B) {
	const pause = 20 * time.Millisecond // long enough for the runtime to fall asleep
	a, err := NewAlarm()
	if err != nil {
		b.Fatal(err)
	}
	defer a.Close()
	measure := func(name string, sleep func() error) {
		b.Run(name, func(b *testing.B) {
			var from, to unix.Timespec
			err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &from)
			for b.Loop() {
				err = errors.Join(err, sleep())
			}
			if err := errors.Join(err, unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &to)); err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(to.Nano()-from.Nano())/float64(b.N), "cpu-ns/op")
		})
	}
	measure("alarm", func() error { return errors.Join(a.Set(pause), a.Wait()) })
	measure("alarm and an ordinary system call", func() error {
		return errors.Join(a.Set(pause), a.Wait(), unix.Access("/", unix.F_OK))
	})
	measure("timer", func() error { time.Sleep(pause); return nil })
}
