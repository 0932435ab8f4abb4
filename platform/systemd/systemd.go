//go:build linux

package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"

	"github.com/haobox/haobox/platform"
)

// replaceMode is the usual mode of a job: it replaces queued jobs that conflict with it. See --job-mode in
// systemctl(1).
const replaceMode = "replace"

// Running reports whether systemd is the init system (sd_booted(3)).
func Running() bool {
	st, err := os.Lstat("/run/systemd/system")
	return err == nil && st.IsDir()
}

// Manager is the systemd of this machine.
type Manager struct{}

// Running reports whether systemd is the init system.
func (Manager) Running() bool { return Running() }

// Start starts a unit and waits for the end of the job, until ctx ends. A job
// that did not come to "done" is an error.
func (Manager) Start(ctx context.Context, unit string) error {
	return job(ctx, "start", unit, replaceMode, (*dbus.Conn).StartUnitContext)
}

// Stop stops a unit and waits, like Start. In a shutdown, systemd may order the job after the stop of rgmanager or
// Pacemaker, which is itself waiting for this call. The job is then run out of order.
func (Manager) Stop(ctx context.Context, unit string) error {
	return job(ctx, "stop", unit, replaceMode, (*dbus.Conn).StopUnitContext)
}

// Reload makes a unit read its configuration again, or restarts it if it cannot.
func (Manager) Reload(ctx context.Context, unit string) error {
	return job(ctx, "reload", unit, replaceMode, (*dbus.Conn).ReloadOrTryRestartUnitContext)
}

// QueueRestart queues a restart of a unit and of those that need it. It does not wait for the job.
func (Manager) QueueRestart(ctx context.Context, unit string) error {
	c, err := connect(ctx)
	if err != nil {
		return fmt.Errorf("restart %s: %w", unit, err)
	}
	defer c.Close()
	if _, err := c.RestartUnitContext(ctx, unit, replaceMode, nil); err != nil {
		return fmt.Errorf("restart %s: %w", unit, markNoAnswer(err))
	}
	return nil
}

// jobPollInterval is how often a caller checks that its job still exists. systemd forgets who waits for a job when
// it re-executes itself (systemctl daemon-reexec).
const jobPollInterval = time.Second

// queue is a method of dbus.Conn that queues a job for a unit, in a mode.
type queue func(*dbus.Conn, context.Context, string, string, chan<- string) (int, error)

// job queues a job for a unit by calling run, and waits for its end. what is the verb for errors. If the job
// disappears without a result, job returns nil, and the caller must check the state of the unit.
func job(ctx context.Context, what, unit, mode string, run queue) error {
	c, err := connect(ctx)
	if err != nil {
		return fmt.Errorf("%s %s: %w", what, unit, err)
	}
	defer c.Close()
	done := make(chan string, 1)
	if _, err := run(c.Conn, ctx, unit, mode, done); err != nil {
		return fmt.Errorf("%s %s: %w", what, unit, markNoAnswer(err))
	}
	poll := time.NewTicker(jobPollInterval)
	defer poll.Stop()
	gone := false
	for {
		select {
		case result := <-done:
			if result != "done" {
				return fmt.Errorf("%s %s: the job ended as %q; see systemctl status %s", what, unit, result, unit)
			}
			return nil
		case <-poll.C:
			if gone { // The job was gone at the last poll, and no result has come since.
				return nil
			}
			if !c.Connected() && ctx.Err() == nil {
				return fmt.Errorf("%s %s: %w",
					what, unit, platform.NoAnswer(errors.New("the connection to systemd is gone")))
			}
			p, err := c.GetUnitPropertyContext(ctx, unit, "Job")
			if err != nil {
				continue // The next poll asks again, and notices a lost connection.
			}
			id := jobID(p.Value.Value())
			gone = id == 0
			stopQueued := !gone && what == "stop"
			if stopQueued && c.waitsForManager(ctx, id) {
				// This is the deadlock that Stop describes. Queue the job again in a mode that ignores the order of
				// units; systemd merges the two jobs. After an error, the next poll tries again.
				_, _ = run(c.Conn, ctx, unit, unordered, nil)
			}
		case <-ctx.Done():
			return fmt.Errorf("%s %s: %w", what, unit, ctx.Err())
		}
	}
}

// jobID returns the number in the property Job of a unit, which is a pair of a number and a path. It is 0 without a
// job.
func jobID(property any) (id uint32) {
	if job, _ := property.([]any); len(job) > 0 {
		id, _ = job[0].(uint32)
	}
	return id
}

// markNoAnswer marks an error that does not come from systemd itself: it was not there,
// or did not answer.
func markNoAnswer(err error) error {
	var e godbus.Error
	if errors.As(err, &e) {
		switch strings.TrimPrefix(e.Name, "org.freedesktop.DBus.Error.") {
		case "NoReply", "Timeout", "TimedOut", "ServiceUnknown", "NameHasNoOwner", "Disconnected", "NoServer",
			"LimitsExceeded", "NoMemory", "UnknownObject":
			return platform.NoAnswer(err)
		}
		return err
	}
	return platform.NoAnswer(err)
}
