package rgmanager

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
)

// host is the World of a node in a simulated cluster. Its agents succeed, unless they are slow.
type host struct {
	*Daemon
	t      *testing.T
	sim    *clustersim.Sim
	engine cluster.Engine
	conf   *config.Config
	left   []config.LeftOut
	slow   bool
	late   time.Duration                        // that has passed beside the simulation
	ends   map[string]func(executor.AgentEnded) // of the slow agents
	did    []string
	log    string
	// steps and timers count the calls of Stepped and After.
	steps, timers int
	leftIdle      bool
}

const (
	web    = `<rm><service name="web"/></rm>`
	method = `<fence><method name="m"><device name="d"/></method></fence>`
)

// newHosts returns a cluster of n nodes whose daemons have not started. fence is the content of each node.
func newHosts(t *testing.T, n int, fence, rm string) (all []*host) {
	cfg, nodes := clustersim.Config{Token: 2 * time.Second}, ""
	for id := 1; id <= n; id++ {
		cfg.Nodes = append(cfg.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(id), Name: fmt.Sprint("engine", id)})
		nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d">%s</clusternode>`, id, fence)
	}
	doc, err := config.Parse("cluster.conf",
		[]byte(`<cluster name="c" config_version="1"><clusternodes>`+nodes+`</clusternodes>`+rm+`</cluster>`))
	if err != nil {
		t.Fatal(err)
	}
	sim := clustersim.New(cfg)
	for _, x := range cfg.Nodes {
		sim.Start(x.ID)
		m := &host{t: t, sim: sim, conf: config.Decode(doc), ends: map[string]func(executor.AgentEnded){}}
		if m.engine, err = sim.Engine(x.ID); err != nil {
			t.Fatal(err)
		}
		m.Daemon = New(m, executor.Options{})
		all = append(all, m)
	}
	sim.Run(time.Second)
	return all
}

// working returns a node alone that runs web.
func working(t *testing.T) *host {
	m := newHosts(t, 1, "", web)[0]
	m.start()
	m.did = nil
	return m
}

func (m *host) start(kept ...api.SavedService) {
	if err := m.Start(kept); err != nil {
		m.t.Fatal(err)
	}
	m.sim.Run(time.Second)
}

func (m *host) want(lines ...string) {
	m.t.Helper()
	if !slices.Equal(m.did, lines) {
		m.t.Errorf("the daemon did %q, want %q; the log:\n%s", m.did, lines, m.log)
	}
	m.did = nil
}

func (m *host) wantLog(n int, text string) {
	m.t.Helper()
	if strings.Count(m.log, text) != n {
		m.t.Errorf("want %q %d times in the log:\n%s", text, n, m.log)
	}
}

func (m *host) Now() time.Time                   { return time.Unix(1000, 0).Add(m.sim.Now() + m.late) }
func (m *host) After(d time.Duration, do func()) { m.timers++; m.sim.After(d, do) }
func (m *host) Engine() cluster.Engine           { return m.engine }
func (m *host) Conf() *config.Config             { return m.conf }
func (m *host) Stepped()                         { m.steps++ }
func (m *host) End(code int)                     { m.did = append(m.did, fmt.Sprint("exit ", code)) }

func (m *host) Services(c *config.Config) (*resource.Set, []config.LeftOut) {
	return c.Set(resource.Builtin()), m.left
}

func (m *host) Agent(a executor.RunAgent) Agent {
	return func(ended func(executor.AgentEnded)) func() {
		if a.Call.Action != "status" || m.slow {
			m.did = append(m.did, a.Call.Action)
		}
		m.ends[a.Call.Action] = ended
		if !m.slow {
			m.After(0, func() { ended(executor.AgentEnded{}) })
		}
		return func() { m.did = append(m.did, "kill") }
	}
}

func (m *host) Do(a executor.Action) {
	switch a := a.(type) {
	case executor.Log:
		m.log += a.Text + "\n"
	case executor.Save:
		m.did = append(m.did, fmt.Sprint("save ", len(a.Services)))
	case executor.HardDown:
		m.did = append(m.did, "reboot")
	case executor.Leave:
		m.leftIdle = true
	case nil:
		m.t.Error("no action")
	}
}

// A node that can be fenced touches no service before it is in the fence domain.
func TestDaemon_WaitsForTheFenceDomain(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, method, web)[0]
	member := api.FenceNode{ID: 1, State: api.NodeMember}
	m.UpdateFenceNode(member)
	if m.CheckManaging() != ErrStarting {
		t.Errorf("before the start: %v", m.CheckManaging())
	}
	m.start()
	m.Reload()
	m.UpdateFenceNode(api.FenceNode{ID: 2, State: api.NodeMember})
	m.want()
	if m.CheckManaging() != ErrNotInFenceDomain || m.Resources() != nil || m.KnowsFenceNode(member) {
		t.Errorf("outside the domain: %v", m.CheckManaging())
	}
	m.UpdateFenceNode(member)
	m.sim.Run(time.Second)
	m.want("stop", "save 1", "start", "save 1")
	if m.CheckManaging() != nil || m.Resources() == nil || !m.KnowsFenceNode(member) || m.Name() != "n1" {
		t.Errorf("node %q in the domain: %v", m.Name(), m.CheckManaging())
	}
	member.Ring++
	m.UpdateFenceNode(member)
	m.wantLog(1, "Fence domain joined")
}

// What the last process left running is stopped even outside the fence domain, unless it is to stay.
func TestDaemon_Orphans(t *testing.T) {
	t.Parallel()
	orphan := []api.SavedService{{Name: "service:web", Started: true}}
	lose := func(m *host) { m.sim.Lose(1) }
	for _, tc := range []struct {
		name  string
		kept  []api.SavedService
		end   func(m *host)
		loads bool
	}{
		{"a shutdown", orphan, func(m *host) { m.Shutdown(false) }, true},
		{"a restart", orphan, func(m *host) { m.Shutdown(true) }, false},
		{"the engine goes", orphan, lose, true},
		{"a shutdown without any", nil, func(m *host) { m.Shutdown(false) }, false},
		{"the engine goes without any", nil, lose, false},
	} {
		m := newHosts(t, 1, method, web)[0]
		m.start(tc.kept...)
		tc.end(m)
		m.sim.Run(time.Second)
		ended := slices.ContainsFunc(m.did, func(line string) bool { return strings.HasPrefix(line, "exit") })
		if !ended || slices.Contains(m.did, "stop") != tc.loads || (m.Resources() != nil) != tc.loads {
			t.Errorf("%s: the daemon did %q", tc.name, m.did)
		}
	}
}

// Node 3 runs web and crashes. Only a word of fenced that it is off lets web move.
func TestDaemon_WordsOfFenced(t *testing.T) {
	t.Parallel()
	for _, state := range []api.FenceState{api.NodeOff, api.NodeLeft, api.NodeVictim} {
		all := newHosts(t, 3, "", web)
		for _, m := range all {
			m.start()
		}
		all[2].Close()
		m := all[0]
		m.sim.Crash(3)
		m.sim.Run(3 * time.Second)
		ring, _ := m.sim.Ring(1)
		m.UpdateFenceNode(api.FenceNode{ID: 3, State: state, Ring: ring.Seq})
		m.sim.Run(time.Second)
		if s := m.Core().Status().Services[0]; (s.Owner != 3) != (state == api.NodeOff) {
			t.Errorf("after %q it is %v on node %d", state, s.State, s.Owner)
		}
	}
}

// The core hears what is new in a word of fenced, also that a proof is taken back.
func TestDaemon_Proof(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.stepping = true // what the core would be told waits
	off := api.FenceNode{ID: 3, Ring: 4, ProvenOffAt: 1}
	for _, n := range []api.FenceNode{{ID: 3, Ring: 4}, off, off, {ID: 3, Ring: 4}, {ID: 1, Watched: true}} {
		m.UpdateFenceNode(n)
	}
	want := []executor.Event{executor.MemberProvenOff{Node: 3, Ring: 4, At: time.UnixMilli(1)},
		executor.MemberProvenOff{Node: 3},
		executor.HypervisorWatching(true)}
	if !slices.Equal(m.queue, want) {
		t.Errorf("the core is told %+v", m.queue)
	}
}

// A member of the fence domain counts as idle only if fenced says so.
func TestDaemon_IdleMember(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.stepping = true // what the core would be told waits
	for _, ring := range []uint64{0, 4} {
		m.UpdateFenceNode(api.FenceNode{ID: 3, State: api.NodeMember, Ring: 8, IdleRing: ring})
	}
	if !slices.Equal(m.queue, []executor.Event{executor.NodeSafe{Node: 3, Ring: 4, Left: true, Idle: true}}) {
		t.Errorf("the core is told %+v", m.queue)
	}
}

func TestDaemon_LeavesIdleUnlessServicesStay(t *testing.T) {
	t.Parallel()
	for _, keep := range []bool{false, true} {
		m := working(t)
		m.Shutdown(keep)
		m.sim.Run(time.Second)
		if m.leftIdle == keep {
			t.Errorf("the services stay: %t; the node is idle: %t", keep, m.leftIdle)
		}
	}
}

func TestDaemon_Reload(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, "",
		`<rm status_poll_interval="7" status_child_max="3"><service name="web"><ip/></service></rm>`)[0]
	m.left = []config.LeftOut{{ID: "service:db"}}
	m.start()
	m.wantLog(1, "Ignoring service:db")
	m.wantLog(1, "Status Polling Interval set to 7\n")
	m.wantLog(1, "Status Child Max set to 3\n")
	m.Reload()
	m.conf.RM = config.RM{}
	m.Reload()
	m.wantLog(2, "Status ")

	m = working(t)
	m.conf.RM.Disabled = true
	m.Reload()
	m.sim.Run(time.Second)
	m.want("save 1", "stop", "save 0", "exit 0")
}

// Actions are carried out in their order, and none after a reboot.
func TestDaemon_OrderOfActions(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.execute(
		[]executor.Action{executor.Save{Services: make([]api.SavedService, 2)}, executor.HardDown{},
			executor.HardDown{}})
	m.want("save 2", "reboot")
	timers := m.timers
	m.Shutdown(false)
	m.sim.Run(time.Minute)
	m.want()
	if m.timers != timers || m.Core().Step(m.Now(), executor.Shutdown{}) != nil {
		t.Error("it goes on after the reboot")
	}
}

// An event waits until the actions of the last one are carried out, and until there is a core.
func TestDaemon_OneEventAtATime(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.Submit(state.QueryLock{}, func(executor.Reply) {
		m.Shutdown(true)
		m.wantLog(0, "Shutting down")
	})
	m.sim.Run(time.Second)
	m.wantLog(1, "Shutting down")

	m = newHosts(t, 1, "", web)[0]
	m.Shutdown(true)
	m.start()
	m.want("exit 0")
}

func TestDaemon_Ticks(t *testing.T) {
	t.Parallel()
	for _, awake := range []func() bool{nil, func() bool { return true }} {
		m := newHosts(t, 1, method, web)[0]
		m.opt.Awake = awake
		m.start()
		steps := m.steps
		m.sim.Run(time.Second)
		if (m.steps > steps) != (awake == nil) {
			t.Errorf("in a simulation: %v; %d steps in a second", awake != nil, m.steps-steps)
		}
		steps = m.steps
		m.Step(executor.Engine{Event: cluster.Lost{}})
		if m.steps != steps {
			t.Error("the world hears of a step after the end")
		}
	}
}

// noWatch is an engine that has ended right after the daemon has joined its group.
type noWatch struct{ cluster.Engine }

func (noWatch) Watch(func(cluster.Event)) (func(), error) { return nil, ErrEnded }

func TestDaemon_Start(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, method, web)[0]
	m.engine = newHosts(t, 2, method, web)[1].engine
	m.start()
	if m.Name() != "engine2" || m.CheckManaging() != nil {
		t.Errorf("a node that is not configured is called %q: %v", m.Name(), m.CheckManaging())
	}
	m = newHosts(t, 1, "", web)[0]
	m.engine = noWatch{m.engine}
	if err := m.Start(nil); err == nil {
		t.Error("it starts without a watch")
	}
	m = newHosts(t, 1, "", web)[0]
	m.sim.Lose(1)
	if err := m.Start(nil); err == nil {
		t.Error("it starts without an engine")
	}
	m.Leave()
	m.Close()
}

func TestDaemon_Leave(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.Leave()
	m.wantLog(0, "send to the other")
	m.execute([]executor.Action{executor.Send{}, executor.Leave{}})
	m.wantLog(1, "send to the other")
	m.wantLog(1, "leave the group")
}

// The process ends even if the group never confirms that it has left.
func TestDaemon_LeaveLimit(t *testing.T) {
	t.Parallel()
	m := working(t)
	m.execute([]executor.Action{executor.Leave{}})
	m.sim.Run(leaveLimit - time.Second)
	m.want()
	m.sim.Run(time.Second)
	m.want("exit 0")
	m.wantLog(0, "leave the group")
	m.end(1)
	if m.Core().Status().Current {
		t.Error("it is still in the group")
	}
	m.want()
}

func TestDaemon_Ask(t *testing.T) {
	t.Parallel()
	m := working(t)
	var got []api.Result
	answer := func(a executor.Reply) { got = append(got, a.Result) }
	m.Submit(state.QueryLock{}, answer)()
	m.Submit(state.Freeze{Service: "service:web"}, answer)
	m.Submit(state.QueryLock{}, answer)
	m.sim.Run(time.Second)
	if !slices.Equal(got, []api.Result{api.ResultOK, api.ResultNo}) || len(m.pending) > 0 {
		t.Errorf("the answers are %v", got)
	}
}

// fenced asks what the services are worth, to decide a fence race.
func TestDaemon_Weigh(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, "", web)[0]
	type weighed struct {
		Weight int
		Err    error
	}
	var got []weighed
	answer := func(weight int, err error) { got = append(got, weighed{Weight: weight, Err: err}) }
	m.AwaitWeight(0, answer)
	m.AwaitWeight(0, answer)()
	m.start()
	if len(got) != 1 {
		t.Errorf("after the start of web the answers are %+v", got)
	}
	m.AwaitWeight(0, answer)
	m.AwaitWeight(1, answer)
	m.AwaitWeight(1, answer)()
	m.Close()
	m.Close()
	if want := []weighed{{Weight: 1}, {Weight: 1}, {Err: ErrEnded}}; !slices.Equal(got, want) {
		t.Errorf("the answers are %+v", got)
	}
}

func TestDaemon_BeginsWithWhatWasSaved(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, "", web)[0]
	attributes := []api.Attribute{{Node: "n1", Name: "x", Value: "1", Lifetime: api.UntilReboot}}
	m.RestoreSettings([]state.Setting{{What: state.SettingMaintenance, On: true, MadeAt: 1, Until: api.AdoptionEnd}})
	m.SetAttributes(attributes)
	m.SetBoot(7)
	m.start()
	m.want() // an adoption starts and stops nothing
	if got := m.Core().Attributes(); !slices.Equal(got, attributes) || m.opt.Boot != 7 {
		t.Errorf("it has the attributes %v, and the boot %d", got, m.opt.Boot)
	}
}

func TestDaemon_ShutdownBeforeTheStart(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, method, web)[0]
	m.Shutdown(false)
	m.start()
	m.want("exit 0")
}

// The cluster takes node 3 for the owner of web. Its new process stops that, although it is outside the fence domain.
func TestDaemon_OwnerShutsDownBeforeItManages(t *testing.T) {
	t.Parallel()
	all := newHosts(t, 3, method, web)
	for _, m := range all {
		m.start()
		m.UpdateFenceNode(api.FenceNode{ID: m.Self().Node, State: api.NodeMember})
	}
	m := all[2]
	m.sim.Run(time.Second)
	m.Shutdown(true)
	m.sim.Run(time.Second)
	var err error
	if m.engine, err = m.sim.Engine(3); err != nil {
		t.Fatal(err)
	}
	m.Daemon, m.did = New(m, executor.Options{}), nil
	m.start()
	m.Shutdown(false)
	m.sim.Run(time.Second)
	m.want("stop", "exit 0")
}

// The saved settings have cluster times, so a new process goes on with the cluster time of the one before.
func TestDaemon_ResumesTheClusterTime(t *testing.T) {
	t.Parallel()
	const offset = 600
	m := newHosts(t, 1, "", web)[0]
	m.RestoreClock(cluster.SavedClock{Offset: offset})
	m.start()
	if ahead := m.Now().Unix() - m.Core().ClusterTime(m.Now()); ahead != offset {
		t.Errorf("the time of day is %d s ahead of the cluster time, want %d s", ahead, offset)
	}
}

func TestDaemon_Timer(t *testing.T) {
	t.Parallel()
	m := newHosts(t, 1, method, web)[0]
	m.perform(executor.Timer{After: time.Second})
	m.sim.Run(2 * time.Second)
	if !slices.Equal(m.queue, []executor.Event{executor.Tick{}}) {
		t.Errorf("the core is told %+v", m.queue)
	}
}

func TestDaemon_ConfirmInactive(t *testing.T) {
	t.Parallel()
	var got []api.Result
	working(t).ConfirmInactive("lvm:data", 9, func(a executor.Reply) { got = append(got, a.Result) })
	if !slices.Equal(got, []api.Result{api.ResultNoNode}) {
		t.Errorf("the answers are %v", got)
	}
}

func TestDaemon_IncompatibleRelease(t *testing.T) {
	t.Parallel()
	all := newHosts(t, 2, "", web)
	all[1].opt.Newest = state.Oldest - 1
	for _, m := range all {
		m.start()
	}
	if err := all[1].CheckManaging(); err != ErrIncompatible {
		t.Errorf("the older node says %v", err)
	}
}
