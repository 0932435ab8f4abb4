// This file has the leader of a rolling update: the process that takes each node through its "turn" (drain, command,
// reboot, rejoin). The leader never runs on the node whose turn it is; it hands the roll over to another node first.
//
// While it waits, the leader polls the cluster; one poll is a "look". A look that finds a failed service or a lost
// node ends the wait with a fatal error. Package longop then calls windDown, which brings the roll to a safe stop.
// Every look happens during a turn, so Roll.Current is not nil then.
//
// The "clients" send requests to the services during the roll, and measure their outages. The "monitor" decides from
// the looks and the clients whether a service has failed.

package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi/longop"
	"github.com/haobox/haobox/applets/rgmanager/drain"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/statuspage"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// lookEvery is the pause between two looks at the cluster. Our choice: it can be coarse, because the clients
	// measure the outages. A wait begins with firstPause, and its pauses grow to a tenth of the time that has passed.
	lookEvery, firstPause = 500 * time.Millisecond, 100 * time.Millisecond
	// lookLimit bounds each question of a look. Our choice.
	lookLimit = 10 * time.Second
	// firstReminder is when a wait first says what it waits for. The pauses then grow up to maxReminderPause. Our
	// choice.
	firstReminder    = 15 * time.Second
	maxReminderPause = 5 * time.Minute
	// briefLimit bounds the waits for what takes seconds: a standby, and problems that pass. Our choice.
	briefLimit = time.Minute
)

var errHalted = errors.New("an administrator stopped it")

// timeout is the error of a wait that has reached its limit.
type timeout struct{ error }

// Kind is the roll as a long operation. A leader that takes over from a lost one only brings the roll to a stop.
var Kind = longop.Kind[Roll]{
	Policy: longop.Policy{Name: api.RollKind, Permission: access.Root, OnLoss: longop.Fail, Graceful: true},
	Plan:   newPlan, BeforeResume: prepareResume,
}

// leader takes the nodes through their turns, until the turn of its own node comes.
type leader struct {
	run     *longop.Run
	roll    *Roll
	env     platform.Env
	daemons api.Client
	// limit bounds each wait.
	limit time.Duration
	// seen is the last snapshot in which rgmanager answered. found is what the monitor concluded from it.
	seen    snapshot
	found   findings
	monitor monitor
	clients clients
	// begun says that this leader has begun a turn.
	begun bool
	// lastMove is when a service was last seen to arrive on another node.
	lastMove time.Time
	// leftAt is when the node whose turn it is was first seen to be away for its reboot, or zero.
	leftAt time.Time
	// stopping is nil until windDown begins. From then on, a failed service or a lost node no longer ends a wait.
	stopping *fallback
}

func newPlan(run *longop.Run, r *Roll) longop.Plan {
	env := run.Node.Env
	l := &leader{
		run: run, roll: r, env: env, daemons: api.NewClient(env.FS).WithLimit(lookLimit),
		limit: time.Duration(r.TimeoutSeconds) * time.Second, seen: snapshot{st: new(api.Status)},
	}
	what := "a reboot"
	if len(r.Command) > 0 {
		what = r.Command[0] // Viewers read the log. The journal of the command's unit has the arguments.
	}
	plan := longop.Plan{Suspend: l.windDown, Audit: "starts a rolling update with " + what}
	for _, n := range r.Nodes {
		plan.Steps = append(plan.Steps, longop.Step{
			Name: n.Name,
			Do:   func(ctx context.Context) error { return l.turn(ctx, n.Name) },
			Undo: func(ctx context.Context) error { return l.release(ctx, n.Name) },
		})
	}
	return plan
}

// turn is the step of one node. It returns longop.HandOver if another node must lead that step.
func (l *leader) turn(ctx context.Context, node string) error {
	switch step := l.roll.Node(node).Step; {
	case step == StepDone:
		return nil
	case step == StepPending && l.run.Interrupted():
		return errHalted
	}
	s, err := takeSnapshot(ctx, l.env)
	if err != nil {
		return err
	}
	switch best := chooseLeader(l.roll, s.st); {
	case best == "":
		return errors.New("no other node is online")
	case best != l.run.Operation().Leader:
		return longop.HandOver{To: best}
	}
	// Services that are running before the first turn need not prove themselves again. A leader that begins in the
	// middle of a turn cannot assume that, because the services may have just moved.
	if !l.begun && l.roll.Node(node).Step == StepPending {
		l.monitor.trust(s.st, l.roll)
	}
	l.begun = true
	for _, n := range l.roll.Nodes {
		if n.Step == StepDone { // The last attempt may have put it back on standby.
			// One node that cannot come off standby does not keep the others on it. The first error counts.
			endErr := l.endStandby(ctx, n.Name)
			err = cmp.Or(err, endErr)
		}
	}
	if err != nil {
		return err
	}
	l.monitor.set = nil // This makes follow reload the services at the next look, and start the clients.
	return l.rollNode(ctx, node)
}

// release ends the standby that the roll has begun; an update cannot be undone. It refuses while the command runs,
// because the node would get services in the middle of it.
func (l *leader) release(ctx context.Context, node string) error {
	l.stopClients()
	if !l.roll.Node(node).Standby {
		return nil
	}
	st, err := api.GetStatus.Call(ctx, l.daemons)
	if err != nil || st.Node(node) == nil { // A node that was removed from the cluster has no standby to end.
		return err
	}
	answer, err := ask(ctx, l.env, node, l.order(verbLook))
	if answer.Running {
		return fmt.Errorf("the command is still running on %s: wait for it to finish, "+
			`or run "systemctl stop %s" there`, node, commandUnit)
	}
	if err != nil && st.Node(node).Online { // An offline node cannot answer, and must not prevent the abort.
		return err
	}
	return l.endStandby(ctx, node)
}

// drainer returns the drain, which writes its progress into the roll's log.
func (l *leader) drainer() drain.Drainer {
	return drain.Drainer{
		Daemons: l.daemons, Clock: l.env.Clock, Limit: l.limit,
		Progress: func(line string) { l.run.Sayf("  %s", line) },
	}
}

// order returns a request to a node. Its Token names this leader's term, which ends when another one takes over.
func (l *leader) order(v verb) Order {
	o := l.run.Operation()
	return Order{
		Verb: v, Reboot: l.roll.Reboot, Token: longop.TokenOf(o),
		job: job{ID: o.ID, Attempt: o.Attempt, Command: l.roll.Command, By: o.By},
	}
}

// takeSnapshot asks this node's daemons for the state of the cluster.
func takeSnapshot(ctx context.Context, env platform.Env) (snapshot, error) {
	f, err := status.Facts(ctx, env, lookLimit)
	if err != nil || f.Status == nil {
		return snapshot{}, cmp.Or(err, f.Engine, f.RGManager) // These fields say why a source has not answered.
	}
	return snapshot{f.Status, statuspage.Judge(f)}, nil
}

// retry calls try until it returns nil or a fatal error, or until limit has passed.
func retry(ctx context.Context, clock platform.Clock, limit time.Duration, try func() error) (err error) {
	pause := func(waited time.Duration) time.Duration { return min(max(firstPause, waited/10), lookEvery) }
	for range platform.PollPaced(ctx, clock, pause, limit) {
		err = try()
		if err == nil {
			return nil
		}
		if end, isFatal := errors.AsType[fatal](err); isFatal && ctx.Err() == nil {
			return end.error
		}
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return timeout{fmt.Errorf("after %v, %w", phrase.Duration(limit), err)}
}

// await is retry for a check of the cluster, and reports what it is waiting for. It calls observe before each check,
// so the roll cannot go on to its next step after a service has failed.
func (l *leader) await(ctx context.Context, limit time.Duration, check func(snapshot) error) error {
	began, reminder := l.env.Clock.Now(), firstReminder
	return retry(ctx, l.env.Clock, limit, func() error {
		s, err := l.observe(ctx)
		if err == nil {
			err = check(s)
		}
		waiting := err != nil && !errors.As(err, new(fatal))
		if waiting && l.env.Clock.Now().Sub(began) > reminder {
			l.remind(reminder, err)
			reminder += min(reminder, maxReminderPause)
		}
		return err
	})
}

// remind says what a wait is still waiting for.
func (l *leader) remind(waited time.Duration, why error) {
	if s, ok := errors.AsType[settling](why); ok {
		l.run.Sayf("  Watching the services (%s).", s.progress())
		return
	}
	l.run.Sayf("  Still waiting after %s: %s.", phrase.Duration(waited), strings.TrimSuffix(why.Error(), "."))
}

// whileLooking makes a request that may block, and keeps looking at the cluster. A reason to stop cancels the request,
// and is returned as a fatal error.
func (l *leader) whileLooking(ctx context.Context, request func(context.Context) error) error {
	asking, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() {
		defer cancel()
		done <- request(asking)
	}()
	for l.env.Clock.Sleep(asking, lookEvery) == nil {
		_, err := l.observe(ctx)
		if errors.As(err, new(fatal)) {
			cancel()
			<-done
			return err
		}
	}
	return <-done
}

// observe takes a snapshot, updates the record of moves, and notes the services that have failed. A failed service or
// a lost node is a fatal error. If the roll is already stopping, observe instead moves the failed services back.
func (l *leader) observe(ctx context.Context) (snapshot, error) {
	if ctx.Err() != nil {
		return snapshot{}, fatal{context.Cause(ctx)}
	}
	s, err := takeSnapshot(ctx, l.env)
	if err != nil {
		return s, err
	}
	reasonToStop := s.othersOnline(l.roll.Current().Name)
	if s.page.Complete { // rgmanager has answered.
		err = l.follow(ctx, s)
		if err != nil {
			return s, err
		}
		l.found = l.monitor.assess(l.env.Clock.Now(), s, l.roll, l.clientFaults(), l.unserved(s))
		for _, f := range slices.Concat(l.found.failing, l.found.recovered) {
			reasonToStop = cmp.Or(reasonToStop, f.error)
			l.blame(f.services...)
		}
	}
	if l.stopping != nil {
		l.stopping.unfinished = l.fallBack(ctx, s)
	} else if reasonToStop != nil {
		return s, fatal{reasonToStop}
	}
	return s, nil
}

// follow notes the moves of services, and gives the clients and the monitor each new version of cluster.conf.
func (l *leader) follow(ctx context.Context, s snapshot) error {
	if l.monitor.set == nil || s.st.ConfigVersion != l.seen.st.ConfigVersion {
		set, err := loadServices(ctx, l.env)
		if err != nil {
			return err
		}
		l.monitor.set, l.seen = set, s // restartClients reads both.
		l.restartClients(ctx, idlePause)
	}
	l.seen = s
	starting := slices.ContainsFunc(s.st.Services, func(service api.Service) bool {
		return service.Health.State == api.HealthPending
	})
	if starting && l.stopping == nil {
		l.lastMove = l.env.Clock.Now() // A slow start must not use up the time for which a service is watched.
	}
	r := l.roll
	n := r.Current()
	for i, was := range r.Services {
		service := s.st.Service(was.Name)
		if service == nil || service.OwnerName == was.Owner {
			continue
		}
		// A service that returns by itself to the rejoining node prefers it. If the service fails later, windDown has
		// to put that node back on standby to keep the service away.
		failedBack := n.Step == StepRejoin && service.OwnerName == n.Name
		if failedBack && was.Prefers != n.Name {
			r.Services[i].Prefers = n.Name
			l.run.Update()
		}
		if service.State == api.ServiceStarted || service.Wait.For == api.WaitForHealth {
			l.lastMove = l.env.Clock.Now()
			r.Services[i].Owner, r.Services[i].Moves = service.OwnerName, was.Moves+1
			l.run.Update()
			l.run.Sayf("  %s has moved from %s to %s.", status.Short(service.Name), was.Owner, service.OwnerName)
		}
	}
	return nil
}

// commit changes the record of the node whose turn it is. What is about to be done to a node is recorded first.
func (l *leader) commit(ctx context.Context, change func(*Node)) error {
	n := l.roll.Current()
	change(n)
	l.run.SetDetail(activities[n.Step] + " " + n.Name)
	return l.run.Save(ctx)
}

// activities say in "haobox status" what is being done to a node.
var activities = map[Step]string{
	StepDrain: "draining", StepCommand: "running the command on", StepReboot: "rebooting", StepRejoin: "checking",
}
