package fencing

import (
	"slices"
	"testing"
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

const (
	// heartbeat is the time between two heartbeats.
	heartbeat = 800 * time.Millisecond
	// overdue is how long after its last heartbeat a node has surely been silent for the rig's token timeout.
	overdue = 7*time.Second + heartbeat
)

func withMajority(c *Config) { c.Quorum = len(c.Nodes)/2 + 1 }

func withFlags(c *Config) {
	c.Race = RaceLowest
	for i := range c.Nodes {
		c.Nodes[i].MayHaveFlag, c.Nodes[i].Hypervisor = true, config.ZVM
	}
}

// flagRig returns a pair whose flag guests have passed their tests.
func flagRig(t *testing.T) *rig {
	t.Helper()
	r := newRig(t, 2, withPowerStatus, withFlags)
	r.asks = true
	for _, id := range []cluster.NodeID{1, 2} {
		r.prove(id, func(p *api.Proof) { p.Time = r.now })
	}
	r.passFlagTests()
	return r
}

func (r *rig) passFlagTests() {
	r.t.Helper()
	for _, c := range r.cores {
		if c.FlagTestIsDue() == 0 {
			r.t.Fatalf("node %d does not test its flag", c.self.Node)
		}
		r.tell(c.self.Node, FlagTested{Result{Entries: []DeviceResult{{Code: api.CodeStatusOn}}}})
	}
	r.wantWay(api.RaceByFlags)
}

func (r *rig) wantWay(want api.RaceWay) {
	r.t.Helper()
	if got := r.cores[0].Info().RaceWay; got != want {
		r.t.Errorf("a race is decided by %q, want %q", got, want)
	}
}

// misses tells a node for how long another one has been silent, and keeps only the actions that are no probes.
func (r *rig) misses(by, id cluster.NodeID, d time.Duration) {
	r.t.Helper()
	r.still = true
	r.tell(by, Vote{Verb: VoteSilent, Node: id, Spare: 1, SilentFor: d, Interval: heartbeat})
	r.wait(stallTime)
	r.did = slices.DeleteFunc(r.did, func(line string) bool { return line[3:7] == "look" })
}

// readyToOrder returns three nodes of which node 1 has an agent that waits for its permit against node 3.
func readyToOrder(t *testing.T, witnessVotes int) *rig {
	t.Helper()
	r := newRig(t, 3, withPowerStatus, withMajority)
	r.prove(3)
	r.asks = true
	r.misses(1, 3, 4*time.Second)
	r.want()
	r.misses(1, 3, 6*time.Second)
	r.want("1: off 3", "1: askwitnesses")
	r.tell(1, Witnessed{Node: 3, Ring: r.ring.Seq, Votes: witnessVotes})
	r.tell(1, OrderDue{Run: r.runs["1: off 3"], Reached: true})
	r.want()
	return r
}

func TestTimeout_OrderGoesOutWhenTheTokenEnds(t *testing.T) {
	t.Parallel()
	r := readyToOrder(t, 1)
	r.misses(1, 3, overdue-time.Millisecond)
	r.want()
	r.misses(1, 3, overdue)
	r.want("1: permit")
	r.end("1: off 3", true)
	r.wantNodes(1, "member member proven")
}

// TestTimeout_NeedsWitnesses: if the third node still hears both, only a link has failed, and each would fence the
// other.
func TestTimeout_NeedsWitnesses(t *testing.T) {
	t.Parallel()
	for name, r := range map[string]*rig{"none": readyToOrder(t, 0), "an old one": readyToOrder(t, 1)} {
		if name == "an old one" {
			r.wait(witnessLife)
		}
		r.misses(1, 3, overdue)
		if slices.Contains(r.did, "1: permit") {
			t.Errorf("%s: it has permitted the order", name)
		}
	}
}

// TestTimeout_DiskIsAWitness: with a quorum disk, the nodes that are left have no quorum by their own votes.
func TestTimeout_DiskIsAWitness(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		votes  int
		master cluster.NodeID
		want   bool
	}{
		"this node is its master":            {votes: 1, master: 1, want: true},
		"the other witness is":               {votes: 1, master: 2, want: true},
		"the silent node still writes":       {votes: 1},
		"the silent node is still in office": {votes: 1, master: 3},
		"the master still hears that node":   {master: 2},
	} {
		r := newRig(t, 3, withPowerStatus, func(c *Config) { c.Quorum, c.DiskVotes = 3, 2 })
		r.prove(3)
		r.asks = true
		r.misses(1, 3, 6*time.Second)
		r.want("1: off 3", "1: askwitnesses")
		r.tell(1, Witnessed{Node: 3, Ring: r.ring.Seq, Votes: c.votes, DiskMaster: c.master})
		r.tell(1, OrderDue{Run: r.runs["1: off 3"], Reached: true})
		r.misses(1, 3, overdue)
		if got := slices.Contains(r.did, "1: permit"); got != c.want {
			t.Errorf("%s: it has done %q", name, r.did)
		}
	}
}

// TestTimeout_NeedsAFreshReport: the node may have returned since the last one.
func TestTimeout_NeedsAFreshReport(t *testing.T) {
	t.Parallel()
	r := readyToOrder(t, 0)
	r.wait(witnessEvery)
	r.misses(1, 3, overdue)
	r.did = nil
	r.tell(1, Witnessed{Node: 3, Ring: r.ring.Seq, Votes: 1})
	r.want()
	r.misses(1, 3, overdue+time.Second)
	if !slices.Contains(r.did, "1: permit") {
		t.Errorf("it has done %q", r.did)
	}
}

func TestTimeout_PairNeedsItsFlags(t *testing.T) {
	t.Parallel()
	r := racers(t, withFlags)
	r.wantWay(api.RaceLacksFlags)
	r.misses(1, 2, overdue)
	r.want()

	r = flagRig(t)
	r.misses(2, 1, overdue)
	r.want("2: off 1")
	r.tell(2, OrderDue{Run: r.runs["2: off 1"], Reached: true})
	r.want("2: cancel off 1")
}

// TestTimeout_OrderOutlivesItsRing: the fencing does not begin anew, and the node is switched on afterwards.
func TestTimeout_OrderOutlivesItsRing(t *testing.T) {
	t.Parallel()
	r := flagRig(t)
	r.misses(2, 1, overdue)
	r.tell(2, OrderDue{Run: r.runs["2: off 1"], Reached: true, Won: true})
	r.misses(2, 1, overdue)
	r.want("2: off 1", "2: permit")
	r.fail(1)
	r.want("2: cancel look 1", "2: adopt")
	r.end("2: off 1", true)
	r.want("2: on 1")
	r.wantNodes(2, "off member")
}

// TestFlags_ReplaceTheTurns: the side that is to lose starts a moment later, and only an agent that has won may order.
func TestFlags_ReplaceTheTurns(t *testing.T) {
	t.Parallel()
	r := flagRig(t)
	r.fail(1)
	r.want("2: look 1")
	r.after(flagHeadStart, "2: cancel look 1", "2: fence 1")
	if want := (Contest{Open: true, Flags: true, Ranked: true, Yields: true}); r.lastFence.Contest != want {
		t.Errorf("the agent is told %+v", r.lastFence.Contest)
	}
	r.tell(2, OrderDue{Run: r.runs["2: fence 1"], Reached: true})
	r.wait(mergeTime)
	r.want("2: look 1")
	r.tell(2, OrderDue{Run: r.runs["2: fence 1"], Reached: true, Won: true})
	r.want("2: cancel look 1", "2: permit")
}

// TestFlags_AreTestedAfterUse: an agent that was canceled may have left its flag up.
func TestFlags_AreTestedAfterUse(t *testing.T) {
	t.Parallel()
	r := flagRig(t)
	r.misses(1, 2, 6*time.Second)
	r.misses(2, 1, 6*time.Second)
	r.wantSent(0, kindRaceInput)
	r.resume()
	r.wantWay(api.RaceLacksFlags)
	r.passFlagTests()
}

// TestFlags_TestWaitsForTheOtherNode: until that knows, it would take the raised flag for the sign of a race.
func TestFlags_TestWaitsForTheOtherNode(t *testing.T) {
	t.Parallel()
	r := flagRig(t)
	r.core(1).flagUsed = true
	for r.stall(Tick{}); len(r.queue) > 0; r.deliver() {
		if r.core(1).FlagTestIsDue() != 0 {
			t.Fatalf("the test is due while %d messages are waiting", len(r.queue))
		}
	}
	if r.core(1).FlagTestIsDue() != 2 {
		t.Error("the test is not due")
	}
}

// TestRace_TurnsBeginAfterMaintenance: the mode must not run out in the turn of the side that is to lose.
func TestRace_TurnsBeginAfterMaintenance(t *testing.T) {
	t.Parallel()
	r := newRig(t, 2, func(c *Config) { c.Race = RaceLowest })
	turn := r.core(2).cfg.Turn()
	r.tell(1, SetMaintenance{Until: r.now.Add(turn + time.Second), By: "a test"})
	r.fail(1)
	r.after(2*turn+time.Second, "2: fence 1")
}
