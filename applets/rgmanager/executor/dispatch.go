package executor

import (
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/platform"
)

// This file hands messages, events of the engine and the results of jobs to the parts of Core that they concern, such
// as c.worker and c.successors. The "group" consists of the rgmanagers of all nodes. Each of them applies the same
// messages in the same order to its copy of the replicated state, c.st, and so also gets its own messages back.
// c.inFlight has the subjects of those that are still on their way, which keeps them from being sent twice. Setting
// c.agenda.all makes the present step look at every service.

// replicaAdapter lets cluster.Replica drive a Core, without adding the methods for that to those of Core.
type replicaAdapter struct{ c *Core }

// Apply applies a message of the group to the state, and tells the parts what has changed.
func (m replicaAdapter) Apply(from cluster.Member, b []byte) {
	c := m.c
	c.st.ClockOffset, c.st.Decoded = c.clockOffset(), c.opt.Decoded
	msg, err := c.st.Apply(from, c.engine.view, b)
	if err != nil {
		c.logBadMessage(from, err)
		return
	}
	c.followStamp() // The cluster time follows the time in the message.
	c.followNames()
	effects := c.st.TakeEffects()
	// Clock messages and heartbeats arrive all the time. Unless one has affected a service, it skips the steps below.
	if msg == (state.ClockMsg{}) && effects.NoneAffected {
		c.clock.ShareToo() // This node's own ClockMsg may go with the same round.
		return
	}
	if beat, ok := msg.(state.HeartbeatMsg); ok {
		c.leases.takeHeartbeat(from, beat)
		if effects.NoneAffected {
			return // A cluster at rest must not look at every service.
		}
	}
	c.changed.noteAffected(effects)
	c.compareSoon() // The state may have changed, so the members should compare their checksums.
	c.inspector.noteHandover(from, msg, effects.Changes)
	c.takeEffects(effects)
	switch msg := msg.(type) {
	case state.QueryMsg:
		c.takeQuery(Query(msg))
	case state.NotifiedMsg:
		c.notifier.takeNotified(from, msg)
	case state.ValidateMsg, state.ValidatedMsg, state.ConfirmInactiveMsg, state.ConfirmInactiveReplyMsg:
		c.validator.receive(from, msg)
	}
	if leadsToMove(msg) { // A move changes appointments, and a new partner must not be taken for a known one.
		c.agenda.partners, c.agenda.successors = true, true
	}
	c.successors.stateChanged()
	c.checks.noteAffected(effects)
	c.services.noteAffected(effects)
	if from == c.self {
		c.returned(msg)
	}
}

// leadsToMove reports whether a message validates the next node of a service, or asks for its failback.
func leadsToMove(m state.Message) bool {
	switch m := m.(type) {
	case state.ValidateMsg, state.ValidatedMsg:
		return true
	case state.RequestMsg:
		_, isFailback := m.Request.(state.Failback)
		return isFailback
	}
	return false
}

func (m replicaAdapter) Snapshot() []byte {
	return m.c.st.SnapshotAt(m.c.clusterNow(), m.c.opt.SharedDecisions)
}

// Restore replaces the state with a snapshot of another member's. replaced is as for replaceState. If the snapshot
// cannot be decoded, Restore sets group.refused, which makes this process leave the group.
func (m replicaAdapter) Restore(b []byte, replaced bool) {
	c := m.c
	st, err := state.Restore(b, c.opt.Newest)
	if err != nil {
		c.group.refused = fmt.Errorf("the state of the group: %w", err)
		what := ""
		if errors.Is(err, state.ErrVersion) {
			what = ": install the same haobox release as on the other nodes, or stop rgmanager there first"
		}
		c.log(platform.LevelErr, "", "%v; rgmanager is exiting%s", c.group.refused, what)
		return
	}
	c.adoptTime(st)
	c.replaceState(st.WithVersion(c.group.agreed.Version), replaced)
}

// Refused is called when the other members go on without this one. It forgets the state, and fenced's reports about
// those members. Otherwise this node could take one of them for off or idle after they have left, although it may be
// running services.
func (m replicaAdapter) Refused() (command []byte) {
	c := m.c
	const replaced = true
	c.replaceState(state.New(c.opt.Newest), replaced)
	for _, member := range c.engine.view.Members {
		delete(c.safeNodes, member.Node)
	}
	return nil // This node has nothing to tell the others.
}

// replaceState goes on with another state. replaced says that the old one is void, because the cluster has gone on
// without this node. Then this node has to join again, and so does one that had joined under the old state. Its
// clients are told to repeat their requests.
func (c *Core) replaceState(st *state.State, replaced bool) {
	c.agenda.all, c.changed.all = true, true
	c.checks.forgetAll()
	c.group.knowsServices = false
	old := c.st
	// receipts has the times at which this process has received decisions. It begins with the next one.
	c.st, c.receipts = st, receiptTimes{first: st.LastDecision + 1}
	c.followNames()
	for _, r := range st.OrderedRecords() {
		was := record.Service{}
		if o := old.Records[r.Name]; o != nil {
			was = o.Service
		}
		if was != r.Service {
			c.do(Changed{Old: was, New: r.Service})
		}
	}
	if replaced || c.join.phase == phaseReady {
		// Joining again decides which of the services that run here this node may keep.
		if c.join.initialized && replaced {
			c.log(platform.LevelWarning, "",
				"This node was cut off from the cluster; checking which services it may keep")
		}
		c.join.phase = phaseWait
		for _, id := range slices.Sorted(maps.Keys(c.waitingClients)) {
			c.do(Reply{ID: id, Result: api.ResultAgain})
		}
		clear(c.waitingClients)
	}
	clear(c.inFlight)
	c.disk.save()
}

// Changed takes a new view, which lists the members of the group. If this process has asked to leave, the view without
// it confirms that, and the process exits.
func (m replicaAdapter) Changed(v cluster.View, current bool) {
	m.c.engine.view = v
	m.c.agenda.all = true
	delete(m.c.inFlight, subjectView) // A ViewMsg that is on its way must not hold back the one for this view.
	m.c.compareSoon()
	if !v.Has(m.c.self) && m.c.shutdown.left {
		m.c.finish(exitAsked)
	}
}

// Dropped takes a message of this process that will never be applied. The parts look at all services again, and so
// send whatever is still needed. A client is told to repeat its request.
func (m replicaAdapter) Dropped(b []byte) {
	c := m.c
	c.agenda.all, c.checks.all = true, true
	msg, _, err := c.st.Decode(b)
	if err != nil {
		return // Without the type of the message, it is unknown who waits for it.
	}
	if q, ok := msg.(state.RequestMsg); ok && c.waitingClients[q.ID] {
		delete(c.waitingClients, q.ID)
		c.do(Reply{ID: q.ID, Result: api.ResultAgain})
	}
	c.returned(msg)
}

// Versions implements cluster.Versioned, as the next methods do.
func (m replicaAdapter) Versions() (oldest, newest uint8) { return state.Oldest, m.c.opt.Newest }

// Agreed takes the protocol version that the group has chosen. A member is outside if it does not support that one.
func (m replicaAdapter) Agreed(a cluster.Agreement) {
	c := m.c
	was := c.group.agreed
	c.group.agreed = a
	c.agenda.all = true
	if a.Outside {
		if oldest, newest := m.Versions(); !was.Outside {
			c.log(platform.LevelErr, "",
				"The other rgmanagers use protocol version %d, but this one supports %d to %d, "+
					"so it will not start or stop anything; %s", a.Version, oldest, newest, cluster.UpdateAdvice)
		}
		return
	}
	for _, member := range a.Outsiders {
		if !slices.Contains(was.Outsiders, member) {
			c.log(platform.LevelErr, "", "rgmanager on %s cannot join: its release does not support protocol "+
				"version %d; %s", c.st.NodeName(member.Node), a.Version, cluster.UpdateAdvice)
		}
	}
	if was.Outside {
		c.log(platform.LevelNotice, "",
			"This rgmanager is compatible with the others again (protocol version %d)", a.Version)
	}
	c.st = c.st.WithVersion(c.group.agreed.Version)
}

// Sum returns the checksum by which the members compare their states.
func (m replicaAdapter) Sum() uint64 { return m.c.st.Checksum() }

// Differed logs that the checksums of some members differ from those of the others.
func (m replicaAdapter) Differed(members []cluster.Member) {
	c := m.c
	c.group.differed++
	var ids []cluster.NodeID
	for _, x := range members {
		ids = append(ids, x.Node)
	}
	c.log(platform.LevelAlert, "", "The service state on %s differs from that on the other nodes, "+
		"and is being replaced with theirs. Please report this", c.st.NodeNames(ids))
}

// returned notes that a message of this node has come back, or never will.
func (c *Core) returned(m state.Message) {
	delete(c.inFlight, subject(m))
	switch m := c.st.WithPresentNames(m).(type) {
	case state.JoinMsg:
		if c.join.phase == phaseJoining && !c.hasJoined() {
			// A report that quorum was lost for a moment came first. Join again.
			c.join.phase = phaseWait
		}
	case state.SuccessorMsg:
		c.successors.returned(m)
	case state.PingMsg:
		c.pause.lastAnswered = max(c.pause.lastAnswered, m.Serial)
	case state.ReportMsg:
		if l := c.services.locals[m.Service]; l != nil {
			l.ReportReturned(m.Kind, m.Epoch)
		}
	}
}

// takeEffects turns what a message has left to do into actions.
func (c *Core) takeEffects(e state.Effects) {
	if c.owns(e.ToFence) { // A service here has failed, and its recovery is to have this node fenced.
		c.stopper.requestFencing(e.ToFence)
	}
	if e.SettingsChanged {
		c.disk.save() // A client must not get its reply before the setting is saved.
	}
	for _, n := range e.Logs {
		if n.Node == 0 || n.Node == c.self.Node { // Node says who logs the line, and 0 means everybody.
			c.logNode(n.About, n.Level, n.Service, n.Text)
		}
	}
	for _, r := range e.Replies {
		if r.To == c.self && c.waitingClients[r.ID] {
			delete(c.waitingClients, r.ID)
			c.do(Reply{ID: r.ID, Result: r.Result, Owner: r.Owner, Reason: r.Reason})
		}
	}
	for _, x := range e.Changes {
		if l := c.services.locals[x.Old.Name]; l != nil && x.New.Name == "" { // The record is gone.
			l.recordRemoved()
		}
		c.do(Changed(x))
	}
	for _, a := range e.Answers {
		c.do(Answered(a))
	}
	for _, r := range e.Refreshed {
		c.prober.takeRefreshed(r)
	}
	for _, x := range e.Confirmed {
		c.worker.takeConfirmedStop(x)
	}
	for _, n := range e.Notices {
		c.notifier.takeNotice(n)
	}
	c.receipts.upTo(c.st.LastDecision, c.now)
	c.validator.wantMoves(e.Moves)
}

// engineEvent takes an event of the cluster engine. Views and messages go on to the replica, which calls the methods
// of replicaAdapter.
func (c *Core) engineEvent(ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.Membership:
		c.setMembers(ev)
		return
	case cluster.Lost:
		c.stopper.engineLost()
		return
	case cluster.Quorum:
		c.stopper.quorumChanged(ev)
		return // The replica gets it separately, from passQuorumToReplica.
	case cluster.View:
		c.engine.noteLeft(ev.Left)
	}
	if !c.engine.lost {
		send, err := c.rep.Step(ev)
		if err != nil {
			c.log(platform.LevelErr, "", "%v", err)
		}
		for _, b := range send {
			c.do(Send{Payload: b})
		}
	}
}

// takeResult acts on the result of a job, which is one operation on the resources of a service. It is called only for
// a job that ran to its end.
func (c *Core) takeResult(j *job, res resource.Result) {
	l := j.service
	ok := res&resource.Failure == 0
	changesResources := j.op != resource.Stop && j.op != resource.Status
	lacksEssential := l.Tree() != nil && changesResources && l.Tree().Lack().Essential
	if lacksEssential { // The rest cannot run without what is missing.
		ok = false
	}
	c.reports.noteLeftOut(j)
	switch j.purpose {
	case forTask:
		c.worker.taskDone(j, ok)
	case forTakeover:
		c.successors.takeoverDone(j, ok)
	case forStatus:
		c.worker.statusDone(j, res)
	case forReview:
		c.worker.reviewDone(j, res)
	case forWatch: // This is a check while this process shares no protocol version with the others.
		if !ok && !l.CheckFailed() {
			c.log(platform.LevelErr, l.Name(), "Service %s failed, but this rgmanager cannot restart it: "+
				"it does not support the other nodes' protocol version", l.Name())
		}
		l.EndUnreportedCheck(ok)
	case forInit: // This is the first stop of a service, which somebody may have started by hand.
		l.Initialize()
	case forAdopt:
		c.joiner.adoptDone(l, ok)
	case forDisowned: // This is the stop of a service that this node may no longer run.
		c.agenda.successors = true // This node may have waited for the stop to resign as the successor.
		if !ok && !c.emergency.active() {
			c.rebootIfUnstoppable(l)
		}
	case forRetry: // This repeats a stop that has failed.
		if !ok {
			c.log(platform.LevelErr, l.Name(),
				"Service %s still cannot be stopped here: %s; fix that, or this node reboots if it loses quorum",
				l.Name(), j.reason)
		}
	case forStray:
		c.prober.strayStopped(j, ok)
	case forUpdate:
		c.reconfig.updateDone(j, ok)
	}
}

// agentEnded offers the end of an agent to each part that runs agents. Run IDs are unique, so at most one takes it.
func (c *Core) agentEnded(ev AgentEnded) {
	c.jobs.runEnded(ev)
	c.sequences.callEnded(ev)
	c.validator.validationEnded(ev)
	c.inspector.inspectionEnded(ev)
}
