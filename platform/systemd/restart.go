//go:build linux

package systemd

import (
	"context"
	"fmt"
)

// Restarting reports whether a unit is being restarted: its job is a restart, and
// the unit that it depends on has no job.
func Restarting(ctx context.Context, unit, base string) (bool, error) {
	c, err := connect(ctx)
	if err != nil {
		return false, fmt.Errorf("ask for the job of %s: %w", unit, err)
	}
	defer c.Close()
	jobs, err := c.ListJobsContext(ctx)
	if err != nil {
		return false, fmt.Errorf("ask for the job of %s: %w", unit, err)
	}
	restart := false
	for _, j := range jobs {
		switch j.Unit {
		case unit:
			restart = j.JobType == "restart" || j.JobType == "try-restart"
		case base:
			return false, nil
		}
	}
	return restart, nil
}
