// This file keeps the two nodes of a split pair from logging each other off. No timer can do that: to one node, a peer
// that hangs and a peer whose order waits in z/VM look alike. So z/VM decides, in one of two ways.
//
// With flag guests, each node has a tiny guest that only it logs on ("raises"). A node sends an order only if it has
// seen its own flag up, and after that the other one down. Two nodes cannot both see that, however late z/VM carries
// out their requests. If both flags are up, the node that yields lowers its own, once. A flag stays up while an order
// of its node may still act. A node that hangs leaves its flag up, so the other one logs that off ("breaks" it) when
// its own has been up for longer than an order can live: no order can have gone out since.
//
// Without flag guests, a node asks z/VM just before its order whether its own guest is being logged off. Two such
// questions can cross, so the nodes still take turns.
//
// A race only decides whether an order is sent. Core proves that the guest is off, so a wrong assumption here may cost
// time or both nodes, but never lets a service run twice.

package zvm

import (
	"fmt"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/fence_zvm/smapi"
	"github.com/haobox/haobox/internal/agentproto"
)

const (
	// requestLife is how late z/VM may carry out a request. Our choice.
	requestLife = time.Minute
	// orderLife is how long after an order its guest may still be running: the request, and 30 s for the logoff.
	orderLife = requestLife + 30*time.Second
	// yieldTime is how long a flag stays down for the other node. Our choice: that node needs one call to see it.
	yieldTime = 15 * time.Second
	// promptAnswer is the time within which a z/VM without a queue answers. Our choice.
	promptAnswer = 2 * time.Second
	// flagPause is the time between two looks at the flags while one of them is about to change. contestPause takes
	// its place while the other node holds its flag.
	flagPause, contestPause = 100 * time.Millisecond, time.Second
	// maxRefusedRaises is how often z/VM may refuse to log a flag on, before the race goes on without flags.
	maxRefusedRaises = 3
	// raceLimit bounds the race for one order. It is below the limit that fenced gives an agent.
	raceLimit = 4 * time.Minute
)

// These are the topics of the notes about this node's flag. They are in the ledger, because Pacemaker ends an agent
// after a minute, and the next one must go on where it stopped.
const (
	noteSearching = "searching" // Since when this node's own guest is looked for.
	noteRaising   = "raising"   // Since when the flag should be up.
	noteUp        = "up"        // Since when it has been up without a break.
	noteWatching  = "watching"  // Since when a node without a flag waits for the other one's.
	noteAsking    = "asking"    // Since when it waits for z/VM to answer its question.
	noteYielded   = "yielded"   // The flag was lowered for the other node.
	noteLowering  = "lowering"  // A request may still lower the flag, so it proves nothing.
	noteBroke     = "broke"     // This node has broken the other flag, and an order of that node may follow from that.
	noteOrdered   = "ordered"   // An order of this node may still act, so the flag must stay up.

	// waitLife is how long the first six are kept.
	waitLife = 5 * time.Minute
)

// Race says that the guest to be fenced may be fencing the caller. The zero value means that it is not.
type Race struct {
	// Self is the caller's own guest.
	Self string
	// Flags says that the flag guests decide, if z/VM has them.
	Flags bool
	// Yields says that the caller gives way if both flags are up. Exactly one of the two nodes must.
	Yields bool
	// Leads and HeadStart stand in for the turns of fenced, if there are no flags. The node that leads does not wait
	// for z/VM's queue, and the other one waits for HeadStart first.
	Leads     bool
	HeadStart time.Duration
	// KeepsFlag says that the caller lowers the flag after a success.
	KeepsFlag bool
}

// verdict is how far a race has come.
type verdict int

const (
	raceOpen verdict = iota
	raceWon          // The order may go out.
	raceMoot         // The other guest is off.
	raceLost         // race.fault says why.
)

// These are the values of race.own that are no member.
const (
	unlocated = -1
	nowhere   = -2
)

// race decides whether an order may go out. Each node raises its flag on the member that runs the other node.
type race struct {
	Race
	rounds
	ledger  Ledger
	members []string
	// victim is the other node's guest. mine and theirs are the flags.
	victim, mine, theirs string
	// silenceLimit is how long z/VM may answer nothing at all.
	silenceLimit time.Duration

	// own is the member that runs this node, and victimAt the one that runs the other.
	own, victimAt int
	// watchesTheirs says that the other flag counts, also if this node has none.
	watchesTheirs bool
	// touched says that this node's flag may be up.
	touched bool
	// wasUp says that the last look has found it up.
	wasUp bool
	// clearLooks counts the looks in a row, after that one, that have found only this node's flag up.
	clearLooks int
	// raiseAt and breakAt are the earliest times to raise this node's flag, and to break the other.
	raiseAt, breakAt time.Time
	refusedRaises    int
	// questioned says that a question without flags has gone out. slowAnswers counts those that z/VM has answered
	// late.
	questioned  bool
	slowAnswers int
	// contested says that the log has mentioned the other flag.
	contested bool

	begunAt, answeredAt time.Time
	verdict             verdict
	fault               *agentproto.FaultError
	notices             []string
}

func newRace(p Plan, ledger Ledger) *race {
	return &race{
		Race: p.Race, rounds: rounds{limit: p.CallLimit}, ledger: ledger, members: p.Members, own: unlocated,
		victim: p.Guest, mine: FlagOf(p.Race.Self), theirs: FlagOf(p.Guest), watchesTheirs: p.Race.Flags,
		silenceLimit: p.FirstAnswerLimit + p.CallLimit,
	}
}

// begin starts the race for an order to a member. Nothing that was seen before counts for it.
func (r *race) begin(now time.Time, member int) {
	r.victimAt, r.begunAt, r.answeredAt, r.verdict = member, now, now, raceOpen
	r.replies, r.clearLooks, r.questioned, r.slowAnswers = nil, 0, false, 0
}

// step takes an answer, or nil, and returns what to send. It may end the race: see r.verdict.
func (r *race) step(now time.Time, a *Answer) Actions {
	r.hear(now, a)
	if r.isIdle() && r.verdict == raceOpen {
		r.dueAt = now
		r.decide(now)
	}
	acts := r.send(now)
	acts.Notices, r.notices = r.notices, nil
	return acts
}

// hear takes what a single answer shows, before its round has ended. a may be nil.
func (r *race) hear(now time.Time, a *Answer) {
	if !r.take(a) {
		return
	}
	x := r.replies[len(r.replies)-1]
	if x.err == nil {
		r.answeredAt = now
	}
	switch {
	case x.Function == smapi.ImageStatusQuery && x.Target == r.Self && x.is(codeOK):
		// A member that is down would hold the round up, and has nothing to add.
		r.own = x.Member
		r.drop(smapi.ImageStatusQuery, r.Self)
		r.note(noteSearching, 0)
	case x.Function == smapi.ImageActivate && x.Target == r.mine:
		r.noteRaise(now, x)
	case x.Function == smapi.ImageDeactivate && x.Target == r.mine && !x.mayAct():
		r.note(noteLowering, 0)
		if !x.res.permanent() {
			r.note(noteYielded, 0) // It is tried again.
		}
	case x.Function == smapi.ImageDeactivate && x.Target == r.theirs && !x.mayAct():
		r.note(noteBroke, 0)
	}
}

// noteRaise takes the answer to the logon of this node's flag.
func (r *race) noteRaise(now time.Time, x reply) {
	r.raiseAt = now.Add(promptAnswer)
	if x.is(codeAlreadyActive) {
		return
	}
	r.note(noteUp, 0) // The flag may have been down.
	if x.err == nil && !x.mayAct() {
		r.refusedRaises++
	}
}

// decide plans the next round from the answers of the last one, or ends the race.
func (r *race) decide(now time.Time) {
	victim, _ := r.power(r.victim)
	silentRound := len(r.replies) > 0 && !slices.ContainsFunc(r.replies, func(x reply) bool { return x.err == nil })
	r.reviewWay()
	switch {
	case victim == guestOff:
		r.verdict = raceMoot
	case silentRound && now.Sub(r.answeredAt) >= r.silenceLimit:
		r.lose(transportFault(r.members[r.replies[0].Member], r.replies[0].err))
	case now.Sub(r.begunAt) >= raceLimit:
		r.lose(&agentproto.FaultError{Fault: agentproto.TimedOut, Detail: "z/VM has not decided the fence race"})
	case r.own == unlocated:
		r.locate(now)
	case r.Flags:
		r.contend(now)
	default:
		r.ask(now)
	}
}

func (r *race) lose(fault *agentproto.FaultError) { r.verdict, r.fault = raceLost, fault }

// reviewWay gives the flags up if the last round has shown that they cannot decide.
func (r *race) reviewWay() {
	self, _ := r.power(r.Self)
	if r.own == unlocated && (self == guestOff || r.refused(smapi.ImageStatusQuery, r.Self) || r.givesUpSearch()) {
		r.own = nowhere
	}
	switch {
	case r.own == nowhere:
		r.watchesTheirs = false
		r.dropFlags("the fence device does not show this node's own guest " + r.Self)
	case r.refused(smapi.ImageStatusQuery, r.theirs), r.refused(smapi.ImageDeactivate, r.theirs):
		r.watchesTheirs = false
		r.dropFlags("z/VM refuses requests for the flag guest " + r.theirs)
	case r.refused(smapi.ImageActivate, r.mine), r.refused(smapi.ImageStatusQuery, r.mine),
		r.refusedRaises >= maxRefusedRaises:
		r.touched = false
		r.dropFlags("z/VM does not log the flag guest " + r.mine + " on")
	}
}

// givesUpSearch reports whether this node's guest can only be on a member that does not answer. The other flag would
// be there too. So with flags, the search goes on for as long as a flag that does not log off is waited for.
func (r *race) givesUpSearch() bool {
	notThere := func(x reply) bool { return x.Target == r.Self && x.err == nil && x.res.inactive() }
	return slices.ContainsFunc(r.replies, notThere) && (!r.Flags || r.waited(noteSearching) >= 2*orderLife)
}

func (r *race) dropFlags(why string) {
	if r.Flags {
		r.Flags = false
		r.notices = append(r.notices, "the fence race goes on without flag guests: "+why)
	}
}

// locate looks for the member that runs this node. Only there may a question name its guest, because Image_Activate
// on a system of another SSI cluster would start a second copy of it.
func (r *race) locate(now time.Time) {
	for i := range r.members {
		r.add(i, smapi.ImageStatusQuery, r.Self)
	}
	if len(r.replies) > 0 {
		r.dueAt = now.Add(contestPause)
	}
	if r.Flags && r.mayRaise(now) {
		r.raise()
	}
}

// contend takes the last look at the flags.
func (r *race) contend(now time.Time) {
	mine, _ := r.power(r.mine)
	theirs, _ := r.power(r.theirs)
	wasUp, clearLooks := r.wasUp, r.clearLooks
	r.clearLooks = 0
	switch {
	case slices.ContainsFunc(r.replies, func(x reply) bool { return !x.isFinal() }):
		r.look(now, contestPause)
	case mine == guestUnknown || theirs == guestUnknown:
		r.look(now, flagPause)
	case mine == guestOff:
		r.flagIsDown(now, theirs)
	case mine == guestGoingOff, r.noted(noteLowering):
		r.look(now, contestPause)
	case !wasUp:
		// The two answers of one look have no order, so the next look decides.
		r.wasUp, r.touched = true, true
		r.note(noteRaising, 0)
		r.waited(noteUp)
		r.look(now, 0)
	case theirs != guestOff:
		r.logContest(theirs)
		r.bothAreUp(now)
	case clearLooks == 0 && r.noted(noteBroke):
		// Both nodes may have broken the other's flag, between the two answers of this look.
		r.clearLooks = 1
		r.look(now, 0)
	default:
		r.verdict = raceWon
	}
}

// flagIsDown raises this node's flag, unless the other node is to have the time for its order.
func (r *race) flagIsDown(now time.Time, theirs powerState) {
	if r.wasUp { // This node has yielded, or the other one has broken its flag.
		r.wasUp, r.raiseAt = false, now.Add(yieldTime)
	} else if theirs == guestOff && r.raiseAt.After(now.Add(promptAnswer)) {
		r.raiseAt = now // The other node has given up.
	}
	r.note(noteLowering, 0)
	r.note(noteUp, 0)
	switch {
	case !r.mayRaise(now) && theirs == guestOff && !r.noted(noteBroke):
		r.look(now, flagPause)
	case !r.mayRaise(now):
		r.look(now, contestPause)
	case r.waited(noteRaising) >= orderLife:
		r.dropFlags("the flag guest " + r.mine + " does not stay logged on")
		r.ask(now)
	default:
		r.raise()
	}
}

// bothAreUp yields, waits, or breaks the other flag.
func (r *race) bothAreUp(now time.Time) {
	up := r.waited(noteUp)
	switch {
	case r.Yields && !r.noted(noteYielded) && !r.noted(noteOrdered):
		r.note(noteYielded, waitLife)
		r.lower()
	case up >= 2*orderLife:
		r.watchesTheirs = false
		r.dropFlags("the flag guest " + r.theirs + " does not log off")
		r.ask(now)
	case up >= orderLife && !now.Before(r.breakAt):
		r.breakAt = now.Add(yieldTime)
		r.note(noteBroke, requestLife+orderLife)
		r.add(r.own, smapi.ImageDeactivate, r.theirs)
	default:
		r.look(now, contestPause)
	}
}

func (r *race) logContest(theirs powerState) {
	if !r.contested && theirs == guestOn {
		r.contested = true
		r.notices = append(r.notices, fmt.Sprintf("%s has raised its flag guest %s, and may be fencing this node",
			r.victim, r.theirs))
	}
}

// look asks for both flags after a pause. In a contest it also asks for the other guest, which may end meanwhile.
func (r *race) look(now time.Time, pause time.Duration) {
	r.dueAt = now.Add(pause)
	r.add(r.victimAt, smapi.ImageStatusQuery, r.mine)
	r.add(r.own, smapi.ImageStatusQuery, r.theirs)
	if pause >= contestPause {
		r.add(r.victimAt, smapi.ImageStatusQuery, r.victim)
	}
}

func (r *race) mayRaise(now time.Time) bool {
	return !now.Before(r.raiseAt) && !r.noted(noteLowering) && !r.noted(noteBroke)
}

func (r *race) raise() {
	r.touched = true
	r.add(r.victimAt, smapi.ImageActivate, r.mine)
}

func (r *race) lower() {
	r.note(noteLowering, orderLife)
	r.add(r.victimAt, smapi.ImageDeactivate, r.mine)
}

// ask decides without flags. Image_Activate of a guest that is on changes nothing, but says whether its logoff is
// pending. An Image_Deactivate of a guest that is off changes nothing either, but waits behind the other node's order.
// If z/VM is slow, the other node needs longer to send that order, so one late answer is not enough.
func (r *race) ask(now time.Time) {
	self, asked := r.find(smapi.ImageActivate, r.Self)
	barrier, queued := r.find(smapi.ImageDeactivate, r.barrier())
	theirs, _ := r.power(r.theirs)
	answered := (!queued || barrier.isFinal()) && (!asked || self.isFinal())
	if r.questioned && answered && !r.Leads && now.Sub(r.sentAt) > promptAnswer {
		r.slowAnswers++
		answered = r.slowAnswers > 1
	}
	switch {
	case self.is(codeLogoffPending):
		r.lose(&agentproto.FaultError{Detail: "the fence request was not sent, because z/VM is logging this node's " +
			"own guest " + r.Self + " off"})
	case !r.questioned:
		r.question(later(now, r.begunAt.Add(r.HeadStart)))
	case r.watchesTheirs && theirs != guestOff && r.waited(noteWatching) < orderLife:
		r.logContest(theirs)
		r.question(now.Add(contestPause))
	case !answered && r.waited(noteAsking) < requestLife:
		r.question(now.Add(contestPause))
	default:
		r.note(noteWatching, 0)
		r.note(noteAsking, 0)
		r.verdict = raceWon
	}
}

// question plans the round of ask.
func (r *race) question(at time.Time) {
	r.dueAt, r.questioned = at, true
	if r.own >= 0 {
		r.add(r.own, smapi.ImageActivate, r.Self).Limit = max(r.limit, requestLife)
	}
	if !r.Leads || r.own < 0 {
		r.add(max(r.own, 0), smapi.ImageDeactivate, r.barrier()).Limit = max(r.limit, requestLife)
	}
	if r.watchesTheirs {
		r.add(r.own, smapi.ImageStatusQuery, r.theirs)
	}
	if at.Sub(r.begunAt) > r.HeadStart+promptAnswer {
		r.add(r.victimAt, smapi.ImageStatusQuery, r.victim)
	}
}

// barrier returns a name that no guest has.
func (r *race) barrier() string { return FlagOf(r.mine) }

func (r *race) note(topic string, lifetime time.Duration) { r.ledger.Note(topic, r.mine, lifetime) }

func (r *race) noted(topic string) bool { return r.ledger.Remaining(topic, r.mine) > 0 }

// waited returns the age of a note, and begins it if there is none.
func (r *race) waited(topic string) time.Duration {
	if !r.noted(topic) {
		r.note(topic, waitLife)
	}
	return waitLife - r.ledger.Remaining(topic, r.mine)
}

// later returns the last of two times.
func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}
