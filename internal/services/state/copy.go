package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/services/scheduler"
)

// A copy is an ordinary service that is tied to one node. This file has the little that differs.

// sensorRetry is how many seconds a copy with only ping resources waits after a failed start. Ours: when a router
// comes back, all nodes must notice it within steadyFor.
const sensorRetry = 2

// Spare reports whether a copy must stay stopped because enough others may be running.
func (s *State) Spare(r *Record) bool {
	p := s.PolicyOf(r)
	if p.Copies <= 0 {
		return false
	}
	others := 0
	for _, x := range s.Members(p.CopyOf) {
		if x != r && (x.Owner != 0 || x.StopFailedOn != 0) {
			others++
		}
	}
	return others >= p.Copies
}

// lastOfMany reports whether r is the one to stop of too many copies: no other is stopping, and it is the last that
// no service needs, or else the last of all.
func (s *State) lastOfMany(r *Record) bool {
	var last *Record
	for _, x := range s.Members(s.PolicyOf(r).CopyOf) {
		if x.Task != NoTask || s.OwnerLost(x) {
			return false
		}
		if x.Owner != 0 && (last == nil || !s.needed(x) || s.needed(last)) {
			last = x
		}
	}
	return last == r
}

// needed reports whether a service on the same node requires a copy.
func (s *State) needed(r *Record) bool {
	family := s.PolicyOf(r).CopyOf
	return slices.ContainsFunc(s.dependents(family), func(f *Record) bool {
		together, _ := s.PolicyOf(f).Required()
		return f.Owner == r.Owner && slices.Contains(together, family)
	})
}

// needsLocation reports whether a service must wait for nodes that may be running it. The copy of a service that runs
// everywhere need not, unless it is promoted everywhere.
func (s *State) needsLocation(r *Record) bool {
	p := s.PolicyOf(r)
	return !r.LocationKnown && (p.Copies >= 0 || len(p.Roles) > 0)
}

// MayRunUnseen reports whether a service waits for one of UnknownNodes.
func (s *State) MayRunUnseen(r *Record) bool {
	return s.needsLocation(r) && slices.ContainsFunc(s.Nodes, func(n *Node) bool { return !n.ServicesKnown })
}

// startBestCopies starts copies of a service that has a number of them, on the best nodes, until there are enough.
// r is the copy that could start. Others that have just failed, or that a person has stopped, are left out.
func (s *State) startBestCopies(r *Record) {
	all := s.Members(s.PolicyOf(r).CopyOf)
	for range all {
		service := s.configured(r, outlook{})
		service.Only = 0
		for _, x := range all {
			waits := x != r && (x.resting || x.RetryAt > s.now)
			if waits || s.startObstacle(x) != noObstacle {
				service.Tried = append(service.Tried, s.PolicyOf(x).CopyOn)
			}
		}
		placement := scheduler.Place(s.schedulerNodes(), service, s.running())
		best := s.On(s.PolicyOf(r).CopyOf, placement.Node)
		if best == nil {
			return
		}
		s.start(best, placement.Node, "best node without a copy", placement.Candidates)
	}
}

// idlesOnStandby reports whether a copy runs on a node that is on standby, and no service there needs it.
func (s *State) idlesOnStandby(r *Record) bool {
	return s.PolicyOf(r).CopyOf != "" && s.onStandby(r) && !s.needed(r)
}

// enableCopy enables a copy, also if it cannot start now. The result then says why not.
func (s *State) enableCopy(r *Record, q pendingRequest, target cluster.NodeID) (api.Result, bool) {
	p := s.PolicyOf(r)
	if target != 0 && target != p.CopyOn {
		return api.ResultInvalid, true
	}
	r.resetAttempt()
	s.recordSetting(SettingDisabled, r.Name, false)
	s.update(r, func() { r.State = api.ServiceStopped })
	r.resting = false
	placement := s.Place(r, 0)
	switch {
	case !s.usable(s.Node(p.CopyOn)):
		return api.ResultNoNode, true
	case s.Spare(r):
		return api.ResultNotRunnable, true
	case placement.Node == 0:
		return api.ResultDepend, true
	}
	r.serving = q
	s.start(r, p.CopyOn, "enable was asked for", nil)
	return 0, false
}

// runsElsewhere reports whether a service would go on without its owner: on another node, or as another copy.
func (s *State) runsElsewhere(r *Record) bool {
	family := s.PolicyOf(r).CopyOf
	if family == "" {
		return s.placeAfterStop(r, r.Tried, 0, outlook{}) != 0
	}
	return slices.ContainsFunc(s.Members(family), func(x *Record) bool {
		return x != r && isUp(x.State) && !s.OwnerLost(x)
	})
}
