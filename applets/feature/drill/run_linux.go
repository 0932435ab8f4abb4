// This file runs the steps of a drill, judges each, and puts the service back on its first node (Home). Each step is a
// real fault: a move, a kill of the service's processes, or the fencing of its node (the Victim). A step passes if the
// service then serves again, as the cluster and an optional client see it. A "look" is one poll of the cluster.
//
// The client sends its requests to d.target, and a *Client is nil if the drill has no target. The drill is a long
// operation (package longop), whose "leader" is the node that runs the steps.

package drill

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/fenced/ondemand"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/applets/rgmanager/verify"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

const (
	// lookEvery is the pause between two looks at the cluster. Our choice. The client measures, so it can be coarse.
	lookEvery = 200 * time.Millisecond
	// After a slow look, the pause is pausePerLook times as long as the look was, up to longestPause.
	pausePerLook, longestPause = 4, 10 * time.Second
	// steadyTime is how long a service must be well before a step has passed. Our choice: rgmanager checks a
	// resource again half a second after an event.
	steadyTime = time.Second
	// remindEvery is how often a long wait says what it waits for. Our choice.
	remindEvery = 15 * time.Second
	// interruptLimit bounds each wait of a cancelled drill, which ends its step and puts the service back.
	// Our choice. The cluster does the rest by itself.
	interruptLimit = time.Minute
	// goneMargin is how much longer than corosync's timeouts a node that was fenced may seem a member. Our choice.
	goneMargin = 30 * time.Second
	// notice is the severity of syslog(3) for the lines in fenced's log.
	notice = 5
)

// failure is an error that the cluster is to blame for. After any other one, the outcome of a step is unknown.
type failure struct{ error }

// Kind is the drill as a long operation. If its leader is lost, another member only puts the service back.
var Kind = longop.Kind[drill]{
	Policy: longop.Policy{Name: "drill", Permission: Run.Permission, OnLoss: longop.Fail, Repeatable: true},
	Plan: func(run *longop.Run, d *drill) longop.Plan {
		d.run, d.env, d.daemons = run, run.Node.Env, api.NewClient(run.Node.Env.FS)
		if d.Site != nil { // This drill rehearses the loss of a whole site, and has steps of its own.
			return longop.Plan{Steps: siteDrill{d}.steps()}
		}
		var steps []longop.Step
		for _, fault := range d.Faults {
			steps = append(steps, longop.Step{
				Name: "the step " + string(fault), Undo: d.undo,
				Do: func(ctx context.Context) error { return d.runStep(ctx, fault) },
			})
		}
		return longop.Plan{Steps: append(steps, longop.Step{Name: "the return to " + d.Home, Do: d.finish})}
	},
}

func sayf(ctx context.Context, format string, args ...any) {
	rpc.Progress(ctx, fmt.Sprintf(format, args...))
}

// linger returns the context for work that should not be abandoned halfway. If a person cancels the drill, it ends
// interruptLimit after ctx. If ctx ends for another reason, it ends at once.
func (d *drill) linger(ctx context.Context) (lingering context.Context, release func()) {
	lingering, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		if errors.Is(context.Cause(ctx), longop.ErrCancelled) {
			_ = d.env.Clock.Sleep(lingering, interruptLimit) // It ends early with the work.
		}
		cancel()
	})
	return lingering, func() { stop(); cancel() }
}

// finish puts the service back after all steps have passed.
func (d *drill) finish(ctx context.Context) error {
	lingering, release := d.linger(ctx)
	defer release()
	return d.putBack(lingering)
}

// undo puts the service back after a failure.
func (d *drill) undo(ctx context.Context) error {
	if d.returned {
		return nil
	}
	if d.run.Interrupted() {
		d.Limit = min(d.Limit, interruptLimit)
	}
	return d.putBack(ctx)
}

// runStep does one step while the client watches, and records its result.
func (d *drill) runStep(ctx context.Context, step api.DrillStep) error {
	if _, err := d.awaitHealthy(ctx); err != nil {
		return err
	}
	lingering, release := d.linger(ctx)
	defer release()
	do := d.move
	switch step {
	case api.DrillKill:
		do = d.kill
	case api.DrillFence:
		if err := d.prepareFencing(ctx, lingering); err != nil {
			return err
		}
		do = d.fence
	}
	var c *Client
	if d.target != nil {
		c = StartClient(lingering, d.env.Clock, d.target, RequestEvery)
	}
	r := api.DrillResult{Step: step}
	var err error
	r.Detail, err = do(lingering, c)
	if c != nil {
		r.Client = c.Stop()
	}
	if err == nil {
		sayf(ctx, "%s.%s", r.Detail, clientText(r.Client))
	}
	if err == nil && step == api.DrillFence {
		r.Victim = d.Victim
		err = d.awaitReturn(ctx, d.Victim)
	}
	return d.record(lingering, r, err)
}

func clientText(c *api.DrillClient) string {
	if c == nil {
		return ""
	}
	text := fmt.Sprintf(" The client saw an outage of %s, and lost %d of %d requests.", c.Outage(), c.Lost, c.Requests)
	if strings.HasPrefix(c.URL, "tcp:") {
		text += " It only opened connections, so queries and commits may have waited longer."
	}
	return text
}

// record gives all nodes the result of a step. outcome is nil if the step has passed, and a failure if it has failed.
// After any other error the result is unknown, and nothing is recorded. The returned error ends the drill.
func (d *drill) record(ctx context.Context, r api.DrillResult, outcome error) error {
	if outcome != nil && !errors.As(outcome, new(failure)) {
		return outcome
	}
	r.Service, r.Time, r.By = d.Service, d.Began, d.By
	r.Passed = outcome == nil
	if outcome != nil {
		r.Detail = outcome.Error()
		outcome = fmt.Errorf("the step %s failed: %w", r.Step, outcome)
	}
	d.Steps = append(d.Steps, r)
	if err := api.RecordDrill.Call(context.WithoutCancel(ctx), d.daemons, api.DrillRecord{Result: &r}); err != nil {
		return cmp.Or(outcome, fmt.Errorf("save the result of the step %s: %w", r.Step, err))
	}
	return outcome
}

// pauseAfter returns the pause after a look at the cluster that took so long. On slow nodes, looks in a row would take
// the processor from the recovery that the drill is waiting for.
func pauseAfter(look time.Duration) time.Duration {
	return min(max(pausePerLook*look, lookEvery), longestPause)
}

// await polls check, whose two results mean:
//   - done: the wait ends with err, which is nil for success.
//   - not done, with an error: the error says what is still missing. After limit, await fails with that error.
//   - not done, without an error: all is well, but has to last for longer. The limit does not end such a wait.
func (d *drill) await(ctx context.Context, limit time.Duration, check func() (done bool, err error)) error {
	reminder := remindEvery
	var lookBegan time.Duration // All times count from the start of the wait.
	pause := func(now time.Duration) time.Duration { return pauseAfter(now - lookBegan) }
	for waited := range platform.PollPaced(ctx, d.env.Clock, pause, platform.NoLimit) {
		lookBegan = waited
		done, err := check()
		switch {
		case done && err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case done:
			return err
		case waited > limit && err != nil:
			return fmt.Errorf("after %v, %w", phrase.Duration(limit), err)
		case waited > reminder && err != nil:
			sayf(ctx, "Still waiting after %v: %v.", phrase.Duration(reminder), err)
			reminder += min(reminder, 4*remindEvery) // The interval doubles, up to a minute.
		}
	}
	return ctx.Err()
}

// failed returns a failure.
func failed(format string, args ...any) error { return failure{fmt.Errorf(format, args...)} }

// awaitWell waits until the service has been serving on one node for steadyTime, and returns that node. If c is not
// nil, that client must be served too.
//
// checkRepair is nil except after a kill. It returns an error while the service's node has not yet replaced what was
// killed.
func (d *drill) awaitWell(
	ctx context.Context, c *Client, checkRepair func(owner string) error,
) (owner string, err error) {
	var watch verify.Watch
	err = d.await(ctx, d.Limit, func() (done bool, _ error) {
		now := d.env.Clock.Now()
		st, svc, err := d.serviceStatus(ctx)
		if err != nil {
			return false, err
		}
		if err := d.refusePing(svc); err != nil { // A ping proves nothing about a service that has a port.
			return true, err
		}
		owner = svc.OwnerName
		doubt := findDoubt(st, svc, checkRepair)
		// A service that is down gets all of d.Limit to recover, unless it is disabled: nothing would start it then.
		terms := verify.Terms{Hold: steadyTime, DownLimit: verify.Forever, Doubted: doubt != nil}
		if svc.State == api.ServiceDisabled {
			terms.DownLimit = 0
		}
		if checkRepair != nil { // After a kill, the health fails until the cluster has noticed and repaired that.
			terms.Patience = verify.Forever
		}
		v := watch.Judge(now, st, verify.Subject{Service: svc, Terms: terms})[0] // There is one verdict per subject.
		switch {
		case v.State == verify.Holding: // The service serves, but not yet for steadyTime.
			return false, doubt
		case v.State != verify.Passed: // Only a final verdict ends the wait.
			return v.Failed(), failure{v.Err()}
		case doubt != nil:
			return false, doubt
		case c == nil:
			return true, nil
		}
		if err := c.ServedSince(now.Add(-steadyTime)); err != nil {
			return false, failed("%s is started on %s, but %w", d.Service, owner, err)
		}
		return true, nil
	})
	return owner, err
}

// findDoubt returns why a step has not passed yet even if the drilled service svc looks well, or nil. Either
// checkRepair objects, or some service does not serve: a step may have restarted or moved other services too.
func findDoubt(st *api.Status, svc *api.Service, checkRepair func(owner string) error) error {
	if checkRepair != nil && serves(svc) == nil {
		if err := checkRepair(svc.OwnerName); err != nil {
			return err
		}
	}
	if err := verify.AllServe(st); err != nil {
		return failure{err}
	}
	return nil
}

// relocate has the cluster move the service to a node.
func (d *drill) relocate(ctx context.Context, node string) error {
	st, _, err := d.serviceStatus(ctx)
	if err != nil {
		return err
	}
	target := st.Node(node)
	if target == nil {
		return fmt.Errorf("the node %s has been removed", node)
	}
	a, err := api.RequestService.Call(ctx, d.daemons.WithLimit(d.Limit),
		api.Request{Service: d.FullName, Action: "relocate", Target: target.ID})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return failed("after %v, %s has not moved to %s", phrase.Duration(d.Limit), d.Service, node)
	case err != nil:
		return fmt.Errorf("move %s to %s: %w", d.Service, node, err)
	case a.Code != api.ResultOK && a.Code != api.ResultAlreadyRunning:
		return failed("%s did not move to %s: %s", d.Service, node, cmp.Or(a.Reason, a.Text))
	case a.Owner != 0 && a.Owner != target.ID:
		return failed(`%s did not start on %s, and is running on %s; "haobox why %s" has details`,
			d.Service, node, st.NodeName(a.Owner), shell.Word(d.Service))
	}
	return nil
}

// move is the step that relocates the service to d.away. Like kill and fence, it returns the text for the result,
// which counts only without an error.
func (d *drill) move(ctx context.Context, c *Client) (string, error) {
	sayf(ctx, "Moving %s from %s to %s.", d.Service, d.Home, d.away)
	if err := d.relocate(ctx, d.away); err != nil {
		return "", err
	}
	owner, err := d.awaitWell(ctx, c, nil)
	if err == nil && owner != d.away {
		err = failed(`%s did not stay on %s; "haobox why %s" has details`, d.Service, d.away, shell.Word(d.Service))
	}
	return fmt.Sprintf("%s moved from %s to %s", d.Service, d.Home, owner), err
}

func (d *drill) kill(ctx context.Context, c *Client) (string, error) {
	_, svc, err := d.serviceStatus(ctx)
	if err != nil {
		return "", err
	}
	sayf(ctx, "Killing %s on %s.", d.Service, svc.OwnerName)
	d.daemons.NoteRequest(ctx, api.RequestNote{Action: api.ActionKill, Node: svc.OwnerName, Service: svc.Name})
	killed, err := d.requestKill(ctx, svc.OwnerName, api.KillRequest{Service: d.FullName, Kill: true})
	if err != nil {
		return "", err
	}
	// The status cannot tell whether the repair is over: it does not change if a resource is restarted in place.
	owner, err := d.awaitWell(ctx, c, func(owner string) error {
		now, err := d.listTargets(ctx, owner)
		if err != nil {
			return err
		}
		if !repaired(killed, now, owner == svc.OwnerName) {
			return failed("nothing has restored %s, and the check of %s on %s has not noticed that",
				victims(killed), d.Service, owner)
		}
		return nil
	})
	return fmt.Sprintf("%s was killed on %s, and came back on %s", d.Service, svc.OwnerName, owner), err
}

// repaired reports whether each resource that was killed has new processes, and all addresses are there.
func repaired(killed, now api.KillTargets, sameNode bool) bool {
	for name, old := range killed.Processes {
		isNew := func(pid int) bool { return !sameNode || !slices.Contains(old, pid) }
		if !slices.ContainsFunc(now.Processes[name], isNew) {
			return false
		}
	}
	return len(now.Addresses) >= len(killed.Addresses)
}

// prepareFencing brings the service to the victim, and makes sure once more that the cluster can lose that node. A
// cancel ends ctx, and so the checks. The move uses lingering (see linger), so that it is not abandoned halfway.
func (d *drill) prepareFencing(ctx, lingering context.Context) error {
	_, svc, err := d.serviceStatus(ctx)
	if err != nil {
		return err
	}
	if svc.OwnerName != d.Victim {
		sayf(ctx, "Moving %s from %s to %s, which is to be fenced.", d.Service, svc.OwnerName, d.Victim)
		if err := d.relocate(lingering, d.Victim); err != nil {
			return d.record(lingering, api.DrillResult{Step: api.DrillMove}, err)
		}
	}
	var c *Client
	if d.target != nil {
		c = StartClient(lingering, d.env.Clock, d.target, RequestEvery)
		defer c.Stop()
	}
	owner, err := d.awaitWell(ctx, c, nil)
	if err != nil {
		return err
	}
	if owner != d.Victim {
		return fmt.Errorf("%s has left %s, so no node is fenced", d.Service, d.Victim)
	}
	page, err := d.awaitHealthy(ctx)
	if err != nil {
		return err
	}
	if err := canLose(page, d.Victim); err != nil {
		return err
	}
	return ctx.Err()
}

func (d *drill) fence(ctx context.Context, c *Client) (string, error) {
	_, before, err := d.serviceStatus(ctx)
	if err != nil {
		return "", err
	}
	if err := d.run.Save(ctx); err != nil { // Only a leader that still has quorum and the lock may fence.
		return "", err
	}
	sayf(ctx, "Fencing %s.", d.Victim)
	line := fmt.Sprintf("%s fences %s in a drill of %s", d.By, d.Victim, d.Service)
	// The drill does not depend on it.
	_ = api.WriteLog(api.Fenced).Call(ctx, d.daemons, api.LogLine{Severity: notice, Text: line})
	if err := d.runAgents(ctx, ondemand.NodeRequest{Node: d.Victim}, "fenced"); err != nil {
		return "", err
	}
	// Until corosync misses the victim, the status still shows the service as it was. Wait for a change first, or
	// awaitWell would judge that old status.
	limit := min(d.Limit, d.conf.Totem.Token+d.conf.Totem.Consensus+goneMargin)
	err = d.await(ctx, limit, func() (bool, error) {
		_, svc, err := d.serviceStatus(ctx)
		if err != nil {
			return false, err
		}
		unchanged := svc.State == before.State && svc.Owner == before.Owner &&
			svc.ChangedAt().Equal(before.ChangedAt())
		if unchanged {
			return false, failed("%s is still running %s, although its fence agent reported success; "+
				"check that the fence entry names the right machine", d.Victim, d.Service)
		}
		return true, nil
	})
	if err != nil {
		return "", err
	}
	owner, err := d.awaitWell(ctx, c, nil)
	_, now, _ := d.serviceStatus(ctx) // Without it, the result names only the owner.
	return fmt.Sprintf("%s was fenced, and %s came back on %s", d.Victim, d.Service,
		takeoverNode(d.Victim, owner, now)), err
}

// takeoverNode names the node that has taken a service over from the victim. That is not its owner if the victim has
// rejoined meanwhile, and has got the service back. now may be nil.
func takeoverNode(victim, owner string, now *api.Service) string {
	if owner != victim || now == nil || now.LastOwnerName == "" || now.LastOwnerName == victim {
		return owner
	}
	return now.LastOwnerName + ", from where it has returned to " + victim
}

// awaitReturn waits until the victims are working members, and the cluster is as healthy as it was.
func (d *drill) awaitReturn(ctx context.Context, victims ...string) error {
	verb := "is"
	if len(victims) > 1 {
		verb = "are"
	}
	sayf(ctx, "Waiting until %s %s back (up to %v).", phrase.Names(victims), verb, phrase.Duration(d.Limit))
	return d.await(ctx, d.Limit, func() (bool, error) {
		const thorough = false
		page, err := status.Page(ctx, d.env, thorough)
		if err != nil {
			return false, err
		}
		if x := obstacle(page); x != nil { // It is the worst problem that would forbid a further step.
			return false, failed("%s", x.Text)
		}
		return true, nil
	})
}

// putBack moves the service back to d.Home. If the move fails, that is recorded as a failure of the step "move".
func (d *drill) putBack(ctx context.Context) error {
	d.returned = true
	st, svc, err := d.serviceStatus(ctx)
	if err != nil {
		return fmt.Errorf("move %s back to %s: %w", d.Service, d.Home, err)
	}
	home := st.Node(d.Home)
	homeWorks := home != nil && home.Online && home.RGManager
	switch {
	case svc.OwnerName == d.Home && svc.State == api.ServiceStarted:
		return nil
	case verify.Check(svc).State == verify.Down && !svc.Up():
		return fmt.Errorf(`%v: "haobox status" says what it needs`, verify.Check(svc))
	case !homeWorks:
		return fmt.Errorf(`%s stays on %s: once %s is back, run "haobox service move %s %[3]s"`,
			d.Service, cmp.Or(svc.OwnerName, "another node"), d.Home, shell.Word(d.Service))
	}
	back := drain.Return{Service: d.FullName, Nodes: []string{d.Home}, NoMigration: true}
	if err = maintenance.Drainer(ctx, d.env, d.Limit).MoveBack(ctx, back); err != nil {
		err = fmt.Errorf("move %s back to %s: %w", d.Service, d.Home, err)
		if ctx.Err() == nil {
			err = failure{err}
		}
	}
	if err == nil && d.target != nil {
		c := StartClient(ctx, d.env.Clock, d.target, RequestEvery)
		defer c.Stop()
		_, err = d.awaitWell(ctx, c, nil)
	}
	if err != nil {
		return d.record(ctx, api.DrillResult{Step: api.DrillMove}, err)
	}
	return nil
}
