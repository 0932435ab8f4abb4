// This file brings a rolling update to a safe stop after a failure. The update may be the cause, so the leader moves
// each failed service back to a node that has not been updated. If the service would return to the updated node by
// itself, the leader puts that node back on standby. It does this step by step, each time it polls the cluster (a
// "look").
//
// The "roll" is the rolling update. It gives each node a "turn": it drains the node by putting it on standby, updates
// it, and lets it rejoin. The "leader" is the process that runs it. l.await repeats a check until that returns nil or
// a fatal error, so most errors here only say what is still being waited for.

package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

// fallback is what a leader that is stopping has done about the services that have failed. Each move and each standby
// happens once, so that nothing goes back and forth.
type fallback struct {
	// underWay has an entry for each service whose move back has begun. The entry is the channel for the result, or
	// nil once the result has been read.
	underWay map[string]chan error
	// excluded are the nodes that were put back on standby.
	excluded map[string]bool
	// unfinished says what is left to do after the last look, or is nil.
	unfinished error
}

// windDown leaves the cluster with all services serving, as far as it can. It runs no command and reboots nothing. Its
// waits call fallBack, by way of observe.
//
// The node whose turn it is comes off standby only if its update has not begun, if it is back from the update, or if a
// service can run nowhere else. In all other cases the node may be half updated, so it must not get services.
func (l *leader) windDown(ctx context.Context, fault error) {
	defer l.stopClients()
	n := l.roll.Current()
	if n == nil || ctx.Err() != nil {
		return
	}
	if errors.Is(fault, errHalted) { // It has stopped between two turns.
		return
	}
	l.stopping = &fallback{underWay: map[string]chan error{}, excluded: map[string]bool{}}
	l.run.Sayf("Stopping: %v.", fault)
	timedOut := errors.As(fault, new(timeout))
	if timedOut {
		l.blameUnserved()
	}
	// A node that is only being drained has not been touched. After a timeout, the node has had its time to come back.
	fit := n.Step == StepDrain
	if !fit && !timedOut {
		fit = l.awaitReturn(ctx, n)
	}
	fitNode := ""
	if fit {
		fitNode = n.Name
	}
	// Wait as long as a move may take, but within the roll's own limit, and at least briefLimit.
	limit := max(briefLimit, min(l.limit, maintenance.DefaultMoveLimit))
	l.sayOutcome(ctx, l.await(ctx, limit, func(s snapshot) error {
		if err := l.endOneStandby(ctx, s, fitNode); err != nil {
			return err
		}
		return l.checkRecovered(s)
	}))
}

// awaitReturn waits for a node that is coming back from its update, and reports whether it works in the cluster again.
func (l *leader) awaitReturn(ctx context.Context, n *Node) bool {
	switch {
	case n.Step == StepReboot && n.BootID != "": // It has been told to reboot.
		if l.awaitReboot(ctx, n.Name) != nil {
			return false
		}
	case n.Step != StepRejoin: // Its update has not come to an end.
		return false
	}
	return l.await(ctx, briefLimit, func(s snapshot) error { return s.joined(n.Name) }) == nil
}

// endOneStandby takes one node off the roll's standby: fitNode, unless a failed service must stay away from it, or any
// node that a service needs. fitNode may be "". It returns nil only if there was no such node. After a change it
// returns an error, so that the caller's wait goes on with a fresh snapshot.
func (l *leader) endOneStandby(ctx context.Context, s snapshot, fitNode string) error {
	for _, x := range l.roll.Nodes {
		if !x.Standby || !s.st.Quorate {
			continue
		}
		free := x.Name == fitNode && !l.stopping.excluded[x.Name]
		if free || s.needs(l.roll, x.Name) {
			if err := l.endStandby(ctx, x.Name); err != nil {
				return err
			}
			return fmt.Errorf("%s has just come off standby", x.Name)
		}
	}
	return nil
}

// checkRecovered returns nil once fallBack has finished and all services serve. The error is fatal if waiting is
// useless.
func (l *leader) checkRecovered(s snapshot) error {
	if l.stopping.unfinished != nil {
		return l.stopping.unfinished
	}
	err := s.allRun(l.roll)
	if err == nil {
		err = l.served(s)
	}
	if err != nil && l.beyondHelp(s) {
		return fatal{err}
	}
	return err
}

// beyondHelp reports whether a service is still failing some time after the last move, and no other one is starting.
func (l *leader) beyondHelp(s snapshot) bool {
	if len(l.found.failing) == 0 {
		return false
	}
	// rejected is how long a service with the default health check may answer with errors.
	waitedEnough := l.env.Clock.Now().Sub(l.lastMove) > defaultPatience.rejected
	failed := l.roll.Failed
	undecided := func(g api.Service) bool {
		return g.Owner != 0 && !serves(&g) && !slices.Contains(failed, g.Name)
	}
	return waitedEnough && !slices.ContainsFunc(s.st.Services, undecided)
}

// sayOutcome says in what state windDown leaves the cluster. err is the end of its wait.
func (l *leader) sayOutcome(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	r := l.roll
	for _, g := range l.failed(l.seen) {
		misplaced := g.InstanceOf == "" && mustLeave(r, g)
		if err != nil && misplaced {
			l.run.Sayf("%s stays on %s: no node without the update can take it.", status.Short(g.Name), g.OwnerName)
		}
	}
	switch n := r.Current(); {
	case err != nil:
		l.run.Sayf(`The services need your attention: %v. "haobox status" says what to do.`, err)
	case n.Standby && n.Stops != nil:
		l.run.Sayf("The outage of %s lasts until %s comes off standby.", phrase.Names(n.Stops), n.Name)
	default:
		l.run.Sayf("All services are running.")
	}
	for _, n := range r.Nodes {
		if n.Standby {
			l.run.Sayf("%s stays on standby.", n.Name)
		}
	}
}

// blame records that services have failed.
func (l *leader) blame(services ...string) {
	for _, name := range services {
		if !slices.Contains(l.roll.Failed, name) {
			l.roll.Failed = append(l.roll.Failed, name)
			l.run.Update()
		}
	}
}

// blameUnserved counts the services as failed that did not serve when the time limit ended.
func (l *leader) blameUnserved() {
	r := l.roll
	for _, g := range l.seen.st.Services {
		if g.State.Running() && !serves(&g) {
			l.blame(g.Name)
		}
	}
	// The roll's clients have seen these errors. i is the index in r.Services of what a client asks for. An error that
	// proves nothing about the service is skipped.
	for i, err := range l.unserved(l.seen) {
		if platform.Unknown(err) {
			continue
		}
		for _, g := range l.monitor.behind(l.seen, r, r.Services[i]) {
			l.blame(g.Name)
		}
	}
}

// failed returns the services that have failed in this attempt, and are still wanted.
func (l *leader) failed(s snapshot) (all []*api.Service) {
	for _, name := range l.roll.Failed {
		if g := s.st.Service(name); !unwanted(g) {
			all = append(all, g)
		}
	}
	return all
}

// fallBack takes the next step to bring each failed service to a node that is not updated, and to keep it there. It
// does not wait. The error says what is left to do.
func (l *leader) fallBack(ctx context.Context, s snapshot) (unfinished error) {
	for _, g := range l.failed(s) {
		err := l.moveBack(ctx, s, g)
		if err == nil {
			err = l.exclude(ctx, s, g)
		}
		unfinished = cmp.Or(unfinished, err)
	}
	return unfinished
}

// moveBack has the drain move a failed service back, once. It returns nil if that is not needed, or has ended.
func (l *leader) moveBack(ctx context.Context, s snapshot, g *api.Service) error {
	name := status.Short(g.Name)
	if done, begun := l.stopping.underWay[g.Name]; begun {
		if done == nil {
			return nil
		}
		select {
		case err := <-done:
			l.stopping.underWay[g.Name] = nil
			if err != nil {
				l.run.Sayf("  Could not move %s back: %v.", name, err)
			}
		default:
		}
		return fmt.Errorf("%s is moving back", name) // Even if the move has ended, s is older than that.
	}
	if g.InstanceOf != "" || !mustLeave(l.roll, g) {
		return nil
	}
	// These are the nodes without the update that could take it, beginning with the one that it came from.
	nodes := l.monitor.fallbacks(s, l.roll, g)
	if nodes == nil {
		return nil
	}
	if !s.st.Node(nodes[0]).Standby { // Otherwise wait until windDown has ended that standby.
		done := make(chan error, 1)
		l.stopping.underWay[g.Name] = done
		// The move counts as done even if other nodes cannot reach the service, or if it runs without some subtrees.
		back := drain.Return{Service: g.Name, Nodes: nodes, Terms: verify.Terms{Unreached: true, Partial: true}}
		go func() { done <- l.drainer().MoveBack(ctx, back) }()
	}
	return fmt.Errorf("%s has not moved back from %s to %s", name, g.OwnerName, nodes[0])
}

// exclude puts an updated node back on standby if the failed service g would otherwise return to it, or if g is an
// instance there, which cannot move. A standby also moves the node's other services, so other failures do not cause
// one. The error says what is left to do, as for fallBack.
func (l *leader) exclude(ctx context.Context, s snapshot, g *api.Service) error {
	r := l.roll
	// attractor names the updated node on which rgmanager would start g again. n is nil if there is none.
	n := s.st.Node(attractor(r, g))
	if n != nil && n.Standby {
		l.stopping.excluded[n.Name] = true
		return s.empty(n) // It is nil once the node runs nothing.
	}
	if n == nil || l.stopping.excluded[n.Name] {
		return nil
	}
	forecast, err := askDrain(ctx, l.env, n.Name)
	if err != nil {
		return err
	}
	// leavesEmpty returns an error if a service could not move off the node.
	harmsOthers := forecast.Gap(whatif.OfService) != nil || leavesEmpty(forecast) != nil
	if harmsOthers {
		return nil
	}
	if !forecast.Survives {
		return fmt.Errorf("%s cannot go back on standby: %s", n.Name, forecast.Why())
	}
	l.run.Sayf("  Putting %s back on standby, so that %s stays away from it.", n.Name,
		status.Short(g.ConfiguredName()))
	// Record the standby before setting it, so that a later leader knows that it belongs to the roll.
	r.Node(n.Name).Standby = true
	err = l.run.Save(ctx)
	if err == nil {
		_, err = l.drainer().SetStandby(ctx, n, api.Standby{On: true})
	}
	l.stopping.excluded[n.Name] = err == nil
	l.lastMove = l.env.Clock.Now()
	if err != nil {
		return err
	}
	return fmt.Errorf("%s has just gone on standby", n.Name)
}
