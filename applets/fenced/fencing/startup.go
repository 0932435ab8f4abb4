// This file deals with an "unseen" node: one that has been missing ever since the fence domain began. Services wait
// for such a node as for any other that must be fenced. It has a job, which is the master's work on one such node,
// and setting the job's success ends the wait.

package fencing

import (
	"log/slog"

	"github.com/haobox/haobox/internal/api"
)

// checkUnseen asks the fence devices whether an unseen node is off. The node may be booting, or nobody may have
// started the cluster there yet, so it is not fenced. The job waits until the node joins or is found to be off, or
// until a person fences it or confirms that it is off.
func (fc *fencer) checkUnseen(j *job) {
	if j.running {
		return
	}
	switch {
	case fc.engine.has(j.node): // The node has joined corosync.
		j.success = &api.FenceOp{
			Node: j.node, Name: fc.nodeName(j.node), Master: fc.self.Node, How: api.HowMember, OK: true, Start: fc.now,
			End: fc.now, Attempts: 1, Reason: api.ReasonStartup,
		}
		fc.advanceJob(j)
	case fc.now.Before(j.retryAt):
		fc.wakeAt(j.retryAt)
	default:
		j.attempt++
		j.running, j.run, j.startedAt = true, fc.newRun(), fc.now
		fc.revision++
		fc.do(Fence{Run: j.run, Node: j.node, Name: fc.nodeName(j.node), Attempt: j.attempt, StatusOnly: true})
	}
}

// unseenChecked takes the result of a status check. r.OK means that the node is off. Otherwise the check is repeated
// later, and the log says why the services are waiting.
func (fc *fencer) unseenChecked(j *job, r Result) {
	name := fc.nodeName(j.node)
	wasLinked := j.wasLinked
	j.wasLinked = r.Linked
	// last is the answer that explains the result. If the node is off, that is the last device that said so. Otherwise
	// it is the first device that said "on", or else the last one that was asked.
	var last DeviceResult
	for _, e := range r.Entries {
		if last.Code == api.CodeStatusOn {
			break
		}
		if !r.OK || e.Code == api.CodeStatusOff {
			last = e
		}
	}
	var text string
	switch {
	case r.OK:
		fc.log(slog.LevelInfo, "%s is off: no need to fence it", name)
		j.success = &api.FenceOp{
			Node: j.node, Name: name, Master: fc.self.Node, How: api.HowAgent, OK: true,
			Start: j.startedAt, End: fc.now, Attempts: 1, Reason: api.ReasonStartup,
			Method: last.Method, Device: last.Device, Agent: last.Agent, Code: last.Code,
		}
		return
	// corosync has a network link to the node. After a single such check, the node may just have been about to join.
	case r.Linked && wasLinked:
		text = "corosync there is reachable, but does not join: does it have a different byte order, " +
			"version or configuration?"
	case last.Code == api.CodeStatusOn:
		text = "it is on: start the cluster there"
	default:
		text = "it is not known to be off: " + last.Code.String()
	}
	if text != j.lastResult || !fc.now.Before(j.logAgainAt) {
		j.lastResult, j.logAgainAt = text, fc.now.Add(retryLogEvery)
		fc.log(slog.LevelWarn, "%s has not joined the cluster, and services are waiting for it; %s. If it hangs, "+
			"run haobox node fence %s", name, text, name)
	}
	j.retryAt = fc.now.Add(fc.takeRetryPause(j))
}
