package state

import (
	"slices"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/record"
	"github.com/haobox/haobox/platform"
)

// A health check is a guess about an application, so the stop that it causes must not do lasting harm. Each such stop
// marks its service as disrupted, and so do the stops of the services that need it. Until it works again, the three
// ways to a state that needs a person are closed:
//
//   - recoveryFor, the only source of a recovery policy, neither disables nor fences.
//   - A stop that fails is reverted. The service stays with its owner, so no other node can start it.
//   - No offer to be fenced for that stop is accepted.
//
// A fault of its storage ends that, because no stop script has caused it.

// stopRetryPause is for how many seconds a stop that was reverted is not tried again. It is record.RetryAfter.
var stopRetryPause = int64(record.RetryAfter.Seconds())

// recoveryFor returns the policy for a failure of a service. own is that of the resource that has failed, or "".
func (s *Store) recoveryFor(r *Record, own string) recovery {
	policy := s.PolicyOf(r).recovery(own)
	if r.HealthCheck.Disrupted && policy != recoverRelocate {
		return recoverRestart
	}
	return policy
}

// mayRevertStop reports whether a service stays with its owner if its present stop fails.
func (pl *Placer) mayRevertStop(r *Record) bool {
	switch {
	case !r.Revertible, r.Removed, pl.Node(r.Owner).Leaving:
		return false
	case len(pl.PolicyOf(r).Roles) == 0:
		return true
	}
	return pl.mayRestartOn(r, r.Owner) || len(pl.instancesAwaitingDemotion(r)) > 0
}

// instancesAwaitingDemotion returns the instances below a role whose stop for a health check waits for the role's
// stop.
func (pl *Placer) instancesAwaitingDemotion(r *Record) (instances []*Record) {
	for _, role := range pl.PolicyOf(r).Roles {
		x := pl.RecordOn(role.Of, r.Owner)
		if x == nil {
			continue
		}
		if x.Task == record.TaskStop && x.Revertible {
			instances = append(instances, x)
		}
	}
	return instances
}

// revertStop takes the failure of a stop for which mayRevertStop is true. An instance cannot stop while it stays
// promoted, so the stop of a role is reverted together with those of its instances.
func (lc *lifecycle) revertStop(r *Record) {
	for _, x := range lc.placer.instancesAwaitingDemotion(r) {
		lc.revertStop(x)
	}
	owner := lc.NodeName(r.Owner)
	lc.cause = "stop of " + r.Name + " on " + owner + " failed" + lc.agentReason
	lc.log(r.Owner, platform.LevelErr, r, "Service %s failed to stop after a health check; starting it again here",
		r.Name)
	lc.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStarting, Node: r.Owner,
		Why: "parts of it may still be running, so it stays on " + owner,
	})
	lc.replyToRequester(r, api.ResultFail)
	r.RevertStop(lc.event(), lc.now+stopRetryPause)
	lc.announceTask(r)
}

// revertFailed takes the failure of the start that follows revertStop. Another stop would only fail again.
func (lc *lifecycle) revertFailed(r *Record) {
	lc.addDecision(Decision{
		Service: r.Name, From: r.State, To: api.ServiceStarted, Node: r.Owner,
		Why: "it can be neither stopped nor started, so it stays as it is, and will be retried later",
	})
	r.KeepAfterFailedRevert(lc.event())
	lc.awaitHealth(r, api.ResultFail)
	lc.startDependents(r)
}

// stopForPrerequisite stops a service that lacks another one. If a health check is behind that, it is disrupted too.
func (ev *evaluator) stopForPrerequisite(r *Record) {
	p := ev.PolicyOf(r)
	together, _ := p.Required()
	forCheck := slices.ContainsFunc(slices.Concat(p.Depend, together), func(base string) bool {
		return slices.ContainsFunc(ev.RecordsOf(base), func(x *Record) bool {
			if on := ev.PolicyOf(x).InstanceOn; on != 0 && on != r.Owner {
				return false // It is the instance of another node.
			}
			failsCheck := x.HealthCheck.Recovery.Active && x.State == api.ServiceStarted
			return x.HealthCheck.Disrupted || failsCheck
		})
	})
	ev.addDecision(Decision{Service: r.Name, From: r.State, To: api.ServiceStopping, Why: ev.cause})
	ev.lifecycle.stop(r, record.AfterStopEvaluate)
	if forCheck {
		r.Disrupt(ev.event())
	}
}
