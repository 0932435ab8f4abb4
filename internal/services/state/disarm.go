package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
)

// A disarm lets the moves that are under way finish. Otherwise a service that has just been stopped for a move would
// stay down for the whole maintenance.

// LeftAlone reports whether a person wants a service left as it is: it is frozen, or the cluster is disarmed.
func (s *State) LeftAlone(r *Record) bool {
	return r.frozen() || s.DisarmedUntil != 0 && (!r.Finishing || r.State == api.ServiceStarted) ||
		s.relations.inUse && slices.ContainsFunc(s.PolicyOf(r).Roles, s.copiesFrozen)
}

func (r *Record) frozen() bool { return r.Flags&api.FlagFrozen != 0 }

// copiesFrozen reports whether all copies below a role are frozen. A promotion would then act on what a person is
// working on, so the role counts as frozen too.
func (s *State) copiesFrozen(role Role) bool {
	names := s.relations.copies[role.Of]
	return names != nil && !slices.ContainsFunc(names, func(name string) bool {
		return s.Records[name] == nil || !s.Records[name].frozen()
	})
}

// letMovesFinish marks the services that are being stopped or started, and the stopped ones that wait for those.
func (s *State) letMovesFinish() {
	if s.Version < RolesVersion {
		return
	}
	var moving []*Record
	for _, r := range s.OrderedRecords() {
		if r.State != api.ServiceStarted && s.atWork(r) {
			r.Finishing, moving = true, append(moving, r)
		}
	}
	for ; len(moving) > 0; moving = moving[1:] {
		for _, f := range s.namers(moving[0]) {
			if f.State == api.ServiceStopped && !f.resting && !f.Finishing {
				f.Finishing, moving = true, append(moving, f)
			}
		}
	}
}

// atWork reports whether a service has a task that will end without fencing.
func (s *State) atWork(r *Record) bool {
	return r.Task != NoTask && !r.Refresh.Asking() && !s.OwnerLost(r)
}

// endFinishing takes the marks of letMovesFinish away when the last move has ended.
func (s *State) endFinishing() {
	all := s.OrderedRecords()
	if s.DisarmedUntil != 0 && slices.ContainsFunc(all, func(r *Record) bool { return r.Finishing && s.atWork(r) }) {
		return
	}
	for _, r := range all {
		r.Finishing = false
	}
}
