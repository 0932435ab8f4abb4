// This file has the checks that a stop shares with its dry run.

package lifecycle

import (
	"errors"
	"fmt"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// CheckMovable fails if a node would leave services running that nobody looks after.
func CheckMovable(st *api.Status, node string) error {
	if !st.MaintenanceUntil.IsZero() {
		return errors.New("the cluster is in maintenance mode, so it neither stops nor moves services: " +
			`run "haobox cluster maintenance off" first`)
	}
	for _, s := range st.Services {
		runsThere := s.Owner != 0 && s.OwnerName == node
		if runsThere && s.Flags&api.FlagFrozen != 0 {
			return fmt.Errorf(`%s is frozen on %s: run "haobox service thaw %s" first`,
				status.Short(s.Name), node, shell.Word(status.Short(s.Name)))
		}
	}
	return nil
}

// ServicesToStop returns the services that are running. It fails if the cluster cannot stop all of them.
func ServicesToStop(st *api.Status) (running []string, err error) {
	if !st.MaintenanceUntil.IsZero() {
		return nil, errors.New("the cluster is in maintenance mode, so it cannot stop services: " +
			`run "haobox cluster maintenance off" first`)
	}
	for _, s := range st.Services {
		name := status.Short(s.Name)
		switch {
		case s.Owner != 0 && s.Flags&api.FlagFrozen != 0:
			return nil, fmt.Errorf(`%s is frozen, and would keep running: run "haobox service thaw %s" first`,
				name, shell.Word(name))
		case s.StopFailed():
			return nil, fmt.Errorf("%s has failed, and part of it may still be running: clean up, "+
				`then run "haobox service stop %s"`, name, shell.Word(name))
		case s.Owner != 0:
			running = append(running, name)
		}
	}
	return running, nil
}
