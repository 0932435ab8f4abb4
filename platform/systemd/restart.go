//go:build linux

package systemd

import (
	"context"
	"fmt"
)

// Restarting reports whether a unit is being restarted: its job is a restart, and
// the unit that it depends on has no job.
func Restarting(ctx context.Context, unit, base string) (bool, error) {
	job, baseJob, err := jobsOf(ctx, unit, base)
	return (job == "restart" || job == "try-restart") && baseJob == "", err
}

// Stopping reports whether a unit is being stopped, and not only restarted: its job is
// a stop, or the unit that it depends on has a job too.
func Stopping(ctx context.Context, unit, base string) (bool, error) {
	job, baseJob, err := jobsOf(ctx, unit, base)
	return job == "stop" || job != "" && baseJob != "", err
}

// jobsOf returns the types of the jobs of two units, "" for none.
func jobsOf(ctx context.Context, unit, base string) (job, baseJob string, err error) {
	c, err := connect(ctx)
	if err != nil {
		return "", "", fmt.Errorf("ask for the job of %s: %w", unit, err)
	}
	defer c.Close()
	jobs, err := c.ListJobsContext(ctx)
	if err != nil {
		return "", "", fmt.Errorf("ask for the job of %s: %w", unit, err)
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
