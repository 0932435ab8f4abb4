// This file switches a partition of IBM Z off and on. The HMC runs each operation as an asynchronous job, but only the
// partition's status counts as proof. A machine (CPC) in classic mode has the operations deactivate, activate and
// load; one with Dynamic Partition Manager (DPM) has stop and start. A "plug" names one partition.
//
// The "ledger" records the requests to switch a partition off whose outcome is unknown, also those of earlier runs.
// The agent does not switch a partition on while such a request may still switch it off again.

package hmc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/agentproto/permit"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/platform"
)

const (
	// firstPause is the first pause between two polls. Each is twice the last, up to stonith_status_sleep. Our choice.
	firstPause = 50 * time.Millisecond
	// lagLimit is how long the status may lag behind an operation that has failed or got no answer. It is twice the
	// 5 s that zhmcclient reports.
	lagLimit = 10 * time.Second
	// maxTurns bounds the operations and waits that switch a partition once. Source: IBM's Ansible modules.
	maxTurns = 10
)

// errLate means that a wait has reached its limit.
var errLate = errors.New("gave up")

// power does on, off or reboot. Several plugs are parts of one node: a reboot switches all off before it switches
// any on. already says that there was nothing to do.
func (r *request) power(ctx context.Context) (already bool, err error) {
	already = true
	r.ledger = agentproto.NewLedger(r.env, r.values)
	each := func(s *session, do func(*session, context.Context, plug) (bool, error)) error {
		for _, name := range r.plugs {
			changed, err := do(s, ctx, name)
			already = already && !changed
			if err != nil {
				return err
			}
		}
		return nil
	}
	// After an error, ask runs this function again at the next HMC. That is safe, because switchOff and switchOn first
	// read the status. A reboot returns no error once all plugs were off, so it never stops a new boot.
	err = r.ask(ctx, func(s *session) error {
		if r.action == agentproto.On {
			return each(s, (*session).switchOn)
		}
		err := each(s, (*session).switchOff)
		if err != nil || r.action == agentproto.Off {
			return err
		}
		err = each(s, (*session).switchOn)
		if err != nil { // All were off, so the reboot has fenced.
			r.log.NotSwitchedOn(err)
		}
		return nil
	})
	return already, err
}

// switchOff returns no error only after it has seen the status "off". changed says that it was not off before.
func (s *session) switchOff(ctx context.Context, name plug) (changed bool, err error) {
	p, err := s.find(ctx, name)
	if err != nil || p.state() == off {
		return false, err
	}
	err = s.reach(ctx, p, off)
	if errors.Is(err, errLate) {
		err = failure{agentproto.WaitingOff, err}
	}
	return true, err
}

// switchOn starts a partition, and tries again retry_on times. changed says that it was not running before.
func (s *session) switchOn(ctx context.Context, name plug) (changed bool, err error) {
	for left := s.values.Int("retry_on"); ; left-- {
		p, err := s.find(ctx, name)
		if err != nil || p.state() == running {
			return changed, err
		}
		// AwaitOn waits until the ledger has no open "off". With deferOn it does not wait, and leaves the start to the
		// caller of the agent.
		deferOn := s.action == agentproto.Reboot && s.values.Bool(agentproto.DeferOn)
		err = s.ledger.AwaitOn(ctx, s.env.Clock, s.log, p.plug().String(), deferOn)
		if err != nil {
			return changed, err
		}
		changed, err = true, s.reach(ctx, p, running)
		if errors.Is(err, errLate) {
			err = failure{agentproto.WaitingOn, err}
		}
		if err == nil || left == 0 || isFinal(err) {
			return changed, err
		}
		s.log.Debug(err.Error())
	}
}

// reach takes a partition to the state off or running. In each turn, its status decides the next operation. One is not
// always enough: a stop may end in "terminated", which needs another.
func (s *session) reach(ctx context.Context, p partition, goal state) (err error) {
	for range maxTurns {
		op := s.nextOperation(p, goal)
		p, err = s.change(ctx, p, op)
		switch {
		case err != nil, op.detach, p.state() == goal:
			return err
		case op.boots: // A further turn would stop and start it again and again.
			return fmt.Errorf("%s: %w, because %s", op.name, errLate, p)
		}
	}
	return fmt.Errorf("%w after %d turns, and %s", errLate, maxTurns, p)
}

// operation is a change of a partition's state.
type operation struct {
	// name is the last part of its path. It is "" if somebody else's operation is under way, and only has to end.
	name string
	// stops says that it switches the partition off, and boots that it starts the operating system.
	stops, boots bool
	// detach says that it is done as soon as the HMC has accepted it.
	detach bool
}

// nextOperation returns what brings a partition closer to a state that it does not have.
func (s *session) nextOperation(p partition, goal state) operation {
	boot := func(name string) operation {
		detach := s.action == agentproto.Reboot && s.values.Bool("skip_wait_on")
		return operation{name: name, boots: true, detach: detach}
	}
	switch {
	case p.state() == changing:
		return operation{}
	case p.cpc.DPM && p.state() == off:
		return boot("start")
	case p.cpc.DPM: // Only a partition that is off can be started.
		return operation{name: "stop", stops: true}
	case goal == off:
		return operation{name: "deactivate", stops: true}
	case p.state() == halted:
		return boot("load")
	case s.values.Bool("load_on_activate"):
		return boot("activate")
	}
	return operation{name: "activate"}
}

// hasEnded reports whether a partition that was as before shows the end of the operation.
func (op operation) hasEnded(before, p partition) bool {
	if op.boots && !p.cpc.DPM { // An LPAR is "not-operating" until its system is loaded.
		return p.state() == running
	}
	return p.state() != changing && p.Status != before.Status
}

// change sends an operation, and polls the partition until its status shows that this has ended, in whatever way. The
// result of the job proves nothing: a job can succeed before the status changes, and fail because somebody else was
// faster. After an attempt has failed:
//
//   - If the password or the permission was refused, change returns at once.
//   - If the HMC was busy, change sends the operation again after the next poll.
//   - Otherwise it polls for lagLimit, because the attempt may have worked. Then it sends the operation again if the
//     HMC had not answered or had seen another status, and gives up if the HMC had reported an error.
func (s *session) change(ctx context.Context, p partition, op operation) (partition, error) {
	before, limit := p, s.limit("power_timeout")
	if agentproto.Unlimited(s.env, s.values) {
		limit = unlimited
	}
	clock := platform.StartStopwatch(s.env.Clock, limit)
	defer clock.Stop()
	var (
		accepted  bool      // The HMC has accepted the operation, so it is not sent again.
		failed    error     // It says why the last attempt has failed.
		pollUntil time.Time // Until then, the status may still show that the last attempt has worked.
	)
	deadline := clock.Now().Add(limit)
	for pause := s.pauses(); !op.hasEnded(before, p); {
		due := !clock.Now().Before(pollUntil) && p.state() != changing
		switch {
		case !clock.Now().Before(deadline):
			return p, op.lateError(p, limit, failed)
		case due && accepted && op.name == "stop":
			return p, nil // It has ended in the status in which it began, as it may with "terminated".
		case due && failed != nil && !mayRepeat(failed):
			return p, failed
		case due && !accepted && p.Status == before.Status:
			if op.stops {
				// fenced confirms that the node still has to be fenced. That wait does not count toward the limit.
				asked := clock.Now()
				if fault := permit.Await(ctx, s.env); fault != nil {
					return p, fault
				}
				deadline = deadline.Add(clock.Now().Sub(asked))
			}
			began := clock.Now()
			failed = s.operate(ctx, p, op)
			accepted = failed == nil
			if accepted && op.detach {
				return p, nil
			}
			if isFinal(failed) {
				return p, failed
			}
			pollUntil = clock.Now().Add(lagLimit)
			switch {
			case accepted: // The job had its own limit, so its time does not count toward this one.
				deadline, pause = deadline.Add(clock.Now().Sub(began)), s.pauses()
			case codeOf(failed) == codeBusy:
				pollUntil = clock.Now() // A busy HMC has done nothing, so there is no result to wait for.
			}
		}
		err := pause(ctx)
		if err == nil {
			p, err = s.find(ctx, before.plug())
		}
		if err != nil {
			return p, err
		}
	}
	return p, nil
}

// lateError says that the partition has not reached its state within limit. failed is the error of the last attempt,
// or nil.
func (op operation) lateError(p partition, limit time.Duration, failed error) error {
	if failed != nil {
		return fmt.Errorf("%w after %v, and %s: %w", errLate, phrase.Duration(limit), p, failed)
	}
	return fmt.Errorf("%s: %w after %v, and %s; see power_timeout",
		cmp.Or(op.name, "wait"), errLate, phrase.Duration(limit), p)
}

// mayRepeat reports whether an operation is sent again after it has failed in this way.
func mayRepeat(err error) bool {
	return codeOf(err) == codeBusy || codeOf(err) == codeWrongState || isSilence(err)
}

// isFinal reports whether it is useless to watch the status after this failure of an operation.
func isFinal(err error) bool { return errors.Is(err, errRefused) || codeOf(err) == codeNoPermission }

// pauses returns a function that sleeps a little longer each time.
func (s *session) pauses() func(context.Context) error {
	next, longest := firstPause, max(s.values.Duration("stonith_status_sleep"), firstPause)
	return func(ctx context.Context) error {
		pause := next
		next = min(2*next, longest)
		return s.env.Clock.Sleep(ctx, pause)
	}
}

// operate sends an operation, and waits for its job.
func (s *session) operate(ctx context.Context, p partition, op operation) error {
	var body any
	if !p.cpc.DPM {
		body = map[string]bool{"force": true} // Without it, the HMC spares an LPAR that is operating.
	}
	var answer struct {
		Job string `json:"job-uri"`
	}
	// An "off" that gets no answer may still be executed, and could hit the partition's next boot. So it stays open in
	// the ledger, which delays the next "on". An "off" that was accepted needs no such entry, because the HMC refuses
	// other operations until its job ends.
	endRequest := func(staysOpen bool) {}
	if op.stops {
		endRequest = s.ledger.Begin(agentproto.Off, p.plug().String(), s.limit("read_timeout"))
	}
	err := s.call(ctx, "POST", p.URI+"/operations/"+op.name, body, &answer)
	staysOpen := errors.Is(err, errNoAnswer)
	endRequest(staysOpen)
	followsJob := !op.detach && s.values.Duration("operation_timeout") > 0
	if err == nil && followsJob {
		err = s.awaitJob(ctx, answer.Job)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w", op.name, p.plug(), err)
	}
	return s.env.Clock.Sleep(ctx, s.values.Duration("power_wait")) // It fails only if the agent is interrupted.
}

// awaitJob waits for the end of a job, and returns its error.
func (s *session) awaitJob(ctx context.Context, uri string) error {
	limit := s.values.Duration("operation_timeout")
	watch := platform.StartStopwatch(s.env.Clock, limit)
	defer watch.Stop()
	for pause := s.pauses(); watch.Elapsed() < limit; {
		var job struct {
			Status  string `json:"status"`
			Code    int    `json:"job-status-code"`
			Reason  int    `json:"job-reason-code"`
			Results struct {
				Message string `json:"message"`
			} `json:"job-results"`
		}
		err := pause(ctx)
		if err == nil {
			err = s.get(ctx, uri, &job)
		}
		if err != nil {
			return err
		}
		if job.Status != "complete" && job.Status != "canceled" {
			continue
		}
		s.remove(ctx, uri)
		if job.Status == "complete" && job.Code/100 == 2 { // The code is an HTTP status.
			return nil
		}
		return fmt.Errorf("the job is %s: %w", job.Status,
			&answerError{code{job.Code, job.Reason}, job.Results.Message})
	}
	return fmt.Errorf("%w after %v, and the job is still running; see operation_timeout", errLate,
		phrase.Duration(limit))
}
