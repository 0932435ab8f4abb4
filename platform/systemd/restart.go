//go:build linux

package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/haobox/haobox/platform"
)

// Restarting reports whether a unit is being restarted on its own: its job is a restart, and base has no job. base is
// the unit that it depends on, such as corosync.service. It waits for a slow systemd until ctx ends.
func Restarting(ctx context.Context, unit, base string) (bool, error) {
	job, baseJob, err := jobsOf(ctx, unit, base)
	restart := job == "restart" || job == "try-restart"
	return restart && baseJob == "", err
}

// Stopping reports whether a unit is being stopped, and not only restarted. A restart counts as a stop if base, the
// unit that it depends on, has a job too. It waits for a slow systemd until ctx ends.
func Stopping(ctx context.Context, unit, base string) (bool, error) {
	job, baseJob, err := jobsOf(ctx, unit, base)
	followsBase := job != "" && baseJob != ""
	return job == "stop" || followsBase, err
}

// firstAskLimit bounds the first attempt to ask for jobs. It doubles with each one. Our choice: an answer takes
// milliseconds.
const firstAskLimit = time.Second

// jobsOf returns the types of the jobs of two units, "" for none. Its attempts take turns between the bus and
// systemd's own socket, so it waits long only if systemd itself is slow. The jobs then have to wait anyway.
func jobsOf(ctx context.Context, unit, base string) (job, baseJob string, err error) {
	if !Running() {
		return "", "", fmt.Errorf("ask for the job of %s: systemd is not the init system", unit)
	}
	for attempt := 0; ; attempt++ {
		limited, cancel := context.WithTimeout(ctx, firstAskLimit<<attempt)
		job, baseJob, err = askJobs(limited, []dialer{dial, dialPrivate}[attempt%2], unit, base)
		if platform.Unknown(err) {
			// There was no answer. systemd refuses connections at once during a daemon-reexec, so wait out the limit
			// instead of spinning.
			<-limited.Done()
		}
		cancel()
		if err == nil {
			return job, baseJob, nil
		}
		if !platform.Unknown(err) || ctx.Err() != nil {
			return "", "", fmt.Errorf("ask for the job of %s: %w", unit, err)
		}
	}
}

func askJobs(ctx context.Context, via dialer, unit, base string) (job, baseJob string, err error) {
	c, err := connectWith(ctx, via)
	if err != nil {
		return "", "", err
	}
	defer c.Close()
	jobs, err := c.ListJobsContext(ctx)
	if err != nil {
		return "", "", markNoAnswer(err)
	}
	for _, j := range jobs {
		switch j.Unit {
		case unit:
			job = j.JobType
		case base:
			baseJob = j.JobType
		}
	}
	return job, baseJob, nil
}
