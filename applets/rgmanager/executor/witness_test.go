package executor

import (
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// agree makes a pair known to all, and puts it on the disk.
func (b *bench) agree(pair state.Pair) {
	b.st.Settings.Merge(pair.Setting())
	b.disk.savePair(pair)
	b.disk.onDisk, b.out = b.disk.settings, nil
}

// promise makes a node the only witness, and the fallback.
func (b *bench) promise(witness string) {
	pair := b.disk.pair(pgClone)
	b.agree(pair.Amend(1, state.Witnesses{Standby: pair.SyncStandby, Nodes: witness, Need: 1, Fallback: witness}))
}

// savedBy gives the state the receipts of nodes for its pair.
func (b *bench) savedBy(ids ...cluster.NodeID) {
	pair := b.st.Pairs.PairOf(b.r)
	for _, id := range ids {
		b.r.NoteReceipt(record.Receipt{Node: id, Counter: pair.Counter, Revision: pair.Revision})
	}
}

// sent returns the messages among the actions of the present step.
func (c *Core) sent() (all []state.Message) {
	for _, a := range c.out {
		if s, ok := a.(Send); ok {
			m, _, _ := c.st.Decode(s.Payload[len(c.rep.Command(nil)):])
			all = append(all, m)
		}
	}
	return all
}

func TestWitness_Receipts(t *testing.T) {
	t.Parallel()
	type sending struct {
		did      string
		retained bool
	}
	sends := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.r.Receipts, b.l.tenure = nil, tenure{}
			change(b)
			b.pairs.sendReceipt(b.r)
			sent := b.sent()
			return sending{did: b.run(), retained: len(sent) > 0 && sent[0].(state.PairMsg).Receipt.Retained}
		}
	}
	plain, retained := sending{did: "send receipt"}, sending{did: "send receipt", retained: true}
	counter := func(b *bench) int64 { return b.disk.pair(pgClone).Counter }
	unsaved := func(b *bench) { b.disk.settings = b.disk.shared(); b.disk.onDisk = b.disk.settings }
	restarted := func(b *bench) { b.r.Sync = record.Unsynced }
	playBench(t, 2, 1, []benchCase{
		{"the standby has its right", retained, sends(func(*bench) {})},
		{"a new process cannot know that", plain, sends(restarted)},
		{"the old one remembers it", retained, sends(func(b *bench) {
			restarted(b)
			b.l.tenure.retained = counter(b)
		})},
		{"unless it has resigned", plain, sends(func(b *bench) {
			b.l.tenure.retained, b.r.Sync = counter(b), record.Revoked
			b.pairs.resign(b.l, b.r)
			b.out = nil
			clear(b.inFlight)
		})},
		{"a node without an instance is only a witness", plain, sends(func(b *bench) { b.services.instances = nil })},
		{"nothing is sent before the join", sending{}, sends(func(b *bench) { b.join.phase = phaseJoining })},
		{"or after it has left", sending{}, sends(func(b *bench) { b.shutdown.left = true })},
		{"the receipt is saved first", sending{did: "save"}, sends(unsaved)},
		{"a pair at second hand gets none", sending{}, sends(func(b *bench) { unsaved(b); b.r.DoubtPrimary(2) })},
	})
	playBench(t, 2, 3, []benchCase{{"a witness has no right", plain, sends(func(*bench) {})}})
}

func TestWitness_WhichReceiptsAreSaved(t *testing.T) {
	t.Parallel()
	saves := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.disk.settings = nil
			change(b)
			b.disk.save()
			return len(b.disk.settings) - len(b.disk.shared())
		}
	}
	playBench(t, 2, 3, []benchCase{
		{"one at first hand", "1", saves(func(*bench) {})},
		{"none at second hand", "0", saves(func(b *bench) { b.r.DoubtPrimary(2) })},
		{"but an old one is kept", "1", saves(func(b *bench) { b.disk.save(); b.r.DoubtPrimary(2) })},
		{"none before the join", "0", saves(func(b *bench) { b.join.phase = phaseJoining })},
		{"none without a standby", "0", saves(func(b *bench) { b.agree(b.disk.pair(pgClone).WithoutStandby(1)) })},
	})
	playBench(t, 1, 2, []benchCase{{"none on the primary", "0", saves(func(*bench) {})}})
}

func TestWitness_Promise(t *testing.T) {
	t.Parallel()
	type promise struct {
		saved, withdrawn bool
		// witnesses is nil if nothing is promised.
		witnesses any
	}
	next := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.savedBy(2, 3)
			change(b)
			b.pairs.updateWitnesses(b.l, b.r)
			w := b.disk.pair(pgClone).Witnesses
			got := promise{saved: b.run() == "save", withdrawn: w.Withdrawn}
			if !w.None() {
				got.witnesses = w.Nodes
			}
			return got
		}
	}
	leaves := func(b *bench) { b.promise("n3"); b.st.Node(3).Leaving = true }
	withdrawn := func(b *bench) { leaves(b); b.agree(b.disk.pair(pgClone).Withdraw(1)) }
	givenUp := func(b *bench) { b.promise("n3"); b.agree(b.disk.pair(pgClone).WithoutStandby(1)) }
	playBench(t, 1, 2, []benchCase{
		{"it names a witness", promise{saved: true, witnesses: "n3"}, next(func(*bench) {})},
		{"once", promise{witnesses: "n3"}, next(func(b *bench) { b.promise("n3") })},
		{"not for a standby without its right", promise{}, next(func(b *bench) { b.r.Sync = record.Revoked })},
		{"not during a stop", promise{}, next(func(b *bench) { b.give(1, api.ServiceStopping) })},
		{"not if it has quorum alone", promise{}, next(func(b *bench) { b.Config().Node("n1").Votes = 3 })},
		{"a change begins with a withdrawal", promise{saved: true, witnesses: "n3", withdrawn: true}, next(leaves)},
		{"which it waits for", promise{witnesses: "n3", withdrawn: true}, next(withdrawn)},
		{"until it is saved", promise{saved: true}, next(func(b *bench) { withdrawn(b); b.savedBy(2) })},
		{"it waits before it goes on alone", promise{witnesses: "n3", withdrawn: true}, next(givenUp)},
		{"until the witness knows", promise{saved: true}, next(func(b *bench) { givenUp(b); b.savedBy(3) })},
	})
}

func TestWitness_Votes(t *testing.T) {
	t.Parallel()
	votes := votesOf(parse(t, `<cluster name="c" config_version="1"><quorumd label="q" votes="2"/><clusternodes>`+
		`<clusternode name="a" nodeid="1" votes="2"/><clusternode name="b" nodeid="2"/></clusternodes></cluster>`,
	).Config)
	if votes.Spare != 2 || votes.Of(1) != 2 || votes.Of(9) != 0 {
		t.Errorf("%d are spare, node 1 has %d, and a stranger %d", votes.Spare, votes.Of(1), votes.Of(9))
	}
}

// The primary has given up its standby, and no witness answers.
func TestWitness_Fallback(t *testing.T) {
	t.Parallel()
	type steps struct {
		did []string
		// waitsFor is the standby that commits are known to wait for.
		waitsFor string
	}
	// after takes a step after each pause.
	after := func(change func(*bench), pauses ...time.Duration) func(*bench) any {
		return func(b *bench) any {
			b.promise("n3")
			b.agree(b.disk.pair(pgClone).WithoutStandby(1))
			b.pairs.noteWithdrawal(b.l)
			change(b)
			var did []string
			for _, d := range pauses {
				b.now = b.now.Add(d)
				b.pairs.drivePrimary(b.l, b.r)
				did = append(did, b.run())
			}
			if !b.l.waitKnown {
				return steps{did: did}
			}
			return steps{did: did, waitsFor: b.l.waitsFor}
		}
	}
	amend := func(w state.Witnesses) func(*bench) {
		return func(b *bench) { b.agree(b.disk.pair(pgClone).Amend(1, w)) }
	}
	used := steps{did: []string{"sync n3"}, waitsFor: "n3"}
	playBench(t, 1, 2, []benchCase{
		{"it is used once, after a wait", steps{did: []string{"", "sync n3", ""}, waitsFor: "n3"},
			after(func(*bench) {}, fallbackAfter-1, 1, 1)},
		{"at once if the standby is off", used, after(func(b *bench) {
			b.offProofs[2] = MemberProvenOff{Node: 2, Ring: b.engine.ring}
		}, 0)},
		{"again if that is in doubt", used,
			after(func(b *bench) { b.l.waitsFor, b.l.waitKnown = "n3", false }, fallbackAfter)},
		{"a failure is repeated after a pause", steps{did: []string{"sync n3", "", "sync n3"}},
			after(func(b *bench) { b.fails(resource.ActionSync, 1) }, fallbackAfter, observeEvery-1, 1)},
		{"a call that is broken off proves nothing", steps{did: []string{"sync n3"}},
			after(func(b *bench) { b.during[resource.ActionSync] = b.cancel }, fallbackAfter)},
		{"not before the withdrawal is on its own disk", steps{did: []string{""}, waitsFor: "n2"},
			after(func(b *bench) { b.disk.onDisk = nil }, fallbackAfter)},
		{"without a fallback, commits go on waiting", steps{did: []string{""}, waitsFor: "n2"},
			after(amend(state.Witnesses{Standby: "n2", Nodes: "n3", Need: 1, Withdrawn: true}), fallbackAfter)},
		{"a standby that the state does not know is not off", steps{did: []string{""}, waitsFor: "n2"},
			after(amend(state.Witnesses{Standby: "stranger", Nodes: "n3", Need: 1, Fallback: "n3"}), 0)},
	})
}

func TestWitness_MissingOneIsAProblem(t *testing.T) {
	t.Parallel()
	// shows returns the kind of the first problem, or nil if there is none.
	shows := func(after time.Duration, change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.promise("n3")
			change(b)
			b.pairs.noteWithdrawal(b.l)
			b.now = b.now.Add(b.saveLimit() + after)
			if problems := b.health.healthOf(b.l).Problems; len(problems) > 0 {
				return problems[0].Kind
			}
			return nil
		}
	}
	givenUp := func(b *bench) { b.agree(b.disk.pair(pgClone).WithoutStandby(1)) }
	playBench(t, 1, 2, []benchCase{
		{"after the time of a save", "witness-missing", shows(0, givenUp)},
		{"not before", nil, shows(-1, givenUp)},
		{"not while it keeps its standby", nil,
			shows(0, func(b *bench) { b.agree(b.disk.pair(pgClone).Withdraw(1)) })},
		{"not before the witnesses were told", nil,
			shows(0, func(b *bench) { b.disk.savePair(b.disk.pair(pgClone).WithoutStandby(1)) })},
		{"its own disk comes first", "state-unwritable",
			shows(0, func(b *bench) { givenUp(b); b.l.health.saves = b.disk.saves })},
	})
}

// The primary is gone, the others have restarted, and the fallback has more data than the standby.
func TestWitness_FallbackTakesOver(t *testing.T) {
	t.Parallel()
	holds := func(b *bench, id cluster.NodeID, end uint64) {
		b.st.RecordOn(pgClone, id).NotePosition(record.PositionReport{Read: true, Position: at(end)})
	}
	prepare := func(b *bench, fallback cluster.NodeID) {
		b.hear(2, state.PairMsg{Op: state.PairObserve, Pair: b.disk.pair(pgClone),
			Observation: state.Observation{Position: *at(5)}})
		b.promise(b.st.NodeName(fallback))
		b.savedBy(1, 3)
		b.st.Node(2).Member, b.r.Sync, b.l.tenure = false, record.Unsynced, tenure{}
		holds(b, 1, 5)
		holds(b, 3, 5)
		holds(b, fallback, 6)
		b.give(fallback, api.ServiceStarting)
	}
	type messages struct{ beforeSave, afterSave int }
	primary := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			prepare(b, 3)
			change(b)
			b.pairs.advance()
			return b.disk.pair(pgClone).Primary
		}
	}
	playBench(t, 2, 1, []benchCase{
		{"the standby yields", "n3", primary(func(*bench) {})},
		{"and says so only when that is on its disk", messages{afterSave: 1}, func(b *bench) any {
			prepare(b, 3)
			b.pairs.yieldToFallback(b.l, b.r)
			b.pairs.sendPair(b.l, b.r)
			early := len(b.sent())
			b.run()
			b.pairs.sendPair(b.l, b.r)
			return messages{beforeSave: early, afterSave: len(b.sent())}
		}},
		{"only for a start", "n2", primary(func(b *bench) { b.give(3, api.ServiceStopping) })},
		{"only to the successor", "n2", primary(func(b *bench) { holds(b, 1, 7) })},
		{"not to itself", "n2", primary(func(b *bench) { holds(b, 1, 7); b.give(1, api.ServiceStarting) })},
		{"not after a pause", "n2", primary(func(b *bench) { b.pause.active = true })},
		{"not if it knows a newer pair", "n2", primary(func(b *bench) { b.knows("n2", "n1") })},
	})
	type promotion struct {
		early, late, reason string
		mayRollBack         bool
	}
	promotes := func(meanwhile func(*bench)) func(*bench) any {
		return func(b *bench) any {
			prepare(b, 1)
			var end AgentEnded
			b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) { end = b.roles.becomePrimary(seq, b.r) })
			early := b.run()
			meanwhile(b)
			late := b.run()
			return promotion{early: early, late: late, mayRollBack: b.l.rollback != nil, reason: end.Reason}
		}
	}
	playBench(t, 2, 3, []benchCase{
		{"the fallback waits for that, and can go back", promotion{late: "reach", mayRollBack: true},
			promotes(func(b *bench) { b.knows("n1", "") })},
		{"it gives up in time", promotion{reason: "n3 did not record..."},
			promotes(func(b *bench) { b.now = b.now.Add(b.saveLimit()) })},
		{"it has nothing to yield to the standby", "n2", func(b *bench) any {
			prepare(b, 1)
			holds(b, 3, 7)
			b.give(3, api.ServiceStarting)
			b.pairs.advance()
			return b.disk.pair(pgClone).Primary
		}},
	})
}
