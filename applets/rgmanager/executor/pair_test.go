package executor

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const pgClone = "service:pg"

// bench is node 1 of a cluster with a database, in a condition that a test sets by hand. No other node reacts.
type bench struct {
	*Core
	t       *testing.T
	l, role *localService
	r, own  *state.Record
	// results has the results of an action, in turn. The last one repeats, and without any it succeeds.
	results map[string][]AgentEnded
	// during runs while the agent of an action does.
	during map[string]func()
}

func at(end uint64) *resource.Position {
	return &resource.Position{System: "1", History: []resource.Timeline{{ID: 1}}, End: end}
}

// newBench returns a bench on which the role runs on primary, and standby is synchronous.
func newBench(t *testing.T, primary, standby cluster.NodeID) *bench {
	t.Helper()
	c := newRig(t, 3, `<service name="pg" copies="all"><postgres name="main" data="/srv/pg"/></service>`+
		`<service name="db"><promote service="pg"/></service>`).proc(1).Core
	t.Cleanup(c.Close)
	b := &bench{c, t, c.services.instanceOf(pgClone), c.services.get("service:db"), c.st.Records["service:db"],
		c.st.RecordOn(pgClone, 1),
		map[string][]AgentEnded{}, map[string]func(){}}
	b.give(primary, api.ServiceStarted)
	b.hear(primary, state.PairMsg{Op: state.PairSaved,
		Pair: b.st.Pairs.PairOf(b.r).Next(1, b.st.NodeName(primary), "")})
	b.hear(primary, state.PairMsg{Op: state.PairAppoint,
		Incarnation: b.st.Pairs.IncarnationOf(pgClone, b.st.Node(standby)),
		Pair:        b.st.Pairs.PairOf(b.r).Next(1, b.st.NodeName(primary), b.st.NodeName(standby))})
	b.disk.settings = nil
	b.disk.save()
	b.disk.onDisk, b.out = b.disk.settings, nil
	if primary != 1 {
		b.r.NoteReceipt(record.Receipt{Node: 1, Counter: b.disk.pair(pgClone).Counter, Retained: standby == 1})
		b.l.tenure.retained = b.disk.pair(pgClone).Counter
	}
	b.l.replication, b.l.health = replication{}, healthState{probedAt: b.now, saves: -1}
	b.role.setTree(b.conf.tree[b.role.Name()])
	if name := b.st.NodeName(standby); primary == 1 {
		b.l.FoundRole(true)
		b.role.EndStart(true)
		b.l.waitsFor, b.l.waitKnown, b.l.observed, b.l.observeAt = name, true, true, b.now.Add(time.Hour)
		b.l.followers = []resource.Follower{{Node: name}}
	}
	clear(b.inFlight)
	return b
}

// give sets the owner and the state of the role.
func (b *bench) give(owner cluster.NodeID, to api.ServiceState) {
	b.r.Owner, b.r.State, b.r.OwnerInstance = owner, to, cmp.Or(b.st.Node(owner), &state.Node{}).Instance
}

// hear applies a message of a node.
func (b *bench) hear(id cluster.NodeID, m state.Message) {
	b.t.Helper()
	if _, err := b.st.Apply(b.st.Node(id).Process(), b.engine.view, m.Encode(b.stamp())); err != nil {
		b.t.Fatal(err)
	}
}

// knows makes a pair that only this node knows of. It is on the disk.
func (b *bench) knows(primary, standby string) {
	b.disk.savePair(b.disk.pair(pgClone).Next(1, primary, standby))
	b.disk.onDisk, b.out = b.disk.settings, nil
}

// run lets the sequences work. It returns the agents and saves in their order, and then the kinds of the messages.
func (b *bench) run() string {
	var did []string
	for b.sequences.advance(); len(b.out) > 0; b.sequences.advance() {
		a := b.out[0]
		b.out = b.out[1:]
		switch a := a.(type) {
		case SaveSettings:
			did, b.disk.onDisk, b.disk.saves = append(did, "save"), a.Settings, b.disk.saves+1
		case RunAgent:
			x, action := a.Call.Instance, a.Call.Action
			did = append(did, strings.TrimSpace(action+" "+x.SyncStandby))
			if do := b.during[action]; do != nil {
				do()
			}
			var end AgentEnded
			if all := b.results[action]; len(all) > 0 {
				end, b.results[action] = all[0], all[min(1, len(all)-1):]
			}
			seq := b.sequences.byRun(a.ID)
			seq.runID, seq.ended = 0, end
		}
	}
	for _, key := range slices.Sorted(maps.Keys(b.inFlight)) {
		key = strings.NewReplacer("pair 0", "saved", "pair 1", "appoint", "pair 2", "revoke", "pair 3", "resign",
			"pair 4", "observe", "pair 5", "receipt", pgClone, "").Replace(key)
		did = append(did, "send "+strings.Fields(key)[0])
	}
	return strings.Join(did, ", ")
}

// keep takes one step of advance.
func (b *bench) keep() string {
	b.pairs.advance()
	return b.run()
}

// sequenceEnd is what a sequence has done, as run returns it, and how it has ended. exit is -1 while it goes on.
type sequenceEnd struct {
	did    string
	exit   int
	reason string
}

// runSequence runs a function as a sequence.
func (b *bench) runSequence(do func(*sequence) AgentEnded) sequenceEnd {
	end := AgentEnded{Exit: -1}
	b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) { end = do(seq) })
	did := b.run()
	return sequenceEnd{did: did, exit: end.Exit, reason: end.Reason}
}

func (b *bench) cancel() { b.sequences.cancel(func(*sequence) bool { return true }) }

func (b *bench) fails(action string, exits ...int) {
	for _, exit := range exits {
		b.results[action] = append(b.results[action],
			AgentEnded{Exit: max(exit, -exit), Unknown: exit < 0, Reason: fmt.Sprint(action, exit)})
	}
}

// anyText at the end of an expected text stands for any rest.
const anyText = "..."

// benchCase is a story on a new bench.
type benchCase struct {
	name string
	// want is the result of play, or the text that a single value prints as. Each text in it may end with anyText.
	want any
	play func(b *bench) any
}

func playBench(t *testing.T, primary, standby cluster.NodeID, all []benchCase) {
	t.Helper()
	begins := func(text, pattern string) bool {
		head, open := strings.CutSuffix(pattern, anyText)
		return open && strings.HasPrefix(text, head)
	}
	sameText := gocmp.Comparer(func(a, b string) bool { return a == b || begins(a, b) || begins(b, a) })
	allFields := gocmp.Exporter(func(reflect.Type) bool { return true })
	for _, tc := range all {
		got := tc.play(newBench(t, primary, standby))
		if _, isText := tc.want.(string); isText {
			got = fmt.Sprint(got)
		}
		if diff := gocmp.Diff(tc.want, got, sameText, allFields); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.name, diff)
		}
	}
}

// keeps returns the story in which advance follows a change.
func keeps(change func(*bench)) func(*bench) any {
	return func(b *bench) any { change(b); return b.keep() }
}

func TestPair_Primary(t *testing.T) {
	t.Parallel()
	type clipped struct {
		lineBreak bool
		slots     int
	}
	type switchover struct {
		waits, dueAtLimit, waitsWhenDegraded bool
		touched                              int
	}
	type chosen struct{ afterPause, inSwitchover, afterBackoff string }
	type appointment struct {
		sentBeforeSave int
		afterSave      string
	}
	type lagging struct{ atFirst, atLimit []string }
	due := func(then func(*bench)) func(*bench) any {
		return keeps(func(b *bench) { b.l.observeAt = time.Time{}; b.l.sendAt = b.now.Add(time.Hour); then(b) })
	}
	lost := func(b *bench) { b.l.followers, b.l.misses = nil, missesToRevoke }
	alone := func(b *bench) {
		b.knows("n1", "")
		b.hear(1, state.PairMsg{Op: state.PairSaved, Pair: b.disk.pair(pgClone)})
		b.l.waitsFor = ""
	}
	// sees lets the primary observe a position, after the state has heard of another one.
	sees := func(known, seen *resource.Position) func(*bench) any {
		return due(func(b *bench) {
			followers := []resource.Follower{{Node: "n2"}}
			b.hear(1, state.PairMsg{Op: state.PairObserve, Pair: b.disk.pair(pgClone),
				Observation: state.Observation{Followers: followers, Position: *known}})
			b.results[resource.ActionFollowers] = []AgentEnded{{Report: resource.Report{Followers: followers,
				Position: seen}}}
		})
	}
	const observes = "followers n2, send observe"
	playBench(t, 1, 2, []benchCase{
		{"it observes", "followers n2", due(func(*bench) {})},
		{"a standby that was bypassed once is revoked, although it follows", "send revoke", func(b *bench) any {
			for _, bypassed := range []bool{true, false} {
				b.results[resource.ActionFollowers] = []AgentEnded{{Report: resource.Report{Bypassed: bypassed,
					Followers: []resource.Follower{{Node: "n2"}}}}}
				b.pairs.observeFollowers(b.l, b.r)
				b.run()
			}
			clear(b.inFlight)
			return b.keep()
		}},
		{"it counts again when it has caught up", "false", func(b *bench) any {
			alone(b)
			b.l.bypassed = true
			b.keep()
			return b.l.bypassed
		}},
		{"the agent learns from where a standby connects", "[n2=192.0.2.2]", func(b *bench) any {
			b.hear(2, state.HealthMsg{Service: pgClone, Health: resource.Health{Source: "192.0.2.2"}})
			return b.services.describeInstance(b.l).Sources
		}},
		{"not during a job", "", due(func(b *bench) { b.l.job = &job{purpose: forUpdate} })},
		{"not with an instance that is not started", "", due(func(b *bench) { b.l.Degrade() })},
		{"or is another process's", "", due(func(b *bench) { b.own.OwnerInstance++ })},
		{"or is not promoted", "", due(func(b *bench) { b.l.FoundRole(false) })},
		{"or without a role", "", due(func(b *bench) { delete(b.services.locals, b.role.Name()) })},
		{"not while rgmanager ends", "", due(func(b *bench) { b.shutdown.keepServices = true })},
		{"nothing is told after it has left", "", due(func(b *bench) { b.knows("n1", ""); b.shutdown.left = true })},
		{"a position that has grown can wait", "followers n2", sees(at(5), at(6))},
		{"so can none", "followers n2", sees(at(5), nil)},
		{"a new timeline cannot", observes,
			sees(at(5), &resource.Position{System: "1", History: []resource.Timeline{{ID: 2, Begin: 5}}, End: 6})},
		{"none is reported before the witnesses know that it is alone", "followers, send saved", func(b *bench) any {
			pair := b.disk.pair(pgClone).Amend(1, state.Witnesses{Standby: "n2", Nodes: "n3", Need: 1})
			b.disk.savePair(pair.WithoutStandby(1))
			b.disk.onDisk, b.out = b.disk.settings, nil
			return sees(&resource.Position{}, at(5))(b)
		}},
		{"an observation that is broken off asks for no check", "false", func(b *bench) any {
			b.during[resource.ActionFollowers] = b.cancel
			b.l.BeginCheck(time.Time{})
			b.fails(resource.ActionFollowers, 1)
			due(func(*bench) {})(b)
			return b.l.CheckRequested()
		}},
		{"a standby that is lost is revoked", "send revoke", keeps(lost)},
		{"not by a node that the state does not know as the owner", "", keeps(func(b *bench) {
			lost(b)
			b.r.OwnerInstance++
		})},
		{"a primary that the pair does not name makes a new one", "save, send saved", keeps(func(b *bench) {
			b.hear(2, state.PairMsg{Op: state.PairSaved, Pair: b.disk.pair(pgClone).Next(1, "n3", "")})
		})},
		{"alone, it chooses a standby", "sync n2, save", keeps(alone)},
		{"one that did not catch up gives way for a while, except in a switchover",
			chosen{afterPause: "n2", inSwitchover: "n3", afterBackoff: "n3"}, func(b *bench) any {
				alone(b)
				b.l.followers = append(b.l.followers, resource.Follower{Node: "n3"})
				b.fails(resource.ActionSync, 1)
				b.keep()
				wanted := func(after time.Duration, target cluster.NodeID) string {
					b.now, b.r.Target = b.now.Add(after), target
					return b.pairs.wantedSyncStandby(b.l, b.r).Name
				}
				return chosen{afterPause: wanted(syncPause, 0), inSwitchover: wanted(0, 3),
					afterBackoff: wanted(syncBackoff, 0)}
			}},
		{"not while the others know an older pair", "send saved",
			keeps(func(b *bench) { alone(b); b.knows("n1", "") })},
		{"or another owner", "", keeps(func(b *bench) { alone(b); b.r.OwnerInstance++ })},
		{"not one that is proven off, or unknown", "", keeps(func(b *bench) {
			alone(b)
			b.l.followers = append(b.l.followers, resource.Follower{Node: "stranger"})
			b.offProofs[2] = MemberProvenOff{Node: 2, Ring: b.engine.ring}
		})},
		{"an appointment is sent only when it is on the disk",
			appointment{afterSave: "send appoint"}, func(b *bench) any {
				alone(b)
				pair := b.disk.savePair(b.disk.nextPair(b.l, "n2"))
				b.l.appointing = &state.PairMsg{Op: state.PairAppoint, Pair: pair}
				b.pairs.sendPair(b.l, b.r)
				sentEarly := len(b.inFlight)
				b.run() // The save ends.
				b.pairs.sendPair(b.l, b.r)
				return appointment{sentBeforeSave: sentEarly, afterSave: b.run()}
			}},
		{"a choice that is broken off appoints nobody", "sync n2", keeps(func(b *bench) {
			alone(b)
			b.during[resource.ActionSync] = b.cancel
		})},
		{"of two that did not catch up, the first is not forgotten", "n3", func(b *bench) any {
			alone(b)
			b.l.followers = append(b.l.followers, resource.Follower{Node: "n3"})
			b.l.backOff("n2", b.now)
			b.l.backOff("n3", b.now)
			return b.pairs.wantedSyncStandby(b.l, b.r).Name
		}},
		{"one that has caught up after all stays", "", keeps(func(b *bench) {
			b.l.followers = append(b.l.followers, resource.Follower{Node: "n3"})
			b.l.backOff("n2", b.now)
		})},
		{"after a demotion by hand, it cannot know what commits wait for", "false", func(b *bench) any {
			b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) {
				b.prober.probeAll(seq, b.l.Tree().Promotables(), probeResults{})
			})
			b.run()
			return b.l.waitKnown
		}},
		{"a role that has been removed has no handover", "", func(b *bench) any {
			delete(b.st.Records, b.r.Name)
			return b.jobs.database(&job{service: b.role, op: resource.Stop, purpose: forTask})
		}},
		{"what a check has seen must fit into a message", clipped{slots: resource.MaxSlots}, func(b *bench) any {
			b.health.noteCheck(b.l, AgentEnded{Report: resource.Report{Health: &resource.Health{Source: "a\nb",
				Problems: []resource.Problem{{AtRisk: "a\nb"}}, Slots: make([]string, resource.MaxSlots+1)}}})
			h := b.health.healthOf(b.l)
			return clipped{lineBreak: strings.Contains(h.Source+h.Problems[0].AtRisk, "\n"), slots: len(h.Slots)}
		}},
		{"lag and backlog add up, and count after lagLimit",
			lagging{atLimit: []string{"n2", "n3"}}, func(b *bench) any {
				b.l.followers = []resource.Follower{{Node: "n2", Lag: syncLag, Backlog: 1}}
				first := b.pairs.trackLagging(b.l, b.r)
				b.now = b.now.Add(lagLimit)
				return lagging{atFirst: first, atLimit: b.pairs.trackLagging(b.l, b.r)}
			}},
		{"a switchover waits for its target, and then stays",
			switchover{waits: true, dueAtLimit: true, touched: 1}, func(b *bench) any {
				b.r.Task, b.r.State, b.r.AfterStop, b.r.Target = record.TaskStop, api.ServiceStopping,
					record.AfterStopRelocate, 3
				b.r.Epoch, b.agenda.dueAt, b.agenda.touched = 9, b.now.Add(time.Hour), nil
				waits := b.pairs.holdStopForCatchUp(b.role, b.r)
				due := b.agenda.dueAt.Equal(b.now.Add(CatchUpLimit))
				b.now = b.now.Add(CatchUpLimit)
				b.pairs.holdStopForCatchUp(b.role, b.r)
				b.role.Degrade()
				got := switchover{waits: waits, dueAtLimit: due, touched: len(b.agenda.touched)}
				got.waitsWhenDegraded = b.pairs.holdStopForCatchUp(b.role, b.r)
				return got
			}},
	})
}

func TestPair_Stall(t *testing.T) {
	t.Parallel()
	type failedAt struct{ justBefore, limit bool }
	stalled := resource.Health{Stalled: "frozen"}
	stall := func(b *bench) {
		b.hear(b.r.Owner, state.HealthMsg{Service: pgClone})
		b.hear(b.r.Owner, state.HealthMsg{Service: pgClone, Health: stalled})
	}
	answered := func(b *bench) {
		stall(b)
		b.hear(2, state.HealthMsg{Service: pgClone, Stall: b.st.Pairs.Stall(b.r)})
	}
	fails := func(meanwhile func(*bench)) func(*bench) any {
		return func(b *bench) any {
			answered(b)
			b.results["status"] = []AgentEnded{{Exit: resource.ExitPromoted,
				Report: resource.Report{Health: &stalled}}}
			b.during["status"] = func() { meanwhile(b) }
			b.pairs.confirmStall(b.l, b.r)
			b.run()
			return b.l.CheckFailed()
		}
	}
	playBench(t, 1, 2, []benchCase{
		{"it is confirmed", "true", fails(func(*bench) {})},
		{"it waits for as long as the storage may pause", failedAt{limit: true}, func(b *bench) any {
			conf := *b.conf.current.Config
			conf.Storage.MaxPause, b.conf.current.Config = time.Minute, &conf
			answered(b)
			end := AgentEnded{Exit: resource.ExitPromoted, Report: resource.Report{Health: &stalled}}
			b.results["status"] = []AgentEnded{end}
			b.health.noteCheck(b.l, end)
			failsAfter := func(d time.Duration) bool {
				b.now = b.now.Add(d)
				b.health.noteCheck(b.l, end)
				b.pairs.drivePrimary(b.l, b.r)
				b.run()
				return b.l.CheckFailed()
			}
			return failedAt{justBefore: failsAfter(59 * time.Second), limit: failsAfter(time.Second)}
		}},
		{"it has ended", "false", fails(func(b *bench) { b.results["status"][0].Report.Health = &resource.Health{} })},
		{"the answer is to a later stall", "false", fails(answered)},
		{"the standby has become unfit", "false", fails(func(b *bench) {
			b.hear(2, state.HealthMsg{Service: pgClone, Health: resource.Health{Unfit: "full"}})
		})},
		{"the role has gone", "false", fails(func(b *bench) { b.r.OwnerInstance++ })},
	})
	playBench(t, 2, 1, []benchCase{
		{"a standby that was paused does not answer", "status", func(b *bench) any {
			stall(b)
			b.results["status"] = []AgentEnded{{Report: resource.Report{Health: &resource.Health{}}}}
			b.during["status"] = func() { b.pause.active = true }
			b.pairs.answerStall(b.l, b.r)
			return b.run()
		}},
	})
}

func TestPair_Standby(t *testing.T) {
	t.Parallel()
	revoked := func(b *bench) { b.hear(2, state.PairMsg{Op: state.PairRevoke, Pair: b.st.Pairs.PairOf(b.r)}) }
	stopped := func(b *bench) { b.give(0, api.ServiceStopped); b.l.position, b.l.followedAt = at(5), b.now }
	// failed lets the promotion of this node have failed, beside an old primary that holds as much.
	type known struct{ looking, following bool }
	type rebuild struct{ again, done bool }
	type told struct{ rebuild, deleteOld bool }
	type pair struct {
		primary     string
		mayRollBack bool
	}
	failed := func(then func(*bench)) func(*bench) any {
		return func(b *bench) any {
			stopped(b)
			b.hear(2, state.PositionMsg{Service: pgClone,
				PositionReport: record.PositionReport{Read: true, Position: at(5)}})
			b.l.rollback = &rollback{to: b.disk.pair(pgClone), end: at(5)}
			b.knows("n1", "")
			then(b)
			b.pairs.advance()
			return pair{primary: b.disk.pair(pgClone).Primary, mayRollBack: b.l.rollback != nil}
		}
	}
	wantRebuild := func(b *bench) {
		b.hear(2, state.RequestMsg{Request: state.SetAttribute{Attribute: api.Attribute{
			Node: "n1", Name: resource.RebuildAttribute(pgClone), Value: "1", Lifetime: api.UntilReboot}}})
		b.knows("n2", "")
	}
	playBench(t, 2, 1, []benchCase{
		{"it follows", "follow", keeps(func(*bench) {})},
		{"not while it is promoted", "", keeps(func(b *bench) { b.l.FoundRole(true) })},
		{"or its role may be running", "", keeps(func(b *bench) { b.role.BeginStart() })},
		{"the state may know a newer pair than the disk", "n2", func(b *bench) any {
			b.disk.settings = nil
			return b.disk.pair(pgClone).Primary
		}},
		{"it follows again when the last member is updated", "false true", func(b *bench) any {
			b.st.Version = tlsVersion - 1
			b.keep()
			before := b.pairs.followDue(b.l, b.r, "n2", false)
			b.st.Version = tlsVersion
			return fmt.Sprint(before, b.pairs.followDue(b.l, b.r, "n2", false))
		}},
		{"it resigns", "follow, send resign", keeps(revoked)},
		{"not from a pair that it has left", "follow, send saved",
			keeps(func(b *bench) { revoked(b); b.knows("n1", "") })},
		{"it says what it holds", "send position", keeps(stopped)},
		{"not before its start has ended", "", keeps(func(b *bench) { stopped(b); b.l.Degrade() })},
		{"or for another process", "", keeps(func(b *bench) { stopped(b); b.own.OwnerInstance++ })},
		{"it knows that while it looks again, and not while it follows", known{looking: true}, func(b *bench) any {
			b.give(0, api.ServiceStopped)
			b.l.position = at(5)
			b.results[resource.ActionFollow] = []AgentEnded{{Report: resource.Report{Position: at(5)}}}
			b.pairs.driveStandby(b.l, b.r)
			looking := b.l.position != nil
			b.run()
			b.give(2, api.ServiceStarted)
			b.keep()
			return known{looking: looking, following: b.l.position != nil}
		}},
		{"a new primary ends only the follow of this instance", canceled{ownRoutine: true}, func(b *bench) any {
			return b.canceledBy(func() { b.pairs.driveStandby(b.l, b.r) })
		}},
		{"a promotion spares a look at the data only while it lasts", canceled{ownRoutine: true}, func(b *bench) any {
			b.give(0, api.ServiceStopped)
			b.keep()
			return b.canceledBy(func() { b.sequences.cancelRoutine(b.l) })
		}},
		{"a follow that fails during a stop reports nothing", "false", func(b *bench) any {
			b.fails(resource.ActionFollow, 1)
			b.during[resource.ActionFollow] = func() { b.l.Degrade() }
			b.keep()
			return b.l.CheckFailed()
		}},
		{"a rebuild needs a primary", "false", func(b *bench) any {
			wantRebuild(b)
			b.give(0, api.ServiceStopped)
			b.pairs.driveStandby(b.l, b.r)
			return b.l.rebuilding
		}},
		{"and waits while commits wait for this node", "false", func(b *bench) any {
			wantRebuild(b)
			b.knows("n2", "n1")
			b.pairs.driveStandby(b.l, b.r)
			return b.l.rebuilding
		}},
		{"and happens once", rebuild{done: true}, func(b *bench) any {
			wantRebuild(b)
			b.l.rebuilt = true
			b.pairs.driveStandby(b.l, b.r)
			again := b.l.rebuilding
			b.run()
			return rebuild{again: again, done: b.l.rebuilt}
		}},
		{"every agent hears of it, and whether the old data may go", told{rebuild: true, deleteOld: true},
			func(b *bench) any {
				b.hear(2, state.RequestMsg{Request: state.SetAttribute{Attribute: api.Attribute{
					Node: "n1", Name: resource.RebuildAttribute(pgClone), Value: resource.RebuildDeletingOld,
					Lifetime: api.UntilReboot}}})
				x := b.services.describeInstance(b.l)
				return told{rebuild: x.Rebuild, deleteOld: x.DeleteOld}
			}},
		{"a rollback", pair{primary: "n2"}, failed(func(*bench) {})},
		{"none while the instance may be promoted", pair{primary: "n1", mayRollBack: true},
			failed(func(b *bench) { b.l.FoundRole(true) })},
		{"or is being promoted again", pair{primary: "n1", mayRollBack: true},
			failed(func(b *bench) { b.sequences.add(b.sequences.routine(b.l), func(*sequence) {}) })},
		{"none after a promotion by hand, which may have added data", pair{primary: "n1"}, failed(func(b *bench) {
			b.fails("status", resource.ExitPromoted, 0)
			for range b.results["status"] {
				b.sequences.add(b.sequences.routine(b.l), func(seq *sequence) {
					b.prober.probeAll(seq, b.l.Tree().Promotables(), probeResults{})
				})
				b.run()
			}
		})},
		{"none after another node has got the pair", pair{primary: "n3"},
			failed(func(b *bench) { b.knows("n3", "") })},
	})
}

// In maintenance mode, a standby follows only to complete a switchover that was under way.
func TestPair_StandbyInMaintenance(t *testing.T) {
	t.Parallel()
	follows := func(switchover bool, then func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.st.MaintenanceUntil, b.r.Finishing = b.now.Unix()+60, switchover
			b.give(2, api.ServiceStarting)
			b.pairs.advance()
			b.r.Finishing = false
			b.give(2, api.ServiceStarted)
			then(b)
			b.pairs.advance()
			return b.pairs.mayFollow(b.l, b.r, b.own)
		}
	}
	playBench(t, 2, 1, []benchCase{
		{"without a switchover", "false", follows(false, func(*bench) {})},
		{"after one", "true", follows(true, func(*bench) {})},
		{"it has followed the old primary", "true", follows(true, func(b *bench) {
			b.l.following, b.l.followedAt = "n3", b.now
		})},
		{"it has only begun to follow the new one", "true", follows(true, func(b *bench) { b.pairs.advance() })},
		{"it has followed the new one", "false", follows(true, func(b *bench) { b.keep() })},
		{"the switchover has failed", "false", follows(true, func(b *bench) { b.give(0, api.ServiceStopped) })},
		{"the instance is frozen", "false", follows(true, func(b *bench) { b.own.Flags = api.FlagFrozen })},
		{"during a refresh", "false", follows(true, func(b *bench) { b.r.Refresh.Phase = record.RefreshProbing })},
		{"the instance was promoted meanwhile", "false", follows(true, func(b *bench) {
			b.l.FoundRole(true)
			b.pairs.advance()
			b.l.FoundRole(false)
		})},
	})
}

// canceledBy says which sequences a function cancels: a routine one of the instance, another one, and one of another
// instance.
func (b *bench) canceledBy(do func()) canceled {
	all := []*sequence{b.sequences.routine(b.l), {instance: b.l}, b.sequences.routine(&localService{})}
	for _, seq := range all {
		b.sequences.add(seq, func(*sequence) {})
	}
	do()
	return canceled{ownRoutine: all[0].canceled, ownOther: all[1].canceled, foreignRoutine: all[2].canceled}
}

// canceled is the result of canceledBy.
type canceled struct{ ownRoutine, ownOther, foreignRoutine bool }

func TestRole_Promotion(t *testing.T) {
	t.Parallel()
	promotes := func(meanwhile func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.give(1, api.ServiceStarting)
			b.during[resource.ActionReach] = func() { meanwhile(b) }
			return b.runSequence(func(seq *sequence) AgentEnded { return b.roles.promote(seq, b.role) })
		}
	}
	type paused struct {
		sequenceEnd
		afterCancel, primary string
	}
	refused := sequenceEnd{did: "reach", exit: 1, reason: "the instance of service:pg is no longer known..."}
	playBench(t, 2, 1, []benchCase{
		{"the pair is saved first", sequenceEnd{did: "reach, save, promote"}, promotes(func(*bench) {})},
		{"what others have beyond its data may be rewound", "true", func(b *bench) any {
			b.results[resource.ActionReach] = []AgentEnded{{Report: resource.Report{Position: at(5)}}}
			promotes(func(*bench) {})(b)
			return slices.Contains(b.disk.pair(pgClone).Abandoned(), at(5).Timeline())
		}},
		{"the health of the standby is forgotten", "", func(b *bench) any {
			promotes(func(b *bench) { b.l.health.seen.Stalled = "it hangs" })(b)
			return b.health.healthOf(b.l).Stalled
		}},
		{"the right has ended meanwhile", refused, promotes(func(b *bench) {
			b.hear(1, state.PairMsg{Op: state.PairRevoke, Pair: b.disk.pair(pgClone)})
		})},
		{"it has given the pair away", refused, promotes(func(b *bench) { b.knows("n2", "") })},
		{"it has made the pair as a successor", sequenceEnd{did: "reach, promote"}, promotes(func(b *bench) {
			b.hear(1, state.PairMsg{Op: state.PairRevoke, Pair: b.disk.pair(pgClone)})
			b.knows("n1", "")
		})},
		{"the role has been removed", refused, promotes(func(b *bench) { delete(b.st.Records, b.r.Name) })},
		{"it is broken off", sequenceEnd{did: "reach", exit: 1, reason: "could not record..."},
			promotes(func(b *bench) { b.cancel() })},
		{"the node is paused, and then it is broken off",
			paused{sequenceEnd: sequenceEnd{did: "reach", exit: -1}, primary: "n2"}, func(b *bench) any {
				end := promotes(func(b *bench) { b.pause.active = true })(b).(sequenceEnd)
				b.cancel()
				return paused{sequenceEnd: end, afterCancel: b.run(), primary: b.disk.pair(pgClone).Primary}
			}},
		{"it is broken off at once",
			sequenceEnd{exit: 1, reason: "the promotion was interrupted"}, func(b *bench) any {
				return b.runSequence(func(seq *sequence) AgentEnded {
					b.cancel()
					return b.roles.promote(seq, b.role)
				})
			}},
		{"the role has left before",
			sequenceEnd{exit: 1, reason: "service:db was removed from the configuration"}, func(b *bench) any {
				delete(b.st.Records, b.r.Name)
				return promotes(nil)(b)
			}},
		{"an OCF agent has no pair", sequenceEnd{did: "promote"}, func(b *bench) any {
			b.st.PolicyOf(b.r).Roles[0].Synchronous = false
			return promotes(nil)(b)
		}},
		{"the end of the data is not known after an attempt", "true", func(b *bench) any {
			b.fails(resource.ActionPromote, 1)
			promotes(func(b *bench) {
				b.l.rollback = &rollback{end: at(5)}
				b.knows("n1", "")
			})(b)
			return b.l.rollback.end == nil
		}},
	})
}

func TestRole_Demotion(t *testing.T) {
	t.Parallel()
	const promoted, unknown = resource.ExitPromoted, -1
	// demotes ends the first action with one status, and the checks with others. A negative one has found nothing out.
	demotes := func(change func(*bench), first int, checks ...int) func(*bench) any {
		return func(b *bench) any {
			b.fails(resource.ActionDemote, first)
			b.fails("status", checks...)
			b.l.BeginCheck(time.Time{})
			change(b)
			return b.runSequence(b.roles.demote)
		}
	}
	type demoted struct {
		sequenceEnd
		checksInstance bool
	}
	// withCheck adds to the result of demotes whether a check of the instance is asked for.
	withCheck := func(play func(*bench) any) func(*bench) any {
		return func(b *bench) any {
			return demoted{sequenceEnd: play(b).(sequenceEnd), checksInstance: b.l.CheckRequested()}
		}
	}
	same, probe := func(*bench) {}, func(b *bench) { b.l.FoundRole(false) }
	unstarted := func(b *bench) { b.l.FoundRole(false); b.l.setPossiblyRunning(false) }
	type checked struct {
		ran                      sequenceEnd
		promoted, checksInstance bool
	}
	checks := func(exit int) func(*bench) any {
		return func(b *bench) any {
			b.l.FoundRole(false)
			b.l.BeginCheck(time.Time{})
			b.fails("status", exit)
			ran := b.runSequence(b.roles.checkPromoted)
			return checked{ran: ran, promoted: b.l.Promoted(), checksInstance: b.l.CheckRequested()}
		}
	}
	type stopped struct{ failed, checksInstance bool }
	stops := func(change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			b.fails("status", promoted)
			b.l.BeginCheck(time.Time{})
			change(b)
			b.runSequence(b.roles.demoteOrStop)
			return stopped{failed: b.l.CheckFailed(), checksInstance: b.l.CheckRequested()}
		}
	}
	done := demoted{sequenceEnd: sequenceEnd{did: "demote, status"}}
	doneAfterProbe := demoted{sequenceEnd: sequenceEnd{did: "status, demote, status"}}
	onlyProbed := sequenceEnd{did: "status", reason: anyText}
	playBench(t, 1, 2, []benchCase{
		{"it fails, and has worked", done, withCheck(demotes(same, 1, 0))},
		{"it fails", sequenceEnd{did: "demote, status", exit: 1, reason: "demote1..."}, demotes(same, 1, promoted)},
		{"it lies", sequenceEnd{did: "demote, status", exit: 1,
			reason: "Demoting postgres:main of service:pg@n1 did not take..."},
			demotes(same, 0, promoted)},
		{"it stops the server", demoted{sequenceEnd: done.sequenceEnd, checksInstance: true},
			withCheck(demotes(same, 0, resource.ExitNotRunning))},
		{"the check finds nothing out", sequenceEnd{did: "demote, status", exit: 1, reason: "status-1..."},
			demotes(same, 0, unknown)},
		{"nothing was promoted", onlyProbed, demotes(probe, 0, 0)},
		{"something was", doneAfterProbe, withCheck(demotes(probe, 0, promoted, 0))},
		{"that is not known", doneAfterProbe, withCheck(demotes(probe, 0, -resource.ExitNotRunning, 0))},
		{"the agent is missing, and never ran", onlyProbed, demotes(unstarted, 0, resource.ExitNotInstalled)},
		{"it is missing now", doneAfterProbe, withCheck(demotes(probe, 0, resource.ExitNotInstalled, 0))},
		{"it never ran, but is promoted", doneAfterProbe, withCheck(demotes(unstarted, 0, promoted, 0))},
		{"an instance that is stopped instead has failed", stopped{failed: true, checksInstance: true}, stops(same)},
		{"not if it was not started", stopped{}, stops(func(b *bench) { b.l.Degrade() })},
		{"another report is not replaced", stopped{checksInstance: true},
			stops(func(b *bench) { b.l.QueueReport(state.ReportMsg{Kind: state.ReportDone}) })},
		{"a stop that fails gives its reason",
			sequenceEnd{did: "demote, status, stop, stop", exit: 1, reason: "stop1"}, func(b *bench) any {
				b.fails("status", promoted)
				b.fails("stop", 1, 0)
				return b.runSequence(b.roles.demoteOrStop)
			}},
		{"one that is broken off stops nothing",
			sequenceEnd{did: "demote", exit: 1, reason: "Demoting postgres:main..."}, func(b *bench) any {
				b.during[resource.ActionDemote] = b.cancel
				return b.runSequence(b.roles.demoteOrStop)
			}},
		{"a check finds it promoted", checked{ran: sequenceEnd{did: "status"}, promoted: true}, checks(promoted)},
		{"or failed", checked{ran: sequenceEnd{did: "status", exit: 9, reason: "status9"}, checksInstance: true},
			checks(resource.ExitFailedPromoted)},
	})
}

// TestRole_StandsInForAnAgent: the actions of a <promote> whose instance is stopped or missing, or has other work.
func TestRole_StandsInForAnAgent(t *testing.T) {
	t.Parallel()
	begin := func(b *bench, action string) *sequence {
		step := &resource.Step{Call: resource.Call{Node: b.role.Tree().Children[0], Action: action}}
		b.jobs.runPromote(&run{job: &job{service: b.role}, step: step})
		seq := b.sequences.all[len(b.sequences.all)-1]
		seq.served, seq.ended = nil, AgentEnded{Exit: -1}
		return seq
	}
	does := func(action string, change func(*bench)) func(*bench) any {
		return func(b *bench) any {
			change(b)
			seq := begin(b, action)
			did := b.run()
			return sequenceEnd{did: did, exit: seq.ended.Exit, reason: seq.ended.Reason}
		}
	}
	missing := func(b *bench) { b.services.instances = nil }
	stopped := func(b *bench) { b.l.setPossiblyRunning(false) }
	notRunning := sequenceEnd{exit: 1, reason: "the instance of service:pg is not running here"}
	playBench(t, 1, 2, []benchCase{
		{"a stop without an instance", sequenceEnd{}, does("stop", missing)},
		{"with a stopped one", sequenceEnd{}, does("stop", stopped)},
		{"with one that nobody has looked at", sequenceEnd{did: "demote, status"}, does("stop", func(b *bench) {
			stopped(b)
			b.l.uninitialize()
		})},
		{"a start without an instance", notRunning, does("start", missing)},
		{"with a stopped one", notRunning, does("start", stopped)},
		{"another action", sequenceEnd{exit: unimplemented}, does("migrate", func(*bench) {})},
		{"a start ends the routine of its instance", canceled{ownRoutine: true}, func(b *bench) any {
			return b.canceledBy(func() { begin(b, "start") })
		}},
		{"but not a look at its data", canceled{}, func(b *bench) any {
			b.l.followsNobody = true
			return b.canceledBy(func() { begin(b, "start") })
		}},
	})
}
