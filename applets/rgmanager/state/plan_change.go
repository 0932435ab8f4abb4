package state

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/internal/api"
)

// This file forecasts what a new configuration would do to the services. A planner plays the change, which means that
// it applies the messages that the nodes would send to a copy of the state, and reports each task as done.
//
// If services compete for a node, the result depends on which task ends first. So the change is played in several
// orders, and a service whose result differs between them is reported as uncertain.
//
// planner.send applies one message, and planner.finish plays tasks until none is left. Both keep their first error in
// planner.err.

// Change is a new configuration, with what the nodes do about it by themselves.
type Change struct {
	Policy *Policy
	// Stopped are the services of cluster.conf that are stopped first.
	Stopped []string
	// Restarted are those whose owners answer the new file with ReportChanged.
	Restarted []string
}

// maxRacing is for how many services a forecast tries each as the slowest one. Ours: each try copies the state twice.
const maxRacing = 6

// ForecastChange plays a change on a copy of the state, with the code that would decide, at the Unix time now. It
// returns the services that would stop, restart, move or start, except for new ones. What would also happen without
// the change is left out. The assumptions are those of Forecast.
func (s *State) ForecastChange(c Change, now int64) (all []api.ChangeEffect, err error) {
	idle, err := s.newPlanner(now)
	if err != nil {
		return nil, err
	}
	// idle plays what would happen without the change. It only serves to leave effects out, so its error is not
	// reported: the effects that it has not played stay in the list.
	idle.finishWithRetries()
	runs, err := s.playChange(c, now)
	if err != nil {
		return nil, err
	}
	for _, r := range s.OrderedRecords() {
		effect := runs[0].effectOn(s, r) // There is always one run, and the others are compared with it.
		switch {
		case slices.ContainsFunc(runs, func(p *planner) bool { return p.effectOn(s, r) != effect }):
			all = append(all, api.ChangeEffect{Service: r.Name, From: s.ownerName(r), Uncertain: true})
		case effect.Service != "" && effect != idle.effectOn(s, r):
			all = append(all, effect)
		}
	}
	return all, nil
}

// playChange plays a change once. If several services stop or start, they race for the nodes, and it plays the change
// in other orders too.
func (s *State) playChange(c Change, now int64) ([]*planner, error) {
	first, err := s.playChangeInOrder(c, now, playOrder{})
	if err != nil {
		return nil, err
	}
	runs := []*planner{first}
	for _, order := range first.otherOrders(s) {
		run, err := s.playChangeInOrder(c, now, order)
		if err != nil {
			return nil, err
		}
		runs = append(runs, run)
	}
	return runs, nil
}

// playChangeInOrder plays a change on a new copy of the state, and returns the finished planner.
func (s *State) playChangeInOrder(c Change, now int64, order playOrder) (*planner, error) {
	run, err := s.newPlanner(now)
	if err != nil {
		return nil, err
	}
	run.order = order
	run.playActivation(c)
	if run.err != nil {
		return nil, run.err
	}
	return run, nil
}

// otherOrders returns the orders in which the tasks of a finished plan for s could also have ended.
func (p *planner) otherOrders(s *State) (orders []playOrder) {
	// busy are the services that have had a task, which changes the epoch, and those that were removed or added.
	var busy []string
	for _, r := range s.OrderedRecords() {
		if after := p.st.Records[r.Name]; after == nil || after.Epoch != r.Epoch {
			busy = append(busy, r.Name)
		}
	}
	for _, r := range p.st.OrderedRecords() {
		if s.Records[r.Name] == nil {
			busy = append(busy, r.Name)
		}
	}
	if len(busy) < 2 {
		return nil
	}
	for _, name := range busy[:min(len(busy), maxRacing)] {
		orders = append(orders, playOrder{slowest: name}, playOrder{slowest: name, reversed: true})
	}
	return append(orders, playOrder{reversed: true})
}

// playActivation plays the activation of a configuration: the services in c.Stopped stop, all nodes load the new
// policy, and then the owners of those in c.Restarted ask for a restart.
func (p *planner) playActivation(c Change) {
	st := p.st
	leader := st.Node(st.LowestMember())
	if leader == nil {
		p.err = fmt.Errorf("rgmanager is not active on any node: %w", ErrPlan)
		return
	}
	for _, base := range c.Stopped {
		for _, r := range st.RecordsOf(base) {
			if r.Owner != 0 {
				stop := NewServiceRequest("stop", r.Name, Options{})
				const requestID = 1 // Any ID but 0 makes it the request of a waiting client.
				p.send(leader, RequestMsg{ID: requestID, Request: stop}.Encode(p.stamp()))
			}
		}
	}
	p.finish()
	// The reports get the epochs from before the new policy, and are sent after it.
	var restarts []ReportMsg
	for _, base := range c.Restarted {
		for _, r := range st.RecordsOf(base) {
			restarts = append(restarts, ReportMsg{Kind: ReportChanged, Service: r.Name, Epoch: r.Epoch, OK: true})
		}
	}
	policy := *c.Policy
	policy.Version = st.Policy.Version + 1
	p.send(leader, ConfigMsg{&policy}.Encode(p.stamp()))
	for _, n := range st.Nodes {
		if n.Alive() {
			p.send(n, ConfigLoadedMsg{Version: policy.Version, Sum: policy.Sum}.Encode(p.stamp()))
		}
	}
	// sendUnsettled leaves out the consequences for other services, which settle then works out once for all reports.
	for _, m := range restarts {
		if r := st.Records[m.Service]; r != nil && r.Owner != 0 {
			p.sendUnsettled(st.Node(r.Owner), m)
		}
	}
	p.settle()
	p.finishWithRetries()
}

// finishWithRetries is finish, and then lets the services that have found no room try again.
func (p *planner) finishWithRetries() {
	p.finish()
	if by := p.st.Node(p.st.LowestMember()); by != nil {
		p.now += int64(record.RetryAfter.Seconds())
		p.send(by, RetryMsg{}.Encode(p.stamp()))
		p.finish()
	}
}

// effectOn says what a finished plan has done to a service of s. It is zero if that is nothing.
func (p *planner) effectOn(s *State, r *Record) api.ChangeEffect {
	after := p.st.Records[r.Name]
	x := api.ChangeEffect{Service: r.Name, From: s.ownerName(r), To: p.st.ownerName(after)}
	restarted := x.From != "" && p.stopped[after]
	if x.From == x.To && !restarted {
		return api.ChangeEffect{}
	}
	return x
}

// ownerName returns the name of the owner of a service, or "". r may be nil.
func (s *Store) ownerName(r *Record) string {
	if r == nil || r.Owner == 0 {
		return ""
	}
	return s.NodeName(r.Owner)
}
