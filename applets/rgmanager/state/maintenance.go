package state

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

// Maintenance mode lets the moves that are under way finish. Otherwise a service that has just been stopped for a move
// would stay down for the whole maintenance. Record.Finishing marks the services that may still be started for that
// reason, and MaintenanceUntil is 0 outside maintenance mode.

// LeftAlone reports whether a person wants a service left as it is: it is frozen, or maintenance mode is on.
func (s *Store) LeftAlone(r *Record) bool {
	if r.Frozen() {
		return true
	}
	endingMove := r.Finishing && r.State != api.ServiceStarted
	if s.MaintenanceUntil != 0 && !endingMove {
		return true
	}
	return slices.ContainsFunc(s.PolicyOf(r).Roles, s.instancesFrozen)
}

// instancesFrozen reports whether all instances of the clone that a role promotes are frozen. A promotion would then
// act on what a person is working on, so the role counts as frozen too.
func (s *Store) instancesFrozen(role Role) bool {
	names := s.relations.instances[role.Of]
	return names != nil && !slices.ContainsFunc(names, func(name string) bool {
		return s.Records[name] == nil || !s.Records[name].Frozen()
	})
}

// letMovesFinish marks the services that are being stopped or started, and the stopped ones that wait for those.
func (ov *overrides) letMovesFinish() {
	var moving []*Record
	for _, r := range ov.OrderedRecords() {
		if r.State != api.ServiceStarted && ov.atWork(r) {
			r.BeginFinishing()
			moving = append(moving, r)
		}
	}
	// moving is a queue, so the dependents of dependents are marked too.
	for ; len(moving) > 0; moving = moving[1:] {
		for _, f := range ov.dependentsOf(moving[0]) {
			waitsForStart := f.State == api.ServiceStopped && !f.StoppedByHand
			if waitsForStart && !f.Finishing {
				f.BeginFinishing()
				moving = append(moving, f)
			}
		}
	}
}

// atWork reports whether a service has a task that will end by itself. That of a lost owner ends only with fencing.
// The probes of a refresh do not count, because they move nothing.
func (ov *overrides) atWork(r *Record) bool {
	return r.Task != record.NoTask && !r.Refresh.Asking() && !ov.OwnerLost(r)
}

// endFinishing takes the marks of letMovesFinish away when the last move has ended.
func (ov *overrides) endFinishing() {
	all := ov.OrderedRecords()
	stillMoving := func(r *Record) bool { return r.Finishing && ov.atWork(r) }
	if ov.MaintenanceUntil != 0 && slices.ContainsFunc(all, stillMoving) {
		return
	}
	for _, r := range all {
		r.EndFinishing()
	}
}
