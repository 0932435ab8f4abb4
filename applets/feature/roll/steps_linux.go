// This file has the steps of one node's turn in a rolling update:
//  1. drain puts the node on standby, and waits until its services work on other nodes.
//  2. runCommand and reboot update the node.
//  3. rejoin ends the standby once the node works and can be fenced.
//
// They run on the leader, which is another node. The leader records each step before it acts, so that a stopped roll
// can be resumed. A node is "done" when its turn is over. A move has "held" when the service has kept working for a
// while.
//
// Most steps are built on leader.await, which repeats a check on new snapshots of the cluster until the check returns
// nil or the time is up. An error of the type fatal ends that wait at once. The "clients" belong to the leader: they
// send requests to the services, to see whether those serve.
//
// whileLooking makes a request that may block, and cancels it if the cluster meanwhile gives a reason to stop. l.seen
// is the last snapshot, and l.found what was concluded from it. l.limit is the administrator's limit for each wait,
// and briefLimit a short one for what takes seconds. A "member" is a node that is online.

package roll

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/feature/drill"
	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/node/maintenance"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/platform"
)

const (
	// servedFor is how long all clients must have been served before the roll goes on. Our choice.
	servedFor = time.Second
	// quietFor is how long a failback or an instance gets to begin after a standby has ended. Our choice.
	quietFor = 2 * time.Second
	// joinProofLimit is how long fenced gets to prove the fencing of a node that has joined. Our choice: it takes a
	// few calls to z/VM.
	joinProofLimit = 5 * time.Second
	// shownLines is how much of the output of a command that has failed is shown. Our choice.
	shownLines = 10
)

// rollNode takes a node through the steps that it has not completed. The record only says where to begin: each step
// looks at the node and the cluster before it acts.
func (l *leader) rollNode(ctx context.Context, node string) error {
	r := l.roll
	turn := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.Name == node })
	l.run.Sayf("%s (%d of %d)", node, turn+1, len(r.Nodes))
	l.leftAt = time.Time{}
	steps := []func(context.Context, string) error{
		l.skipFinishedReboot, l.retryStranded, l.drain, l.runCommand, l.reboot, l.rejoin,
	}
	for _, step := range steps {
		err := step(ctx, node)
		if err != nil {
			return err
		}
	}
	l.run.Sayf("  %s is done.", node)
	l.stopClients()
	r.Nodes[turn].Step = StepDone
	return nil
}

// past reports whether the node whose turn it is has completed a step.
func (l *leader) past(step Step) bool {
	steps := []Step{StepPending, StepDrain, StepCommand, StepReboot, StepRejoin}
	return slices.Index(steps, l.roll.Current().Step) > slices.Index(steps, step)
}

// ask sends a node a request of this roll. A refusal is fatal. Other errors may be temporary, so await retries.
func (l *leader) ask(ctx context.Context, node string, v verb) (Report, error) {
	q := l.order(v)
	q.BootID = l.roll.Current().BootID
	var answer Report
	err := l.whileLooking(ctx, func(ctx context.Context) (err error) {
		answer, err = ask(ctx, l.env, node, q)
		return err
	})
	if errors.As(err, new(refusal)) {
		return answer, fatal{err}
	}
	return answer, err
}

// skipFinishedReboot skips to the step rejoin if an earlier attempt told the node to reboot, and the node has done so.
func (l *leader) skipFinishedReboot(ctx context.Context, node string) error {
	before := l.roll.Current()
	if before.Step != StepReboot || before.BootID == "" {
		return nil
	}
	err := l.awaitReboot(ctx, node)
	if errors.As(err, new(stillUp)) {
		return nil
	}
	if err != nil {
		return err
	}
	return l.commit(ctx, func(n *Node) { n.Step = StepRejoin })
}

// awaitReboot waits for a node that may be rebooting. The error is a stillUp if it turns out not to be.
func (l *leader) awaitReboot(ctx context.Context, node string) error {
	return l.await(ctx, l.limit, func(s snapshot) error {
		err := l.rebooted(ctx, s, node)
		if errors.As(err, new(stillUp)) {
			return fatal{err}
		}
		return err
	})
}

// lookAtMember returns the report of a node that is a member, and is not shutting down.
func (l *leader) lookAtMember(ctx context.Context, s snapshot, node string) (Report, error) {
	n := s.st.Node(node)
	if n == nil || !n.Online {
		return Report{}, fmt.Errorf("%s has not come back", node)
	}
	now, err := l.ask(ctx, node, verbLook)
	if err == nil && now.ShuttingDown {
		err = fmt.Errorf("%s is still shutting down", node)
	}
	return now, err
}

// askDrain says what the standby of a node would do now.
func askDrain(ctx context.Context, env platform.Env, node string) (whatif.Answer, error) {
	a, _, err := status.WhatIf(ctx, env, "standby "+node)
	return a, err
}

// approveDrain checks that the standby of a node would do no harm that the administrator has not accepted. It stores
// the services that are expected to stop in Node.Stops.
func (l *leader) approveDrain(ctx context.Context, s snapshot, node string) error {
	drain, err := askDrain(ctx, l.env, node)
	if err == nil {
		err = s.mayDrain(l.roll, drain)
	}
	if errors.As(err, new(unaccepted)) && s.healthy() == nil { // In an unhealthy cluster, the harm may be temporary.
		return fatal{err}
	}
	if err == nil && !s.st.Node(node).Standby {
		l.roll.Current().Stops = s.stopped(l.roll, drain)
	}
	return err
}

// move is a service and the node that it is sent to.
type move struct{ service, to string }

// retryStranded handles a resumed roll in which a service failed earlier on a node that is done. Predictions rule that
// node out until the service has run there again, so the drain would be refused forever. The administrator who resumes
// the roll is assumed to have repaired the node, so retryStranded tries the move explicitly.
func (l *leader) retryStranded(ctx context.Context, node string) error {
	if l.past(StepDrain) {
		return nil
	}
	drain, _ := askDrain(ctx, l.env, node) // The step drain asks again, and reports an error.
	for _, service := range stranded(drain) {
		err := l.await(ctx, min(l.limit, briefLimit), snapshot.healthy)
		if err != nil {
			return err
		}
		m := l.findRetry(ctx, service, node)
		if m.service == "" {
			continue
		}
		l.run.Sayf("  Trying %s on %s again.", status.Short(service), m.to)
		l.restartClients(ctx, drill.RequestEvery)
		to := l.seen.st.Node(m.to)
		err = l.whileLooking(ctx, func(ctx context.Context) error {
			return l.requestMove(ctx, moveAction(m.service), m.service, to)
		})
		if err == nil {
			err = l.await(ctx, l.limit, func(s snapshot) error { return s.allRun(l.roll) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findRetry returns the move of a service, or of one that it has to run with, that brings it from a node to one that
// is done. It returns the zero value if there is none.
func (l *leader) findRetry(ctx context.Context, service, node string) move {
	st := l.seen.st
	stuck := st.Service(service)
	if stuck == nil || stuck.OwnerName != node {
		return move{}
	}
	for _, to := range destinations(l.roll, st) {
		for _, candidate := range append([]api.Service{*stuck}, movable(st, node)...) {
			plan, err := api.GetPlan.Call(ctx, l.daemons,
				api.PlanRequest{Event: moveAction(candidate.Name) + " " + candidate.Name + " " + to})
			if err == nil && movesCleanly(plan, service, node, to) {
				return move{candidate.Name, to}
			}
		}
	}
	return move{}
}

// drain checks that the cluster can lose the node, moves its services, and waits until they have held. A resumed roll
// repeats it until the reboot is over, because the command and the reboot both need a node without services.
func (l *leader) drain(ctx context.Context, node string) error {
	if l.past(StepReboot) {
		return nil
	}
	var member api.Node
	err := l.await(ctx, min(l.limit, briefLimit), func(s snapshot) error {
		err := l.approveDrain(ctx, s, node)
		if err != nil {
			return err
		}
		member = *s.st.Node(node)
		// An earlier attempt has drained the node. Its clone instances are stopped, so healthy would always fail.
		if member.Standby && l.roll.Current().Standby {
			return nil
		}
		return s.healthy()
	})
	if err != nil {
		return err
	}
	for i, service := range l.roll.Services {
		l.roll.Services[i].Home = service.Owner // Home is where the service was when this turn began.
	}
	err = l.commit(ctx, func(n *Node) {
		n.Standby = n.Standby || !member.Standby // The roll owns the standby, unless a person has set it before.
		if n.Step == StepPending {
			n.Step = StepDrain
		}
	})
	if err != nil {
		return err
	}
	l.run.Sayf("  The cluster can lose %s. Putting it on standby.", node)
	l.restartClients(ctx, drill.RequestEvery)
	err = l.steer(ctx, node)
	if err == nil { // Those moves have changed what the standby does.
		err = l.await(ctx, min(l.limit, briefLimit), func(s snapshot) error { return l.approveDrain(ctx, s, node) })
	}
	if err == nil {
		err = l.run.Save(ctx)
	}
	if err != nil {
		return err
	}
	err = l.whileLooking(ctx, func(ctx context.Context) error {
		const temporary = false // The standby must outlast the reboot.
		_, err := l.drainer().Drain(ctx, &member, temporary)
		return err
	})
	if err != nil {
		return err
	}
	return l.settle(ctx, func(s snapshot) error { return s.drained(l.roll, node) })
}

// steer saves services a second move. The standby might send a service to a node whose turn is still to come, so steer
// first moves that service to a node that is done. It leaves a service to rgmanager if moving it alone would interrupt
// another service.
//
// steer also waits until the instances on the last node have held, because the standby stops those of this one.
// Meanwhile it moves the services that do not need them, so that their own watch runs at the same time.
func (l *leader) steer(ctx context.Context, node string) error {
	tried := map[string]bool{}
	for {
		var s snapshot
		err := l.await(ctx, l.limit, func(now snapshot) error { s = now; return now.allRun(l.roll) })
		if err != nil {
			return err
		}
		service, to, err := l.nextMove(ctx, s.st, node, tried)
		switch {
		case err != nil:
			return err
		case service != "":
			tried[service] = true
			err = l.whileLooking(ctx, func(ctx context.Context) error {
				return l.requestMove(ctx, moveAction(service), service, s.st.Node(to))
			})
		case l.watchedInstances() != nil:
			l.run.Sayf("  Watching the services: %v.", l.found.instances())
			err = l.await(ctx, l.limit+DefaultSettle, func(s snapshot) error {
				return cmp.Or(s.allRun(l.roll), l.found.instances())
			})
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// watchedInstances returns the instances that the roll waits for. With a fixed time for each move, there are none.
func (l *leader) watchedInstances() []watchedInstance {
	if !l.roll.Adaptive {
		return nil
	}
	return l.found.watched
}

// requestMove has a service relocated or migrated, and waits for the result. Any goroutine may call it.
func (l *leader) requestMove(ctx context.Context, action, service string, to *api.Node) error {
	a, err := api.RequestService.Call(ctx, l.daemons.WithLimit(l.limit),
		api.Request{Service: service, Action: action, Target: to.ID})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		err = timeout{err}
	case err == nil && a.Code == api.ResultOK:
		return nil
	case err == nil:
		err = errors.New(a.Refusal())
	}
	return fmt.Errorf("move %s to %s: %w", status.Short(service), to.Name, err)
}

// nextMove returns the next move of steer, or no service. It chooses a service on node that:
//   - the standby would send to a node whose turn is still to come, or that can go ahead while instances are watched;
//   - can move cleanly to a node that is done, and would not rely on such an instance there;
//   - is not affected by the move of another service, and has not been tried.
func (l *leader) nextMove(
	ctx context.Context, st *api.Status, node string, tried map[string]bool,
) (service, to string, err error) {
	standby, err := api.GetPlan.Call(ctx, l.daemons, api.PlanRequest{Event: "standby " + node})
	if err != nil {
		return "", "", fmt.Errorf("ask rgmanager what would move: %w", err)
	}
	// dependents are the services that the move of another would affect. targets has the new node of each candidate.
	dependents, targets, watched := map[string]bool{}, map[string]string{}, l.watchedInstances()
	for _, g := range movable(st, node) {
		after := (&api.Status{Services: standby.After}).Service(g.Name)
		wouldMoveTwice := after != nil && awaitsTurn(l.roll, after.OwnerName)
		for _, to := range destinations(l.roll, st) {
			plan, err := api.GetPlan.Call(ctx, l.daemons,
				api.PlanRequest{Event: moveAction(g.Name) + " " + g.Name + " " + to})
			if err != nil {
				return "", "", fmt.Errorf("ask rgmanager where %s could run: %w", status.Short(g.Name), err)
			}
			for _, other := range plan.Others {
				dependents[other.Service] = true
			}
			goesAhead := watched != nil && after != nil && after.OwnerName == to
			safe := !l.monitor.wouldRelyOn(watched, g.Name, to, len(plan.Others) > 0)
			if (wouldMoveTwice || goesAhead) && safe && movesCleanly(plan, g.Name, node, to) {
				targets[g.Name] = to
				break
			}
		}
	}
	for _, g := range movable(st, node) {
		eligible := !dependents[g.Name] && !tried[g.Name]
		if eligible && targets[g.Name] != "" {
			return g.Name, targets[g.Name], nil
		}
	}
	return "", "", nil
}

// settling is the result of a check while the services are fine, but have to be watched for longer.
type settling struct{ passed, total time.Duration }

func (s settling) Error() string {
	return "the services are still being watched (" + s.progress() + ")"
}

func (s settling) progress() string {
	return fmt.Sprintf("%.0f of %.0f s", s.passed.Seconds(), s.total.Seconds())
}

// settle waits until a check passes and all clients are served, and until the last move has held.
func (l *leader) settle(ctx context.Context, check func(snapshot) error) (err error) {
	well := func(s snapshot) error {
		if err := check(s); err != nil {
			return err
		}
		return l.served(s)
	}
	defer func() {
		// The clients can slow down now. After an error they keep their pace, because services may have to move back.
		if err == nil {
			l.restartClients(ctx, idlePause)
		}
	}()
	err = l.await(ctx, l.limit, well)
	if err != nil {
		return err
	}
	hold := time.Duration(l.roll.SettleSeconds) * time.Second
	switch missing := l.holding(); {
	case l.checkHeld(hold) == nil:
		return nil
	case !l.roll.Adaptive:
		l.run.Sayf("  Watching the services for %v.", phrase.Duration(hold))
	case missing != nil:
		l.run.Sayf("  Watching the services: %v.", missing)
	}
	return l.await(ctx, l.limit+hold, func(s snapshot) error {
		if err := l.checkHeld(hold); err != nil {
			return err
		}
		return well(s)
	})
}

// checkHeld returns nil if the last move has held, and otherwise what is still awaited. A move has held after the time
// hold. An adaptive roll goes by evidence instead, once quietFor has passed: it waits only while some service has yet
// to show that it works on its node.
func (l *leader) checkHeld(hold time.Duration) error {
	switch quiet := l.env.Clock.Now().Sub(l.lastMove); {
	case l.roll.Adaptive && quiet >= quietFor:
		return l.holding()
	case quiet < hold:
		return settling{quiet, hold}
	}
	return nil
}

// holding says which service has yet to show that it works on its node, or is nil. The instances of a node that has
// rejoined are left to steer, if another turn follows.
func (l *leader) holding() error {
	n, nodes := l.roll.Current(), l.roll.Nodes
	if n.Step == StepRejoin && n.Name != nodes[len(nodes)-1].Name {
		return l.found.holding
	}
	return cmp.Or(l.found.holding, l.found.instances())
}

// runCommand has the node run the command, and waits for the result. It never ends the command: a package manager
// that is killed leaves more damage than one that hangs.
func (l *leader) runCommand(ctx context.Context, node string) error {
	r := l.roll
	if len(r.Command) == 0 || l.past(StepCommand) {
		return nil
	}
	err := l.commit(ctx, func(n *Node) { n.Step = StepCommand })
	if err != nil {
		return err
	}
	l.run.Sayf("  Running %s.", shell.Join(r.Command))
	journal := fmt.Sprintf(`"journalctl -u %s" on %s`, commandUnit, node)
	var now Report
	next := verbRun
	err = l.await(ctx, l.limit, func(snapshot) (err error) {
		now, err = l.ask(ctx, node, next)
		if err == nil && now.Running {
			// The running command may belong to an earlier attempt. Its result counts, so do not start another.
			next = verbLook
			err = fmt.Errorf("the command is still running on %s", node)
		}
		return err
	})
	switch {
	case now.Running && errors.As(err, new(timeout)):
		return fmt.Errorf(`%w (%s shows its output, and "systemctl stop %s" there ends it)`, err, journal, commandUnit)
	case err != nil:
		return err
	case now.Result == nil:
		return fmt.Errorf("the command left no result: %s has restarted in the meantime, or its disk is full (see %s)",
			node, journal)
	case now.Result.Failure != "":
		lines := strings.FieldsFunc(now.Result.Output, func(c rune) bool { return c == '\n' || c == '\r' })
		for _, line := range lines[max(0, len(lines)-shownLines):] {
			l.run.Sayf("  %s| %s", node, strings.ToValidUTF8(line, "?"))
		}
		return fmt.Errorf("the command %s on %s (see %s)", now.Result.Failure, node, journal)
	}
	return nil
}

// reboot checks once more that the node may go, because the command may have run for a long time. It then waits until
// the node answers with another boot ID.
func (l *leader) reboot(ctx context.Context, node string) error {
	if !l.roll.Reboot || l.past(StepReboot) {
		return nil
	}
	// A recorded boot ID means that the order may have been sent, so it stays empty until the node is ready for that.
	err := l.commit(ctx, func(n *Node) { n.Step, n.BootID = StepReboot, "" })
	if err != nil {
		return err
	}
	var before Report
	err = l.await(ctx, l.limit, func(s snapshot) (err error) {
		before, err = l.lookAtMember(ctx, s, node)
		if err != nil {
			return err
		}
		return s.drained(l.roll, node)
	})
	if err == nil {
		err = l.commit(ctx, func(n *Node) { n.BootID = before.BootID })
	}
	if err != nil {
		return err
	}
	l.run.Sayf("  Rebooting %s.", node)
	l.daemons.NoteRequest(ctx, api.RequestNote{Action: api.ActionReboot, Node: node})
	// Repeat the order until the node acknowledges it, but only while the node is still drained. The order names the
	// boot ID, so a node that has rebooted ignores a repetition.
	acknowledged := false
	return l.await(ctx, l.limit, func(s snapshot) error {
		if !acknowledged && s.drained(l.roll, node) == nil {
			_, err := l.ask(ctx, node, verbReboot)
			if errors.As(err, new(fatal)) { // Any other error may be the shutdown itself.
				return err
			}
			acknowledged = err == nil
		}
		return l.rebooted(ctx, s, node)
	})
}

// rebooted checks that the node whose turn it is has come back from the reboot that is recorded.
func (l *leader) rebooted(ctx context.Context, s snapshot, node string) error {
	if n := s.st.Node(node); n != nil && !n.Online && l.leftAt.IsZero() {
		l.leftAt = l.env.Clock.Now()
	}
	now, err := l.lookAtMember(ctx, s, node)
	if err == nil && now.BootID == l.roll.Current().BootID {
		return stillUp{fmt.Errorf("%s has not rebooted", node)}
	}
	return err
}

// stillUp is the error about a node that was to reboot, and is not even shutting down.
type stillUp struct{ error }

// rejoin gives the node services again once it works and can be fenced, and waits until the cluster is healthy.
func (l *leader) rejoin(ctx context.Context, node string) error {
	err := l.commit(ctx, func(n *Node) { n.Step = StepRejoin })
	if err != nil {
		return err
	}
	err = l.await(ctx, l.limit, func(s snapshot) error {
		_, err := l.lookAtMember(ctx, s, node) // The command itself may have begun a shutdown.
		if err != nil {
			return err
		}
		return s.joined(node)
	})
	if err == nil {
		err = l.proveFencing(ctx, node)
	}
	if err != nil {
		return err
	}
	l.run.Sayf("  %s is a member, and its fencing is proven. Waiting until the cluster is healthy.", node)
	l.restartClients(ctx, drill.RequestEvery)
	err = l.endStandby(ctx, node)
	if err != nil {
		return err
	}
	l.lastMove = l.env.Clock.Now() // Its instances start, and a service may fail back without notice.
	return l.settle(ctx, func(s snapshot) error {
		if err := s.allRun(l.roll); err != nil {
			return err
		}
		if err := s.healthy(); err != nil {
			return err
		}
		return s.canFence(node)
	})
}

// awaitJoinProof waits for the proof that fenced makes by itself when a node has joined.
func (l *leader) awaitJoinProof(ctx context.Context, node string) error {
	return retry(ctx, l.env.Clock, joinProofLimit, func() error {
		proofs, err := api.GetProofs.Call(ctx, l.daemons)
		if err != nil {
			return err
		}
		return provenSince(proofs, node, l.leftAt, l.env.Clock.Now())
	})
}

// proveFencing needs a proof that is not older than the reboot. It asks the fence devices only if fenced does not,
// because the logins take turns.
func (l *leader) proveFencing(ctx context.Context, node string) error {
	if l.awaitJoinProof(ctx, node) == nil {
		s, err := takeSnapshot(ctx, l.env)
		if err == nil && s.canFence(node) == nil {
			return nil
		}
	}
	return l.await(ctx, min(l.limit, briefLimit), func(snapshot) error {
		err := l.whileLooking(ctx, func(ctx context.Context) error {
			const insist = false // Repeating a refused password could lock the account.
			_, err := l.run.Node.ProveFencing(ctx, node, insist)
			return err
		})
		if err != nil {
			return fmt.Errorf("prove the fencing of %s: %w", node, err)
		}
		s, err := takeSnapshot(ctx, l.env)
		if err != nil {
			return err
		}
		return s.canFence(node)
	})
}

// endStandby ends the standby of a node, unless that is a person's.
func (l *leader) endStandby(ctx context.Context, node string) error {
	if !l.roll.Node(node).Standby {
		return nil
	}
	err := retry(ctx, l.env.Clock, briefLimit, func() error {
		return maintenance.EndStandby(ctx, l.env, node)
	})
	if err != nil {
		return fmt.Errorf("end the standby of %s: %w", node, err)
	}
	l.roll.Node(node).Standby = false
	return l.run.Save(ctx)
}
