package fencing_test

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/fenced"
	"github.com/haobox/haobox/applets/fenced/fencing"
	"github.com/haobox/haobox/applets/fenced/method"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
	"github.com/haobox/haobox/internal/cluster/enginetest"
)

// lab is a cluster of fence daemons in virtual time. Attempts end as the test
// says, which may change cfg before daemons start.
type lab struct {
	t       *testing.T
	sim     *clustersim.Sim
	cfg     fencing.Config
	conf    *config.Config
	nodes   map[cluster.NodeID]*node
	level   slog.Level
	attempt func(by, victim cluster.NodeID) (off bool, took time.Duration)
	fenced  []fencedNode
	nojoin  bool                                // daemons do not join the domain
	on      map[cluster.NodeID]bool             // machines that have power, for looks
	domain  map[cluster.NodeID][]cluster.NodeID // what the engine keeps of Core.Domain
	linked  bool                                // corosync of nodes that are looked at can be reached
	// unreachable says that agents do not get as far as an order.
	unreachable bool
	// told hears what daemons do, for scenarios; nil in other tests.
	told func(by cluster.NodeID, what string)
	// record is what the first daemon of node 1 heard: see decisions_test.go.
	record   strings.Builder
	recorded *node
}

// fencedNode says which node has been fenced, and by which.
type fencedNode struct{ victim, by cluster.NodeID }

// node is a node and its fence daemon, with the world of that.
type node struct {
	*fenced.Daemon
	lab    *lab
	id     cluster.NodeID
	engine cluster.Engine
	log    []string
	runs   map[int]bool // attempts
	exit   bool
	open   bool
	killed []cluster.NodeID
	// rgmanager is "" for none, "silent", or how it ends; uses is what relies on
	// fencing here; restart says that systemd starts the daemon again.
	rgmanager, uses string
	restart         bool
}

func (n *node) tell(format string, args ...any) {
	if n.lab.told != nil {
		n.lab.told(n.id, fmt.Sprintf(format, args...))
	}
}

var epoch = time.Date(2013, 12, 31, 14, 38, 23, 0, time.UTC)

func newLab(t *testing.T, n int) *lab { return newLabToken(t, n, time.Second) }

// newLabToken has links that need half of the token to come up, as knet's do.
func newLabToken(t *testing.T, n int, token time.Duration) *lab {
	l := &lab{
		t: t, nodes: map[cluster.NodeID]*node{}, on: map[cluster.NodeID]bool{},
		domain: map[cluster.NodeID][]cluster.NodeID{}, level: slog.LevelInfo,
	}
	text := "<cluster name='lab' config_version='1'><clusternodes>"
	sc := clustersim.Config{TwoNode: n == 2, Token: token, LinkUp: token / 2}
	for i := 1; i <= n; i++ {
		name := fmt.Sprintf("CNODE%d", i)
		sc.Nodes = append(sc.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(i), Name: name})
		l.cfg.Nodes = append(l.cfg.Nodes, fencing.Node{ID: cluster.NodeID(i), Name: name, HasMethods: true, Votes: 1})
		text += fmt.Sprintf("<clusternode name='%s' nodeid='%d'><fence><method name='1'>"+
			"<device name='zvm' port='%d'/></method></fence></clusternode>", name, i, i)
	}
	doc, err := config.Parse("cluster.conf",
		[]byte(text+
			"</clusternodes><fencedevices><fencedevice name='zvm' agent='fence_zvmip'/></fencedevices></cluster>"))
	if err != nil {
		t.Fatal(err)
	}
	l.conf = config.Decode(doc)
	l.cfg.TwoNode, l.cfg.Events = n == 2, true
	l.cfg.PostJoinDelay = 6 * time.Second
	l.cfg.Token = token
	l.sim = clustersim.New(sc)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return true, time.Second }
	return l
}

// boot starts a node and its daemon.
func (l *lab) boot(ids ...cluster.NodeID) {
	l.t.Helper()
	for _, id := range ids {
		if _, members := l.sim.Ring(id); members == nil {
			delete(l.domain, id)
		}
		l.sim.Start(id)
		l.daemon(id)
	}
}

// alone is a person who starts a node although others are missing.
func (l *lab) alone(id cluster.NodeID) {
	l.t.Helper()
	if err := l.nodes[id].engine.(cluster.Admin).SetExpected(l.t.Context(), 1); err != nil {
		l.t.Fatal(err)
	}
}

func (l *lab) daemon(id cluster.NodeID) {
	l.t.Helper()
	n := &node{lab: l, id: id, runs: map[int]bool{}}
	if old := l.nodes[id]; old != nil {
		n.log = old.log
	}
	l.nodes[id] = n
	var err error
	if n.engine, err = l.sim.Engine(id); err != nil {
		l.t.Fatal(err)
	}
	n.Daemon = fenced.New(n, func(fencing.Config) fencing.Config { return l.cfg })
	if err := n.Start(l.domain[id]); err != nil {
		l.t.Fatal(err)
	}
	if !l.nojoin {
		n.Step(fencing.Join{})
	}
}

func (n *node) Now() time.Time                   { return epoch.Add(n.lab.sim.Now()) }
func (n *node) Conf() *config.Config             { return n.lab.conf }
func (n *node) IsBuiltin(string) bool            { return true }
func (n *node) Checker() int                     { return 0 }
func (n *node) Save(domain []cluster.NodeID)     { n.lab.domain[n.id] = domain }
func (n *node) Changed()                         {}
func (n *node) After(d time.Duration, do func()) { n.lab.sim.After(d, func() { n.do(do) }) }

func (n *node) alive() bool { return !n.exit && n.lab.nodes[n.id] == n }

// End ends the process: in order, if not silently.
func (n *node) End(silently bool) {
	n.exit = true
	if silently {
		n.tell(". ends without a word")
		n.lab.sim.After(0, func() { n.lab.sim.Kill(n.engine) })
		return
	}
	n.tell(". ends")
	n.lab.sim.After(0, func() { _ = n.engine.Close() })
}

// do does something if the daemon is alive; while it is frozen that waits.
func (n *node) do(do func()) {
	if !n.alive() {
		return
	}
	switch {
	case n.lab.sim.Frozen(n.id):
		n.After(time.Millisecond, do)
	default:
		do()
	}
}

func (n *node) Engine() cluster.Engine {
	return cluster.Via{Engine: n.engine, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		if n.alive() {
			n.lab.hear(n, ev)
			deliver(ev)
		}
	}}
}

// hear records what the first daemon of node 1 hears.
func (l *lab) hear(n *node, ev cluster.Event) {
	if n.id == 1 && l.recorded == nil {
		l.recorded = n
		fmt.Fprintf(&l.record, "%d self %d %d\n", l.sim.Now(), n.Self().Node, n.Self().Instance)
	}
	if n == l.recorded {
		fmt.Fprintf(&l.record, "%d %s\n", l.sim.Now(), enginetest.FormatEvent(ev))
	}
}

// Run ends an attempt as the test says; a question for the status, by what has
// power.
func (n *node) Run(a method.Start, ended func(method.Ended)) (kill func()) {
	l, killed := n.lab, false
	victim := cluster.NodeID(l.conf.Node(a.Victim).ID)
	if strings.Contains(string(a.Stdin), "action=status\n") {
		n.After(time.Second, func() {
			if e := (method.Ended{}); !killed {
				if !l.on[victim] {
					e.Exit = 2
				}
				ended(e)
			}
		})
		return func() { killed = true }
	}
	if strings.Contains(string(a.Stdin), "action=on\n") {
		if works, _ := l.attempt(n.id, victim); !works {
			n.tell(". %s cannot switch %s on", a.Agent, a.Victim)
			n.After(time.Second, func() { ended(method.Ended{Exit: 1}) })
			return func() {}
		}
		n.tell(". %s switches %s on", a.Agent, a.Victim)
		n.After(time.Second, func() { ended(method.Ended{}) })
		return func() {}
	}
	if l.unreachable {
		n.After(10*time.Second, func() {
			n.tell(". %s cannot reach its device", a.Agent)
			ended(method.Ended{Exit: 1})
		})
		return func() {}
	}
	off, took := l.attempt(n.id, victim)
	finish := func() {
		if killed {
			return
		}
		switch {
		case !off:
			n.tell(". %s of %s fails", a.Agent, a.Victim)
			ended(method.Ended{Exit: 1})
		default:
			n.tell(". %s switches %s off", a.Agent, a.Victim)
			l.fenced = append(l.fenced, fencedNode{victim: victim, by: n.id})
			l.on[victim] = l.on[victim] && !strings.Contains(string(a.Stdin), "action=off\n")
			l.sim.Thaw(victim)
			l.sim.Crash(victim)
			if v := l.nodes[victim]; v != nil {
				v.exit = true
			}
			ended(method.Ended{})
		}
	}
	if a.Ticket == "" {
		n.After(took, finish)
	} else {
		n.AskPermit(api.PermitRequest{Ticket: a.Ticket}, func(granted bool) {
			if granted {
				n.After(took, finish)
			}
		})
	}
	return func() { killed = true }
}

// Ask answers as the test says. Weights and masters come as events.
func (n *node) Ask(q fenced.Question, answer func(uint32, error)) (cancel func()) {
	bit := map[bool]uint32{true: 1}
	switch q.(type) {
	case fenced.Linked:
		answer(bit[n.lab.linked], nil)
	case fenced.SpareVotes:
		st, err := n.engine.Status(n.lab.t.Context())
		answer(uint32(max(st.Total-st.Needed, 0)), err)
	case fenced.Restarting:
		answer(bit[n.restart], nil)
	case fenced.InUse:
		if n.uses != "" {
			answer(0, errors.New(n.uses))
			return
		}
		answer(0, nil)
	case fenced.UsesDLM:
		answer(bit[n.uses != ""], nil)
	case fenced.Busy:
		answer(bit[n.rgmanager == "silent"], nil)
	case fenced.HandOver:
		switch n.rgmanager {
		case "":
			answer(0, fenced.ErrNotRunning)
		case "silent":
			n.After(fenced.AskLimit, func() { answer(0, fenced.ErrNoAnswer) })
		default:
			answer(0, nil)
		}
	}
	return func() {}
}

func (n *node) Log(level slog.Level, text string) {
	if c := n.Core(); c != nil && c.Repairs() > 0 {
		n.lab.t.Errorf("node %d: %s", n.id, text)
	}
	if level >= n.lab.level {
		n.log = append(n.log, text)
		n.tell("| %s", text)
	}
}

func (n *node) Do(a fencing.Action) {
	switch a := a.(type) {
	case fencing.Fence:
		n.runs[a.Run] = true
	case fenced.Attempted:
		delete(n.runs, a.Run)
	case fencing.Override:
		n.open = a.Open
	case fencing.Kill:
		n.killed = append(n.killed, a.Node)
		n.tell(". ends the engine of node %d: %s", a.Node, a.Reason)
		n.engine.(cluster.Admin).Kill(n.lab.t.Context(), a.Node, a.Reason)
	}
}

// crash switches a node off as a power cut does.
func (l *lab) crash(id cluster.NodeID) {
	l.sim.Crash(id)
	l.nodes[id].exit = true
}

func (l *lab) run(d time.Duration) { l.sim.Run(d) }

// state returns what a node knows of all nodes, for the transcript of a scenario: "1:member 2:off".
func (l *lab) state(id cluster.NodeID) string {
	var out []string
	for _, v := range l.nodes[id].Core().Nodes() {
		out = append(out, fmt.Sprintf("%d:%s", v.ID, v.State))
	}
	return strings.Join(out, " ")
}

// nodeStates is what one node knows of all nodes.
type nodeStates map[cluster.NodeID]api.FenceState

// want fails the test unless a node knows these states, and lists the nodes in the order of their IDs.
func (l *lab) want(id cluster.NodeID, want nodeStates) {
	l.t.Helper()
	got := l.nodes[id].Core().Nodes()
	matches := func(n api.FenceNode, wanted cluster.NodeID) bool { return n.ID == wanted && n.State == want[wanted] }
	if !slices.EqualFunc(got, slices.Sorted(maps.Keys(want)), matches) {
		l.t.Errorf("node %d knows %q, want %v\n%s", id, l.state(id), want, strings.Join(l.nodes[id].log, "\n"))
	}
}

func (l *lab) wantFenced(want ...fencedNode) {
	l.t.Helper()
	if !slices.Equal(l.fenced, want) {
		l.t.Errorf("fenced %+v, want %+v", l.fenced, want)
	}
}

func TestCore_TwoNodes(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.boot(1, 2)
	l.run(20 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember})
	l.crash(1)
	l.run(20 * time.Second)
	l.want(2, nodeStates{1: api.NodeOff, 2: api.NodeMember})
	l.wantFenced(fencedNode{victim: 1, by: 2})
}

func TestCore_Startup(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		change func(c *fencing.Config)
		fenced []fencedNode
		state  nodeStates
	}{
		{"a node that is off is not fenced", func(*fencing.Config) {}, nil,
			nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeOff}},
		{"not with clean_start", func(c *fencing.Config) { c.CleanStart = true }, nil,
			nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeUnknown}},
		{"not without a method with skip_undefined", func(c *fencing.Config) {
			c.SkipUndefined = true
			c.Nodes[2].HasMethods = false
		}, nil, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeUnknown}},
		{"never with a delay of -1", func(c *fencing.Config) { c.PostJoinDelay = fencing.Forever }, nil,
			nodeStates{1: api.NodeUnknown, 2: api.NodeUnknown, 3: api.NodeVictim}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			tc.change(&l.cfg)
			l.boot(1, 2)
			l.run(5 * time.Second)
			l.wantFenced()
			l.run(60 * time.Second)
			l.wantFenced(tc.fenced...)
			l.want(1, tc.state)
			l.want(2, tc.state)
		})
	}
}

// TestCore_LateStart: nodes that have power and whose cluster is started late are
// not fenced, however long that takes, and whether corosync or fenced is late.
func TestCore_LateStart(t *testing.T) {
	t.Parallel()
	for _, nodes := range []int{2, 3, 5} {
		for _, token := range []time.Duration{time.Second, 10 * time.Second, time.Minute} {
			for _, late := range []time.Duration{0, 2 * time.Second, 10 * time.Second, 5 * time.Minute} {
				for _, corosync := range []bool{false, true} {
					t.Run(fmt.Sprintf("%d nodes, token %v, %v apart, corosync at once %v",
						nodes, token, late, corosync), func(t *testing.T) {
						t.Parallel()
						l := newLabToken(t, nodes, token)
						want := nodeStates{}
						for id := cluster.NodeID(1); int(id) <= nodes; id++ {
							l.on[id] = true
							want[id] = api.NodeMember
							l.sim.After(time.Duration(id-1)*late, func() { l.boot(id) })
							if corosync {
								l.sim.Start(id)
							}
						}
						l.run(time.Duration(nodes)*late + 3*token + time.Minute)
						l.wantFenced()
						l.want(1, want)
						l.want(2, want)
					})
				}
			}
		}
	}
}

// TestCore_StartedAlone: a person starts one node of two while the other one is
// off, or hangs; then it is not fenced before the person says so.
func TestCore_StartedAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.boot(1)
	l.run(time.Minute)
	l.want(1, nodeStates{1: api.NodeUnknown, 2: api.NodeVictim})
	l.alone(1)
	l.run(time.Minute)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff})
	l.wantFenced()

	l = newLab(t, 2)
	l.on[2] = true
	l.boot(1)
	l.alone(1)
	l.run(5 * time.Minute)
	l.want(1, nodeStates{1: api.NodeUnknown, 2: api.NodeVictim})
	l.wantFenced()
	if log := strings.Join(l.nodes[1].log,
		"\n"); strings.Count(log, "CNODE2 has not joined the cluster, and services are waiting for it; it is on: "+
		"start the cluster there. If it hangs, run haobox node fence CNODE2") != 1 {
		t.Errorf("%s", log)
	}
	l.nodes[1].Step(fencing.ExternalFence{Node: 2, Ring: l.nodes[1].Core().Nodes()[1].Ring})
	l.run(time.Minute)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff})
}

// TestCore_NewDaemonKnowsVictims: the last fenced is restarted while the other node
// hangs. That one was there, so it is fenced.
func TestCore_NewDaemonKnowsVictims(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.on[2] = true
	l.boot(1, 2)
	l.run(20 * time.Second)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return false, time.Second }
	l.sim.Freeze(2)
	l.run(20 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeVictim})
	for range 2 {
		l.sim.Kill(l.nodes[1].engine)
		l.nodes[1].exit = true
		l.daemon(1)
		l.run(5 * time.Second)
	}
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return true, time.Second }
	l.run(time.Minute)
	l.wantFenced(fencedNode{victim: 2, by: 1})
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff})
}

// TestCore_Stranger: corosync of the other node can be reached and never joins, as with
// another byte order. The node is not fenced, and the log says why.
func TestCore_Stranger(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.on[2], l.linked = true, true
	l.boot(1)
	l.alone(1)
	l.run(5 * time.Minute)
	l.want(1, nodeStates{1: api.NodeUnknown, 2: api.NodeVictim})
	l.wantFenced()
	if log := strings.Join(l.nodes[1].log,
		"\n"); strings.Count(log,
		"corosync there is reachable, but does not join: does it have a different byte order,") != 1 {
		t.Errorf("%s", log)
	}
}

// TestCore_LateJoinerFencesNobody: the domain is there already.
func TestCore_LateJoinerFencesNobody(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.cfg.CleanStart = true
	l.boot(1, 2)
	l.run(20 * time.Second)
	l.cfg.CleanStart = false
	l.nodes[2].Step(fencing.Leave{})
	l.run(5 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeLeft, 3: api.NodeUnknown})
	l.nodes[2].Step(fencing.Join{})
	l.run(30 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeUnknown})
	l.wantFenced()
}

// TestCore_Modified: one of two victims comes back, so the delay begins again and
// is the longer one.
func TestCore_Modified(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	l.level = slog.LevelDebug
	l.cfg.PostFailDelay = 4 * time.Second
	l.boot(1, 2, 3, 4, 5)
	l.run(20 * time.Second)
	l.crash(4)
	l.crash(5)
	l.run(2200 * time.Millisecond)
	l.nojoin = true
	l.boot(5)
	l.run(5500 * time.Millisecond)
	l.wantFenced()
	l.run(20 * time.Second)
	l.wantFenced(fencedNode{victim: 4, by: 1})
	if log := strings.Join(l.nodes[1].log,
		"\n"); !strings.Contains(log, "CNODE4 not a cluster member after 6 sec post_join_delay (modified)") ||
		!strings.Contains(log, "delay of 6s leaves 1 victims") {
		t.Errorf("%s", log)
	}
}

// TestCore_NextMaster: the master fails in the middle, the next one takes over
// both victims.
func TestCore_NextMaster(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return true, 5 * time.Second }
	l.boot(1, 2, 3, 4, 5)
	l.run(20 * time.Second)
	l.crash(5)
	l.run(3 * time.Second)
	if in := l.nodes[1].Core().Info(); in.VictimNow != 5 || in.Wait != api.PhaseFencing || in.Master != 1 {
		t.Errorf("%+v", in)
	}
	l.crash(1)
	l.run(30 * time.Second)
	slices.SortFunc(l.fenced, func(a, b fencedNode) int { return int(a.victim) - int(b.victim) })
	l.wantFenced(fencedNode{victim: 1, by: 2}, fencedNode{victim: 5, by: 2})
	l.want(3, nodeStates{1: api.NodeOff, 2: api.NodeMember, 3: api.NodeMember, 4: api.NodeMember, 5: api.NodeOff})
}

// TestCore_DaemonKilled: the daemon of the master is killed; it comes back
// within its grace and is not a victim, and another one fences the node meanwhile.
func TestCore_DaemonKilled(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return true, 3 * time.Second }
	l.crash(3)
	l.run(2 * time.Second)
	l.sim.Kill(l.nodes[1].engine)
	l.nodes[1].exit = true
	l.run(time.Second)
	l.want(2, nodeStates{1: api.NodeVictim, 2: api.NodeMember, 3: api.NodeVictim})
	l.daemon(1)
	l.run(20 * time.Second)
	l.wantFenced(fencedNode{victim: 3, by: 2})
	l.want(2, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeOff})
	if len(l.nodes[2].killed) > 0 {
		t.Errorf("killed %v", l.nodes[2].killed)
	}
	// One that does not come back is killed and fenced.
	l.sim.Kill(l.nodes[1].engine)
	l.nodes[1].exit = true
	l.run(20 * time.Second)
	if !slices.Contains(l.nodes[2].killed, 1) {
		t.Errorf("killed %v", l.nodes[2].killed)
	}
	l.wantFenced(fencedNode{victim: 3, by: 2}, fencedNode{victim: 1, by: 2})
}

// TestCore_Rejoin: a victim that is back before it was shot is let go.
func TestCore_Rejoin(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.cfg.PostFailDelay = 10 * time.Second
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	l.crash(2)
	l.run(3 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeVictim, 3: api.NodeMember})
	l.boot(2)
	l.run(30 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeMember})
	l.wantFenced()
	if n := l.nodes[1].Core().Info().Nodes[1]; n.LastHow != api.HowMember || n.LastTime.IsZero() {
		t.Errorf("%+v", n)
	}
}

// TestCore_RejoinDuringAttempt: a victim that is back while it is being fenced stays
// one until the attempt has ended, and until a request to the hypervisor that the
// agent no longer waited for may have taken effect.
func TestCore_RejoinDuringAttempt(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name  string
		takes time.Duration
		off   bool
		back  time.Duration // when it is a member again at the latest
		after time.Duration // and when it was none yet
	}{
		{"it loses its power", 20 * time.Second, true, 0, 19 * time.Second},
		{"a refusal lets it go", time.Second, false, 5 * time.Second, 500 * time.Millisecond},
		{"a request may be late", 20 * time.Second, false, 75 * time.Second, 60 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 3)
			l.boot(1, 2, 3)
			l.run(20 * time.Second)
			begun := time.Duration(0)
			l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) {
				if begun != 0 {
					t.Errorf("attempted again after %v", l.sim.Now()-begun)
				}
				begun = l.sim.Now()
				if tc.off {
					return true, tc.takes
				}
				return false, tc.takes
			}
			l.crash(2)
			for begun == 0 {
				l.run(time.Millisecond)
			}
			l.boot(2)
			l.run(tc.after)
			l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeVictim, 3: api.NodeMember})
			if tc.off {
				l.run(10 * time.Second)
				l.want(3, nodeStates{1: api.NodeMember, 2: api.NodeOff, 3: api.NodeMember})
				l.wantFenced(fencedNode{victim: 2, by: 1})
				l.boot(2)
				tc.back = l.sim.Now() - begun + 10*time.Second
			}
			l.run(begun + tc.back - l.sim.Now())
			l.want(3, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeMember})
		})
	}
}

// TestCore_Frozen: a node that was frozen comes back: it is fenced, and fences
// nobody, although nothing told it that it lost quorum.
func TestCore_Frozen(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	fails := true
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) {
		if fails {
			return false, time.Second
		}
		return true, time.Second
	}
	l.sim.Freeze(1)
	l.run(10 * time.Second)
	l.want(2, nodeStates{1: api.NodeVictim, 2: api.NodeMember, 3: api.NodeMember})
	l.sim.Thaw(1)
	l.run(2 * time.Second)
	if n := l.nodes[1]; !n.exit && !n.Core().Stale() || len(n.runs) > 0 {
		t.Errorf("node 1 acts: %+v\n%s", n.Core().Info(), strings.Join(n.log, "\n"))
	}
	l.want(2, nodeStates{1: api.NodeVictim, 2: api.NodeMember, 3: api.NodeMember})
	if !slices.Contains(l.nodes[2].killed, 1) {
		t.Error("node 1 was not told to end")
	}
	fails = false
	l.run(60 * time.Second)
	l.want(3, nodeStates{1: api.NodeOff, 2: api.NodeMember, 3: api.NodeMember})
	l.wantFenced(fencedNode{victim: 1, by: 2})
}

// TestCore_NoQuorum: fencing waits for quorum.
func TestCore_NoQuorum(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	l.crash(2)
	l.crash(3)
	l.run(60 * time.Second)
	l.wantFenced()
	if in := l.nodes[1].Core().Info(); in.Wait != api.PhaseQuorum || len(in.Victims) != 2 {
		t.Errorf("%+v", in)
	}
	l.boot(2)
	l.run(60 * time.Second)
	l.wantFenced(fencedNode{victim: 3, by: 1})
	l.want(2, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeOff})
}

// TestCore_OneHopelessVictim does not hold up the others.
func TestCore_OneHopelessVictim(t *testing.T) {
	t.Parallel()
	l := newLab(t, 5)
	l.boot(1, 2, 3, 4, 5)
	l.run(20 * time.Second)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) {
		if victim == 4 {
			return false, 10 * time.Second
		}
		return true, time.Second
	}
	l.crash(4)
	l.crash(5)
	l.run(20 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeMember, 4: api.NodeVictim, 5: api.NodeOff})
}

// TestCore_Override: a person vouches, at any node of the domain.
func TestCore_Override(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return false, time.Second }
	l.crash(2)
	l.run(2 * time.Second)
	if l.nodes[1].open {
		t.Error("the FIFO is there before the first attempt has failed")
	}
	l.run(time.Second)
	if !l.nodes[1].open || l.nodes[3].open {
		t.Errorf("FIFO at the master %v, elsewhere %v", l.nodes[1].open, l.nodes[3].open)
	}
	l.nodes[3].Step(fencing.Ack{Name: "CNODE1"})
	l.nodes[3].Step(fencing.Ack{Name: "CNODE"})
	l.run(time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeVictim, 3: api.NodeMember})
	l.nodes[3].Step(fencing.Ack{Name: "cnode2"})
	l.run(time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff, 3: api.NodeMember})
	if log := strings.Join(l.nodes[3].log,
		"\n"); !strings.Contains(log, "fence CNODE2 overridden by administrator intervention") {
		t.Errorf("%s", log)
	}
	if l.nodes[1].open || len(l.nodes[1].runs) > 0 {
		t.Error("it goes on")
	}
	if h := l.nodes[1].Core().History(); h[len(h)-1].How != api.HowOverride || h[len(h)-1].Master != 3 {
		t.Errorf("%+v", h)
	}
}

// TestCore_External: fence_node elsewhere counts for the incarnation of the node that
// was known when it began, and for no later one.
func TestCore_External(t *testing.T) {
	t.Parallel()
	start := func(t *testing.T) *lab {
		l := newLab(t, 3)
		l.boot(1, 2, 3)
		l.run(20 * time.Second)
		return l
	}
	ringOf := func(l *lab) uint64 { return l.nodes[3].Core().Nodes()[1].Ring }
	t.Run("of a victim", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return false, time.Second }
		before := ringOf(l)
		l.crash(2)
		l.run(5 * time.Second)
		l.nodes[3].Step(fencing.ExternalFence{Node: 2, Ring: before})
		l.run(time.Second)
		l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff, 3: api.NodeMember})
	})
	t.Run("before its failure is noticed", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		before := ringOf(l)
		l.crash(2)
		l.nodes[3].Step(fencing.ExternalFence{Node: 2, Ring: before})
		l.run(10 * time.Second)
		l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeOff, 3: api.NodeMember})
		l.wantFenced()
	})
	t.Run("of an earlier incarnation", func(t *testing.T) {
		t.Parallel()
		l := start(t)
		before := ringOf(l)
		l.crash(2)
		l.run(10 * time.Second)
		l.boot(2)
		l.run(20 * time.Second)
		l.nodes[3].Step(fencing.ExternalFence{Node: 2, Ring: before})
		l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) { return false, time.Second }
		l.sim.Freeze(2)
		l.run(10 * time.Second)
		l.nodes[3].Step(fencing.ExternalFence{Node: 2, Ring: before})
		l.run(5 * time.Second)
		l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeVictim, 3: api.NodeMember})
	})
}

// TestCore_History goes to those who join.
func TestCore_History(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	for range 2 {
		l.crash(3)
		l.run(10 * time.Second)
		l.boot(3)
		l.run(20 * time.Second)
	}
	want := l.nodes[1].Core().History()
	if len(want) != 2 {
		t.Fatalf("%+v", want)
	}
	for _, id := range []cluster.NodeID{2, 3} {
		if got := l.nodes[id].Core().History(); !slices.Equal(got, want) {
			t.Errorf("node %d: %+v, want %+v", id, got, want)
		}
	}
}

// TestCore_TwoDomains: two nodes that never saw each other, each with a domain
// of its own. One of them has to go when they meet, and cannot talk itself out
// of it.
func TestCore_TwoDomains(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.cfg.CleanStart = true
	l.sim.Partition([]cluster.NodeID{1})
	l.boot(1, 2)
	l.alone(1)
	l.alone(2)
	l.run(20 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeUnknown})
	l.want(2, nodeStates{1: api.NodeUnknown, 2: api.NodeMember})
	l.sim.Heal()
	l.run(60 * time.Second)
	if len(l.fenced) != 1 {
		t.Errorf("fenced %v\n%s\n\n%s",
			l.fenced, strings.Join(l.nodes[1].log, "\n"), strings.Join(l.nodes[2].log, "\n"))
	}
}

// TestCore_FreshNodeDoesNotWin: a node boots while it is cut off. It is quorate
// by itself, in a newer ring than the domain has; but it gives way.
func TestCore_FreshNodeDoesNotWin(t *testing.T) {
	t.Parallel()
	l := newLab(t, 2)
	l.boot(1, 2)
	l.run(20 * time.Second)
	l.crash(2)
	l.run(20 * time.Second)
	l.wantFenced(fencedNode{victim: 2, by: 1})
	l.sim.Partition([]cluster.NodeID{1})
	l.boot(2)
	l.run(3 * time.Second) // within its post_join_delay
	if in := l.nodes[2].Core().Info(); !in.Joined || in.Established || len(in.Victims) != 1 {
		t.Fatalf("not the situation to be tested: %+v", in)
	}
	l.sim.Heal()
	l.run(60 * time.Second)
	l.wantFenced(fencedNode{victim: 2, by: 1})
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember})
	l.want(2, nodeStates{1: api.NodeMember, 2: api.NodeMember})
}

// TestCore_ResultDuringMerge: an attempt that ends in the moment in which the
// daemons agree on what is current is not lost.
func TestCore_ResultDuringMerge(t *testing.T) {
	t.Parallel()
	for offset := time.Duration(0); offset < 8*time.Millisecond; offset += 250 * time.Microsecond {
		l := newLab(t, 5)
		l.boot(1, 2, 3, 4)
		l.run(20 * time.Second)
		attempts := 0
		l.attempt = func(by, victim cluster.NodeID) (off bool, took time.Duration) {
			attempts++
			return true, 5 * time.Second
		}
		l.crash(4)
		for attempts == 0 {
			l.run(time.Millisecond)
		}
		l.sim.Partition([]cluster.NodeID{5})
		l.boot(5)
		l.run(5*time.Second - 8*time.Millisecond + offset)
		l.sim.Heal()
		l.run(30 * time.Second)
		l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeMember,
			4: api.NodeOff, 5: api.NodeMember})
		if attempts != 1 {
			t.Errorf("offset %v: %d attempts", offset, attempts)
		}
	}
}

// TestCore_OutsideTheDomain: a node that left and then failed is not off.
func TestCore_OutsideTheDomain(t *testing.T) {
	t.Parallel()
	l := newLab(t, 3)
	l.boot(1, 2, 3)
	l.run(20 * time.Second)
	l.nodes[3].Step(fencing.Leave{})
	l.run(time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeLeft})
	l.crash(3)
	l.run(10 * time.Second)
	l.want(1, nodeStates{1: api.NodeMember, 2: api.NodeMember, 3: api.NodeUnknown})
	l.wantFenced()
}

// TestCore_Races: two nodes that are well lose each other.
func TestCore_Races(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		name   string
		race   fencing.Race
		before func(l *lab)
		fenced fencedNode
	}{
		{"the lower node by lowest", fencing.RaceLowest, func(l *lab) { l.nodes[2].Step(fencing.Weight{Weight: 9}) },
			fencedNode{victim: 2, by: 1}},
		{"the heavier by services", fencing.RaceServices, func(l *lab) { l.nodes[2].Step(fencing.Weight{Weight: 9}) },
			fencedNode{victim: 1, by: 2}},
		{"a tie goes to the lower", fencing.RaceServices, func(l *lab) {
			l.nodes[2].Step(fencing.Weight{Weight: 9})
			l.nodes[1].Step(fencing.Weight{Weight: 9})
		}, fencedNode{victim: 2, by: 1}},
		{"the master of the quorum disk", fencing.RaceQdisk, func(l *lab) {
			l.nodes[1].Step(fencing.QuorumDisk{Master: 2})
			l.nodes[2].Step(fencing.QuorumDisk{Master: 2})
		}, fencedNode{victim: 1, by: 2}},
		{"one that does not see the disk does not matter", fencing.RaceQdisk,
			func(l *lab) { l.nodes[2].Step(fencing.QuorumDisk{Master: 2}) }, fencedNode{victim: 1, by: 2}},
		{"two masters are none", fencing.RaceQdisk, func(l *lab) {
			l.nodes[1].Step(fencing.QuorumDisk{Master: 1})
			l.nodes[2].Step(fencing.QuorumDisk{Master: 2})
		}, fencedNode{victim: 2, by: 1}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, 2)
			l.cfg.Race = tc.race
			l.boot(1, 2)
			l.run(20 * time.Second)
			tc.before(l)
			l.run(time.Second)
			l.sim.Partition([]cluster.NodeID{1})
			l.run(3 * time.Minute)
			l.wantFenced(tc.fenced)
		})
	}
	t.Run("the loser's turn comes if the winner is dead", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, 2)
		l.cfg.Race = fencing.RaceLowest
		l.boot(1, 2)
		l.run(20 * time.Second)
		l.crash(1)
		l.run(6 * time.Second)
		l.wantFenced()
		l.run(3 * time.Second)
		l.wantFenced(fencedNode{victim: 1, by: 2})
		if log := strings.Join(l.nodes[2].log,
			"\n"); !strings.Contains(log, "fence race with CNODE1 by lowest: the other side goes first, waiting 6 s") {
			t.Errorf("%s", log)
		}
	})
	t.Run("a delay favours a node without a race", func(t *testing.T) {
		t.Parallel()
		l := newLab(t, 2)
		l.cfg.Nodes[1].Delay = 5 * time.Second
		l.boot(1, 2)
		l.run(20 * time.Second)
		l.sim.Partition([]cluster.NodeID{1})
		l.run(3 * time.Minute)
		l.wantFenced(fencedNode{victim: 1, by: 2})
	})
}
