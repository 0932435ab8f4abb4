// Package drain empties a node, and moves back the services that do not serve on their new one. Every command that
// takes services off a node uses it, and package verify gives the verdicts.
package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

// A drain takes these steps:
//
//  1. It asks rgmanager which services would move, and puts the node on standby. rgmanager then moves them.
//  2. It polls the status. Each poll is called a look. A service has come through when it serves on its new node.
//  3. If a service fails there, the drain retreats: it ends the standby, and moves that service back.

// These are our choice.
const (
	// lookPause is the least time between two looks at the services.
	lookPause = 50 * time.Millisecond
	// pausePerLook makes the pause longer after a slow look, so that the looks leave the processor to the moves.
	pausePerLook = 4
	// tellPause is the least time between two lines about a wait.
	tellPause = 3 * time.Second
)

// Drainer acts through the rgmanager of this node. It is safe for concurrent use if Progress is.
type Drainer struct {
	Daemons api.Client
	Clock   platform.Clock
	// Limit bounds the wait for the moves, and again that for each way back.
	Limit time.Duration
	// Progress gets a sentence for each move back, and for what is being waited for. It may be nil.
	Progress func(sentence string)
}

func (d Drainer) sayf(format string, args ...any) {
	if d.Progress != nil {
		d.Progress(fmt.Sprintf(format, args...))
	}
}

// poll yields the time since the beginning of a wait, once for each look, until Limit or the end of ctx.
func (d Drainer) poll(ctx context.Context) iter.Seq[time.Duration] {
	return func(yield func(time.Duration) bool) {
		// PollPaced calls pause after each look, so now-lookBegan is the time that the look has taken.
		var lookBegan time.Duration
		pause := func(now time.Duration) time.Duration {
			return min(max(pausePerLook*(now-lookBegan), lookPause), tellPause)
		}
		for lookBegan = range platform.PollPaced(ctx, d.Clock, pause, d.Limit) {
			if !yield(lookBegan) {
				return
			}
		}
	}
}

// SetStandby begins or ends the standby of a node, and waits for nothing. unsaved says that rgmanager has taken the
// decision, but could not save it.
func (d Drainer) SetStandby(ctx context.Context, n *api.Node, s api.Standby) (unsaved string, err error) {
	s.Node = n.ID
	a, err := api.SetStandby.Call(ctx, d.Daemons, s)
	switch {
	case err != nil:
		return "", fmt.Errorf("tell rgmanager: %w", err)
	case a.Code != api.ResultOK:
		return "", fmt.Errorf("%s: %s", n.Name, a.Refusal())
	case s.Temporary: // It needs no note in the history, which will show the stop of the node.
		return "", nil
	}
	note := api.RequestNote{Action: api.ActionEndStandby, Node: n.Name}
	if s.On {
		note.Action = api.ActionStandby
	}
	d.Daemons.NoteRequest(ctx, note)
	return a.Unsaved, nil
}

// Result is how a drain has left its node. It is valid even if Drain returns an error.
type Result struct {
	// Standby says that the node is on standby now, and Canceled that it was, until the drain has ended that.
	Standby, Canceled bool
	// Left are the services that are still on the node, or could not be stopped there, when the moves have ended.
	Left []api.Service
	// Maintenance says that the cluster is in maintenance mode, in which nothing moves.
	Maintenance bool
	// Unsaved is as for SetStandby.
	Unsaved string
}

// Drain puts a node on standby, and waits until the services that have to move have come through. If one does not, it
// ends the standby, moves that service back, and returns an error that says why and what came of it. A standby that
// was in force already is somebody else's decision, and stays.
//
// A temporary standby is for a node that is about to leave. It ends with the node's rgmanager, and after any error.
func (d Drainer) Drain(ctx context.Context, n *api.Node, temporary bool) (r Result, err error) {
	var plan api.Plan
	if n.RGManager {
		if plan, err = api.GetPlan.Call(ctx, d.Daemons, api.PlanRequest{Event: "standby " + n.Name}); err != nil {
			return r, fmt.Errorf("ask rgmanager what would move: %w", err)
		}
	}
	if r.Unsaved, err = d.SetStandby(ctx, n, api.Standby{On: true, Temporary: temporary}); err != nil {
		return r, err
	}
	r.Standby = true
	back := &retreat{Drainer: d, ctx: context.WithoutCancel(ctx), node: n, moves: planned(n.Name, plan), result: &r}
	status := func(ctx context.Context) (*api.Status, error) { return api.GetStatus.Call(ctx, d.Daemons) }
	st, err := d.await(ctx, back.moves, status, back.begin)
	if err != nil && temporary {
		back.endStandby()
	}
	if st != nil {
		r.Maintenance = !st.MaintenanceUntil.IsZero()
		r.Left = slices.DeleteFunc(slices.Clone(st.Services), func(s api.Service) bool {
			return s.Owner != n.ID && !s.FailedOn(n.ID)
		})
	}
	err = back.finish(err)
	return r, err
}

// retreat undoes a drain. Each service goes back as soon as it has failed, while the others are still being watched.
type retreat struct {
	Drainer
	// ctx is never canceled: a failed service is down for its clients, so its move back must not be interrupted.
	ctx    context.Context //nolint:containedctx // It lives for one call of Drain.
	node   *api.Node
	moves  *Moves
	result *Result
	// stuck says why the standby could not be ended. While it is set, no further service moves back to the node.
	stuck error

	// ways are the services that go back. Each has one node in Nodes: the one on which it ran before the drain. Its
	// why is its verdict, which is no failure if it only goes back for the sake of another service. outcomes[i] gets
	// the result of ways[i].
	ways     []wayBack
	outcomes []chan error
}

// endStandby ends the standby if this drain has begun it, and reports whether the drain has ended it, now or before.
// After an error, which it keeps in stuck, it does not try again.
func (rt *retreat) endStandby() bool {
	r := rt.result
	ownStandby := r.Standby && !rt.node.Standby // One that was in force before the drain is somebody else's.
	if ownStandby && rt.stuck == nil {
		r.Unsaved, rt.stuck = rt.SetStandby(rt.ctx, rt.node, api.Standby{})
		r.Standby, r.Canceled = rt.stuck != nil, rt.stuck == nil
	}
	return rt.result.Canceled
}

// begin sends the services back that have failed at the last look. A service that came from the drained node moves at
// once, in the background. One from another node has failed because it needs the drained services, so finish moves it
// after those. Nothing goes back to a node that was on standby before the drain.
func (rt *retreat) begin(st *api.Status) {
	if rt.node.Standby {
		return
	}
	ways := rt.moves.takeReturns(st)
	if ways != nil && rt.endStandby() {
		rt.moves.cancel() // The other services no longer have to leave.
	}
	for _, way := range ways {
		done := make(chan error, 1)
		rt.ways, rt.outcomes = append(rt.ways, way), append(rt.outcomes, done)
		if way.Nodes[0] == rt.node.Name && rt.stuck == nil {
			go func() { done <- rt.MoveBack(rt.ctx, way.Return) }()
		} else {
			done <- rt.stuck
		}
	}
}

// finish waits for the ways back, and moves the services that begin has left to it. It returns one error about all of
// them and about others, which is the error of the remaining moves, or nil.
func (rt *retreat) finish(others error) error {
	results := make([]error, len(rt.ways))
	for i, done := range rt.outcomes {
		results[i] = <-done
	}
	var texts []string
	for i, way := range rt.ways {
		switch {
		case rt.stuck != nil && way.why.Failed():
			texts = append(texts, way.why.String())
		case way.Nodes[0] != rt.node.Name: // This service needs the drained ones, which are back now.
			texts = append(texts, way.why.String()+"; the services of "+rt.node.Name+" were moved back")
			if err := rt.MoveBack(rt.ctx, way.Return); err != nil {
				texts[len(texts)-1] += ", but " + err.Error()
			}
		case way.why.Failed():
			texts = append(texts, way.why.String()+"; "+Outcome(results[i]))
		case results[i] != nil && rt.stuck == nil:
			name := strings.TrimPrefix(way.Service, "service:")
			texts = append(texts, "moving "+name+" back failed: "+results[i].Error())
		}
	}
	if texts == nil && rt.stuck == nil {
		return others
	}
	if others != nil {
		texts = append(texts, others.Error())
	}
	if rt.stuck != nil {
		return fmt.Errorf("%s; end the standby: %w", phrase.Clauses(texts), rt.stuck)
	}
	return errors.New(phrase.Clauses(texts))
}

// Await looks at the cluster until all moves are decided. It fails for the services that have not come through, and at
// the limit. A look that fails is repeated, because the node that is asked may be in a change of members.
func (d Drainer) Await(ctx context.Context, m *Moves, look func(context.Context) (*api.Status, error)) error {
	_, err := d.await(ctx, m, look, func(*api.Status) {})
	return err
}

// await is Await that passes each status to seen, which may take services out of m. It returns the last one, or nil.
func (d Drainer) await(
	ctx context.Context, m *Moves, look func(context.Context) (*api.Status, error), seen func(*api.Status),
) (last *api.Status, _ error) {
	var failed []verify.Verdict
	// waitingFor is "" once all moves are decided. told is its last value that went to Progress.
	waitingFor, told, toldAt := "", "", time.Duration(0)
	for waited := range d.poll(ctx) {
		st, err := look(ctx)
		if err != nil {
			waitingFor = fmt.Sprintf("it is unknown where the services are running: %v", err)
			continue
		}
		var pending []verify.Verdict
		last, waitingFor = st, ""
		m.Look(d.Clock.Now(), st)
		seen(st)
		pending, failed = m.Verdicts()
		if pending == nil {
			break
		}
		waitingFor = pending[0].String()
		if waitingFor != told && waited-toldAt >= tellPause {
			told, toldAt = waitingFor, waited
			d.sayf("Waiting: %s.", waitingFor)
		}
	}
	undecided := waitingFor != "" || last == nil
	switch {
	case failed != nil:
		var texts []string
		for _, v := range failed {
			texts = append(texts, v.String())
		}
		return last, fmt.Errorf(`%s; "haobox why %s" has details`, phrase.Clauses(texts), shell.Word(failed[0].Name))
	case ctx.Err() != nil && undecided:
		return last, fmt.Errorf("the wait for the services was interrupted: %w", ctx.Err())
	case waitingFor != "":
		return last, fmt.Errorf(`after %v, %s; see "haobox status"`, phrase.Duration(d.Limit), waitingFor)
	}
	return last, nil
}

// Return is the way back of a service.
type Return struct {
	// Service is the full name.
	Service string
	// Nodes are those to which it may go, the best first.
	Nodes []string
	// Terms are those on which it must serve there.
	Terms verify.Terms
	// NoMigration has a virtual machine stopped and started.
	NoMigration bool
}

// MoveBack brings a service to the first node that can take it, and waits until it has come through there. It forces
// nothing, so a database moves only to a replica that has caught up. The error speaks of the service as "it".
func (d Drainer) MoveBack(ctx context.Context, r Return) error {
	var watch verify.Watch
	var refusal error
	untried, what := slices.Clone(r.Nodes), "is not known"
	r.Terms.DownLimit = downLimit
	for range d.poll(ctx) {
		st, err := api.GetStatus.Call(ctx, d.Daemons)
		if err != nil {
			return fmt.Errorf("ask rgmanager: %w", err)
		}
		s := st.Service(r.Service)
		if s == nil {
			return errors.New("it has been removed")
		}
		v := watch.Judge(d.Clock.Now(), st, verify.Subject{Service: s, Terms: r.Terms})[0] // one per subject
		what = v.Text
		isBack := slices.Contains(r.Nodes, s.OwnerName)
		upElsewhere := s.Up() && !isBack
		upAgain := s.Up() && isBack
		switch {
		// Wait while the cluster is at work, or the service has yet to prove itself. A service that is up on the wrong
		// node does not have to prove itself before it is moved.
		case v.State == verify.Busy, v.Pending() && !upElsewhere:
			continue
		case upAgain && v.State == verify.Passed:
			return nil
		case !upElsewhere:
			return errors.New("it " + cmp.Or(v.Text, "is "+s.State.String()))
		case len(untried) == 0:
			if refusal != nil {
				return refusal
			}
			return errors.New("it is running on " + s.OwnerName + " again")
		}
		// The service is up on the wrong node. Try the next one, or the same one again if the service was only busy.
		refusal = d.requestMove(ctx, st, s, untried[0], r.NoMigration)
		if !errors.Is(refusal, errBusy) {
			untried = untried[1:]
		}
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return fmt.Errorf("after %v, it %s", phrase.Duration(d.Limit), cmp.Or(what, "has not moved"))
}

// Outcome puts the result of MoveBack into a clause.
func Outcome(err error) string {
	if err != nil {
		return "moving it back did not help: " + err.Error()
	}
	return "it was moved back"
}

// errBusy is the refusal of a request that may be repeated.
var errBusy = errors.New("the service is busy with another request")

// requestMove asks rgmanager to move the service s to a node. If s cannot move by itself, because it has to run with
// another service, moving that other service takes s along. So requestMove has rgmanager predict the move of s, and
// then of each other service on the same node. It requests the first move that would start s on the node.
func (d Drainer) requestMove(
	ctx context.Context, st *api.Status, s *api.Service, node string, noMigration bool,
) error {
	target := st.Node(node)
	refusal := errors.New(node + " cannot take it")
	if target == nil {
		return refusal
	}
	for i, x := range append([]api.Service{*s}, st.Services...) {
		movesWithIt := x.Owner == s.Owner && x.InstanceOf == ""
		triedFirst := i > 0 && x.Name == s.Name
		if !movesWithIt || triedFirst {
			continue
		}
		r := api.Request{Service: x.Name, Action: "relocate", Target: target.ID}
		runningVM := strings.HasPrefix(x.Name, "vm:") && x.State == api.ServiceStarted
		if runningVM && !noMigration {
			r.Action = "migrate"
		}
		plan, err := api.GetPlan.Call(ctx, d.Daemons, api.PlanRequest{Event: r.Action + " " + x.Name + " " + node})
		if err != nil {
			return fmt.Errorf("ask rgmanager what would move: %w", err)
		}
		if !plan.Starts(s.Name, node) {
			if i == 0 && plan.Reason != "" {
				refusal = fmt.Errorf("%w: %s", refusal, plan.Reason)
			}
			continue
		}
		d.sayf("Moving %s back to %s.", strings.TrimPrefix(x.Name, "service:"), node)
		a, err := api.RequestService.Call(ctx, d.Daemons.WithLimit(d.Limit), r)
		switch {
		case err != nil, a.Code == api.ResultOK, a.Code == api.ResultAlreadyRunning:
			return err
		case a.Code == api.ResultAgain || a.Code == api.ResultDeadlock:
			return errBusy
		}
		return errors.New(a.Refusal())
	}
	return refusal
}
