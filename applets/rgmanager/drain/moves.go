package drain

import (
	"cmp"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// This file judges the services of a node that is being emptied. Package verify says whether each one runs and serves,
// and checkPlace adds whether it has left the node. A look is one poll of the cluster's status. The zero Verdict is a
// pass. A node is emptied either by its standby (see planned), or because it has left or was fenced (see After).

// These are our choice.
const (
	// downLimit is how long a service may be down while nothing moves. rgmanager tries a start again after 10 s, and
	// the instances of a database may need as long to say where their data end.
	downLimit = 30 * time.Second
	// stayLimit is how long a service may stay on a node on standby while nothing moves. rgmanager decides at once,
	// but the checks of a node that has just come back take some seconds.
	stayLimit = 15 * time.Second
)

// Moves follows the services that must leave a node, or start because of that. It reads no clock and does no I/O.
type Moves struct {
	// from is the node that is being emptied.
	from string
	// gone says that the node has left the cluster. A service may then start on it again, because it has come back.
	gone  bool
	moves []*move
	watch verify.Watch
	// activeAt is the first look, or the last one at which the cluster was working on a service.
	activeAt time.Time
}

// move is one service of Moves.
type move struct {
	// before is its status from before the node was emptied.
	before api.Service
	// stops says that it only has to leave the node: it is an instance of a clone, was down already, or is to stop.
	stops bool
	// stays says that it may stay on the node.
	stays bool
	// left says that it has been seen away from the node.
	left bool
	// verdict is that of the last look.
	verdict verify.Verdict
}

// After returns the moves of some services, by their full names, that follow when a node leaves or is fenced. before
// is the status until then.
func After(node string, before *api.Status, services []string) *Moves {
	m := &Moves{from: node, gone: true}
	for _, name := range services {
		m.moves = append(m.moves, &move{before: *cmp.Or(before.Service(name), &api.Service{Name: name})})
	}
	return m
}

// planned returns the moves that rgmanager predicts for the standby of a node.
func planned(node string, p api.Plan) *Moves {
	m, before := &Moves{from: node}, byName(p.Before)
	for _, after := range p.After {
		was := cmp.Or(before[after.Name], &api.Service{Name: after.Name})
		stops := was.DownAfterFailure() || after.InstanceOn == node || after.State == api.ServiceStopped
		m.moves = append(m.moves, &move{before: *was, stops: stops, stays: after.OwnerName == node})
	}
	return m
}

func byName(services []api.Service) map[string]*api.Service {
	all := make(map[string]*api.Service, len(services))
	for i := range services {
		all[services[i].Name] = &services[i]
	}
	return all
}

// Look judges the moves by a new status. A service that a person has stopped or removed meanwhile passes.
func (m *Moves) Look(now time.Time, st *api.Status) {
	var subjects []verify.Subject
	var judged []*move
	services := byName(st.Services)
	if m.activeAt.IsZero() || slices.ContainsFunc(st.Services, func(s api.Service) bool { return s.Busy() != "" }) {
		m.activeAt = now
	}
	for _, x := range m.moves {
		x.verdict = verify.Verdict{}
		s := services[x.before.Name]
		if s == nil {
			continue
		}
		// Failures.Disabled says that the recovery policy has disabled it, and not a person.
		stoppedByPerson := s.State == api.ServiceDisabled && !s.Failures.Disabled
		if !stoppedByPerson {
			subjects = append(subjects, verify.Subject{Service: s, Terms: x.terms(s)})
			judged = append(judged, x)
		}
	}
	for i, v := range m.watch.Judge(now, st, subjects...) { // The verdicts are in the order of subjects.
		judged[i].verdict = m.checkPlace(now, judged[i], subjects[i], v)
	}
}

// Verdicts returns those of the last look that are not decided yet, and those that are failures.
func (m *Moves) Verdicts() (pending, failed []verify.Verdict) {
	for _, x := range m.moves {
		if x.verdict.Failed() {
			failed = append(failed, x.verdict)
		} else if x.verdict.Pending() {
			pending = append(pending, x.verdict)
		}
	}
	return pending, failed
}

// terms returns what verify demands of the service, given its current status: it must be no worse than before.
func (x *move) terms(current *api.Service) verify.Terms {
	t := verify.Since(&x.before)
	// rgmanager cannot bring a failing service back to a node on standby, so repeated failures must end the wait,
	// which is what Steady does. A service that was failing before is exempt.
	t.Steady = !t.Unhealthy
	// A service that its recovery policy has disabled will not start by itself, so it gets no time for that.
	if !current.Failures.Disabled {
		t.DownLimit = downLimit
	}
	return t
}

// checkPlace adds to a verdict whether the service is where it should be. It also keeps x.left up to date.
func (m *Moves) checkPlace(now time.Time, x *move, subject verify.Subject, v verify.Verdict) verify.Verdict {
	s := subject.Service
	here := s.OwnerName == m.from
	if s.Owner != 0 && !here {
		x.left = true
	}
	switch {
	case x.stops && !here: // It only had to leave.
		return verify.Verdict{}
	case !here, x.stays: // It is where it may be.
		return v
	}

	// The service is on the node that it should have left.
	changed := x.left || !s.ChangedAt().Equal(x.before.ChangedAt())
	restarted := s.Up() && changed
	newHere := restarted || x.before.OwnerName != m.from
	// broughtBack says that the service has failed on another node, and that rgmanager has recovered it on this one.
	broughtBack := restarted && subject.HasFailed(s) && s.LastOwner != s.Owner
	switch {
	case m.gone && newHere: // The node has come back, and has been given the service since.
		return v
	case broughtBack && subject.Unhealthy: // It was failing before the move, so the move is not to blame.
		return verify.Verdict{}
	case broughtBack:
		v.State, v.Text = verify.Faulted, cmp.Or(v.Elsewhere,
			"failed on "+s.LastOwnerName+` ("haobox why `+shell.Word(v.Name)+`" has details)`)
	case !m.gone && now.Sub(m.activeAt) >= stayLimit:
		v.State, v.Text = verify.Down, "cannot leave "+m.from+", because no other node can take it"
	case v.State != verify.Busy:
		v.State, v.Text = verify.Busy, "has not left "+m.from
	}
	return v
}

// wayBack is a service that has to go back to its previous node, because the move has failed.
type wayBack struct {
	Return
	// why is its verdict. That is a pass if it only goes back for another service.
	why verify.Verdict
}

// movable reports whether the service has a node to go back to, and the cluster can still move it.
func (x *move) movable(st *api.Status) bool {
	s := st.Service(x.before.Name)
	if s == nil || x.before.Owner == 0 {
		return false
	}
	if s.StopFailed() || s.State == api.ServiceDisabled {
		return false
	}
	// A service that has failed only because it could not leave is still running where it would go back to.
	neverLeft := s.Up() && s.Owner == x.before.Owner && !x.left
	return x.verdict.State != verify.Down || !neverLeft
}

// takeReturns removes the services that have failed at the last look and that the cluster can still move, and returns
// their ways back. A failed service that was running on another node must have needed one of the drained services. It
// is not known which, so all drained services go back then.
func (m *Moves) takeReturns(st *api.Status) (all []wayBack) {
	broke := func(x *move) bool { return x.verdict.Failed() && x.movable(st) }
	indirect := slices.ContainsFunc(m.moves, func(x *move) bool { return broke(x) && x.before.OwnerName != m.from })
	var kept []*move
	for _, x := range m.moves {
		back := Return{Service: x.before.Name, Nodes: []string{x.before.OwnerName}, Terms: verify.Since(&x.before)}
		followsOthers := indirect && !x.stops && x.before.OwnerName == m.from
		switch {
		case broke(x):
			all = append(all, wayBack{Return: back, why: x.verdict})
		case followsOthers && x.movable(st):
			all = append(all, wayBack{Return: back})
		default:
			kept = append(kept, x)
		}
	}
	m.moves = kept
	return all
}

// cancel notes that the standby has ended, so that the services no longer have to leave.
func (m *Moves) cancel() {
	m.moves = slices.DeleteFunc(m.moves, func(x *move) bool { return x.stops })
	for _, x := range m.moves {
		x.stays = true
	}
}
