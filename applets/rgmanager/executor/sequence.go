package executor

import (
	"iter"
	"slices"

	"github.com/haobox/haobox/conf/resource"
)

// sequence is a series of agent calls on the resources of a clone's instance: a promotion, a demotion, a notification,
// a probe, or a step of the replication. By contrast, a "job" is an operation on the resource tree of a service, such
// as its start, and a "run" is one agent call of a job.
//
// Each call may depend on the result of the one before, so a sequence is written as straight code and runs as a
// coroutine. It yields while it waits for an agent. The replicated state may be replaced meanwhile.
type sequence struct {
	// owner is set when the sequence is added.
	owner *sequencer
	// instance is the service whose agents run. Only the sequences of probes also run for services that are not
	// clones.
	instance *localService
	// may reports whether the next agent may run now.
	may func() bool
	// routine says that the sequence only keeps the replication going. It gives way to a promotion and to a stop.
	routine bool
	// stopOf is nil unless this sequence is the demotion with which a job begins. It is then that job.
	stopOf *job
	// served is the run whose work this sequence does, or nil. A <promote> resource has no agent, so a sequence stands
	// in for it.
	served *run

	// resume, stop and yield are those of iter.Pull. resume returns false when the sequence has ended.
	resume func() (struct{}, bool)
	stop   func()
	yield  func(struct{}) bool
	// runID identifies the agent that is running, or is 0.
	runID uint64
	// ended is the result of the last agent. A sequence that serves a run leaves the result of that run here.
	ended    AgentEnded
	canceled bool
}

// sequencer runs the sequences of this node.
//
//   - Only the oldest sequence of a service runs, and it starts no agent while one of the service's job is running.
//     The job in turn waits for the sequences of an instance. So no two agent calls of an instance overlap.
//   - The function of a sequence always runs to its end, even if the sequence was canceled before it began. Its calls
//     then fail at once. So it can rely on its own clean-up.
//   - Sequences go on only within advance, so they never run at the same time as the rest of the core.
type sequencer struct {
	*node
	disk     *settingsStore
	services *serviceTable
	health   *healthMonitor

	// all are in the order in which they were added.
	all []*sequence
	// onServed gives the job runner the result of a sequence that has stood in for one of its agents.
	onServed func(AgentEnded)
}

// add queues a sequence. do runs in its turn, also if the sequence was canceled before.
func (sq *sequencer) add(seq *sequence, do func(*sequence)) {
	seq.owner = sq
	seq.resume, seq.stop = iter.Pull(func(yield func(struct{}) bool) {
		seq.yield = yield
		do(seq)
	})
	sq.all = append(sq.all, seq)
}

// has reports whether a sequence of an instance is running or waiting.
func (sq *sequencer) has(l *localService) bool {
	return slices.ContainsFunc(sq.all, func(seq *sequence) bool { return seq.instance == l })
}

// advance lets the first sequence of each instance go on, and reports whether any has ended.
func (sq *sequencer) advance() (ended bool) {
	var busy []*localService
	for _, seq := range slices.Clone(sq.all) {
		if slices.Contains(busy, seq.instance) || sq.exited {
			continue
		}
		_, waits := seq.resume()
		if waits {
			busy = append(busy, seq.instance)
			continue
		}
		sq.all = remove(sq.all, seq)
		ended = true
		if seq.served != nil {
			seq.ended.ID = seq.served.id
			sq.onServed(seq.ended)
		}
	}
	return ended
}

// byRun returns the sequence whose agent has a run ID, or nil.
func (sq *sequencer) byRun(id uint64) *sequence {
	if i := slices.IndexFunc(sq.all, func(seq *sequence) bool { return seq.runID == id }); i >= 0 {
		return sq.all[i]
	}
	return nil
}

// cancel kills the agents of the sequences that match, makes their next calls fail, and reports whether there were
// any.
func (sq *sequencer) cancel(match func(*sequence) bool) (found bool) {
	for _, seq := range sq.all {
		if !match(seq) {
			continue
		}
		if !seq.canceled && seq.runID != 0 {
			sq.do(KillAgent{ID: seq.runID})
		}
		seq.canceled, found = true, true
	}
	return found
}

// cancelRoutine cancels the sequences that only keep the replication of an instance going. It spares the agent's
// action "follow" while there is no primary, because that then reads where the data end, which a promotion needs.
func (sq *sequencer) cancelRoutine(l *localService) {
	if !l.followsNobody {
		sq.cancel(func(seq *sequence) bool { return seq.instance == l && seq.routine })
	}
}

// dispensable reports whether no job waits for the sequence.
func (seq *sequence) dispensable() bool { return seq.served == nil && seq.stopOf == nil }

// await waits until something is true. It reports false if the sequence is canceled first.
func (seq *sequence) await(done func() bool) bool {
	for !seq.canceled && !done() {
		seq.yield(struct{}{}) // Its result is not needed, because close cancels a sequence before it stops it.
	}
	return !seq.canceled
}

// run runs an agent of the instance, and waits for its end.
func (seq *sequence) run(call resource.Call) AgentEnded {
	sq := seq.owner
	mayRun := func() bool {
		if seq.instance.job.running() || !seq.may() {
			return false
		}
		// While haobox adopts the running services of another cluster manager, agents may only probe.
		return call.Probe || !sq.disk.adopting()
	}
	permitted := seq.await(mayRun)
	if !permitted {
		return AgentEnded{Exit: 1, Reason: call.Action + " of " + call.Node.ID() + " was interrupted"}
	}
	seq.runID = sq.newRunID()
	sq.do(RunAgent{ID: seq.runID, Service: seq.instance.Name(), Call: call,
		FailureExpected: call.Probe || call.Instance.Probe})
	for seq.runID != 0 {
		if !seq.yield(struct{}{}) { // The sequencer was closed.
			return AgentEnded{Exit: 1}
		}
	}
	return seq.ended
}

// call runs an action of a resource, with what change adds to the facts about the instances. change may be nil. An
// action that the agent lacks succeeds.
func (seq *sequence) call(n *resource.Node, action string, change func(*resource.Instance)) AgentEnded {
	call, has := n.CallFor(action)
	if !has {
		return AgentEnded{}
	}
	call.Instance = seq.owner.services.describeInstance(seq.instance)
	if action == "status" {
		call.Enforced = n.EnforceTimeouts
	}
	if change != nil {
		change(call.Instance)
	}
	end := seq.run(call)
	if action == "status" {
		seq.owner.health.noteCheck(seq.instance, end)
	}
	return end
}

// callEnded records the end of an agent, if it belongs to a sequence. The next call of advance resumes that sequence.
func (sq *sequencer) callEnded(ev AgentEnded) {
	if seq := sq.byRun(ev.ID); seq != nil {
		seq.runID, seq.ended = 0, ev
	}
}

// close ends the coroutines of all sequences.
func (sq *sequencer) close() {
	for _, seq := range sq.all {
		seq.canceled = true
		seq.stop()
	}
}

// routine returns a sequence that keeps the replication going.
func (sq *sequencer) routine(l *localService) *sequence {
	return &sequence{instance: l, routine: true, may: sq.MayAct}
}
