package executor_test

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager"
	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/cluster/clustersim"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/platform"
)

// TestScenarios plays the files of testdata/scenarios: what happens to a small
// cluster, one line each, and in the golden file what it did. The lines:
//
//	nodes a b c:CAPACITY [two_node] the cluster; the first line
//	rm ATTRIBUTES                   begins <rm>, up to a line "end"
//	protocol 9                      processes that start from now on know no newer version
//	boot a                          a host with its engine alone
//	start a b | crash a | die a     hosts and processes of rgmanager
//	freeze a | thaw a | split a | heal | lose a (its engine) | resume a
//	fence a | left a                what fenced says of a node
//	watched a b | unwatched a       whether z/VM would report their failure
//	lag a                           it hears no messages until the next membership
//	logoff a                        it loses its power, and fenced proves that at once
//	shutdown a [keep]
//	fail ACTION RESOURCE on NODE [with CODE [saying TEXT]] | mend
//	break RESOURCE on NODE          its checks fail until it is started again
//	unplug RESOURCE on NODE | plug  its checks find a transient fault, and its starts fail; that ends
//	drop RESOURCE on NODE           its checks find what "recover" repairs
//	short NODE | enough NODE        agents there find and do nothing, or work again
//	slow DURATION RESOURCE on NODE  how long its agents take there; an action can stand for RESOURCE
//	check SERVICE on NODE           a watcher asks for a check
//	move GUEST NODE                 somebody moves or starts it by hand
//	ask NODE WORD [SERVICE] [on NODE] [best] [for DURATION] [&]   & waits for nothing
//	ask ... [strictly] [force]      without "strictly", it asks as clusvcadm does
//	update ATTRIBUTES               a new <rm>, up to "end"; then: config NODE...
//	wait DURATION | show | why SERVICE | plan EVENT
//
// doClones, doData, doAdoption, doReadiness and doHealth have further lines.
// Most lines take 3 s, and none if they end with &.
func TestScenarios(t *testing.T) {
	t.Parallel()
	goldentest.Scenarios(t, func(t *testing.T, text string) string {
		p := newPlay(t)
		p.run(text)
		return p.out.String()
	})
}

func newPlay(t *testing.T) *play {
	return &play{
		t: t, broken: map[string]bool{}, fails: map[string]int{}, says: map[string]string{},
		guest: map[string]string{}, slow: map[string]time.Duration{}, short: map[string]bool{}, version: 1,
		clones: newClones(), apps: map[string]*application{}, unplugged: map[string]bool{}, dropped: map[string]bool{},
	}
}

// play is a scenario that is played.
type play struct {
	record  *recording // nil for none
	t       *testing.T
	out     strings.Builder
	names   []string
	sim     *clustersim.Sim
	conf    *config.Config
	head    string
	procs   map[string]*actor
	kept    map[string][]api.SavedService
	broken  map[string]bool
	fails   map[string]int
	says    map[string]string // what agents say when they fail
	version int
	guest   map[string]string // where guests run
	slow    map[string]time.Duration
	short   map[string]bool
	clones  clones
	// unplugged and dropped are like broken.
	unplugged, dropped map[string]bool
	apps               map[string]*application // by service and node
	found              *found                  // nil unless the scenario has an adoption
	newest             uint8                   // executor.Options.Newest
	bare               bool                    // processes get no configuration: they wait for the fence domain
}

// actor is a process of rgmanager, and the world that it lives in.
type actor struct {
	*rgmanager.Daemon
	p      *play
	name   string
	e      cluster.Engine
	checks *healthcheck.Monitor
	dead   bool
	held   []func() // not nil while it lags
	up     bool     // joined once: what it did before is not told
}

func (p *play) id(name string) cluster.NodeID {
	i := slices.Index(p.names, name)
	if i < 0 {
		p.t.Fatalf("no node %q", name)
	}
	return cluster.NodeID(i + 1)
}

func (p *play) run(text string) {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		line := strings.TrimSpace(lines[i])
		if line == "" {
			continue
		}
		if line[0] == '#' {
			fmt.Fprintln(&p.out, line)
			continue
		}
		w := strings.Fields(line)
		if w[0] == "rm" || w[0] == "update" {
			begin := i + 1
			for strings.TrimSpace(lines[i]) != "end" {
				i++
			}
			if w[0] == "update" {
				p.version++
				fmt.Fprintf(&p.out, "> configuration %d\n", p.version)
			}
			p.parse(strings.Join(w[1:], " "), strings.Join(lines[begin:i], "\n"))
			continue
		}
		fmt.Fprintln(&p.out, ">", line)
		p.do(w)
		p.record.state()
	}
}

func (p *play) parse(attrs, rm string) {
	doc, err := config.Parse("cluster.conf",
		[]byte(fmt.Sprintf(p.head, p.version)+"<rm "+attrs+">"+rm+"</rm></cluster>"))
	if err != nil {
		p.t.Fatal(err)
	}
	p.conf = config.Decode(doc)
}

func (p *play) do(w []string) {
	sim, pause := p.sim, 3*time.Second
	if w[len(w)-1] == "&" && w[0] != "ask" {
		w, pause = w[:len(w)-1], 0
	}
	switch w[0] {
	case "nodes":
		two := slices.Contains(w, "two_node")
		cfg := clustersim.Config{Token: 2 * time.Second, TwoNode: two}
		p.head = `<cluster name="c" config_version="%d"><clusternodes>`
		for _, n := range w[1:] {
			if n, capacity, _ := strings.Cut(n, ":"); n != "two_node" {
				p.names = append(p.names, n)
				if capacity != "" {
					capacity = ` capacity="` + capacity + `"`
				}
				p.head += fmt.Sprintf(`<clusternode name="%s" nodeid="%d"%s><fence><method name="m">`+
					`<device name="d"/></method></fence></clusternode>`, n, len(p.names), capacity)
				cfg.Nodes = append(cfg.Nodes, clustersim.NodeConfig{ID: cluster.NodeID(len(p.names)), Name: n})
			}
		}
		p.head += `</clusternodes><fencedevices><fencedevice name="d" agent="fence_apc"/></fencedevices>`
		p.sim, p.procs, p.kept = clustersim.New(cfg), map[string]*actor{}, map[string][]api.SavedService{}
		return
	case "start":
		for _, n := range w[1:] {
			sim.Start(p.id(n))
		}
		sim.Run(time.Second)
		for _, n := range w[1:] {
			p.start(n)
		}
	case "protocol":
		n, _ := strconv.Atoi(w[1])
		p.newest = uint8(n)
		return
	case "boot":
		sim.Start(p.id(w[1]))
	case "crash":
		p.procs[w[1]].dead = true
		delete(p.procs, w[1])
		delete(p.kept, w[1])
		p.clones.powerOff(w[1])
		sim.Crash(p.id(w[1]))
		sim.Run(3 * time.Second)
	case "watched", "unwatched":
		for _, n := range w[1:] {
			p.procs[n].Step(executor.HypervisorWatching(w[0] == "watched"))
		}
	case "lag":
		p.procs[w[1]].held = []func(){}
	case "logoff":
		p.logOff(w[1])
		return
	case "die":
		a := p.procs[w[1]]
		a.dead = true
		delete(p.procs, w[1])
		sim.Kill(a.e)
	case "lose":
		sim.Lose(p.id(w[1]))
	case "resume":
		p.start(w[1])
	case "freeze":
		sim.Freeze(p.id(w[1]))
		sim.Run(3 * time.Second)
	case "thaw":
		sim.Thaw(p.id(w[1]))
	case "split":
		var part []cluster.NodeID
		for _, n := range w[1:] {
			part = append(part, p.id(n))
		}
		sim.Partition(part)
		sim.Run(3 * time.Second)
	case "heal":
		sim.Heal()
	case "expected": // a person starts a node of two alone
		if err := p.procs[w[1]].e.(cluster.Admin).SetExpected(p.t.Context(), 1); err != nil {
			p.t.Fatal(err)
		}
		sim.Run(time.Second)
	case "fence", "left":
		for _, n := range p.names {
			if a := p.procs[n]; a != nil && n != w[1] && !sim.Frozen(p.id(n)) {
				st, err := a.e.Status(p.t.Context())
				if err == nil && !slices.Contains(st.Members(), p.id(w[1])) {
					a.Step(executor.NodeSafe{Node: p.id(w[1]), Ring: st.Ring.Seq, Left: w[0] == "left"})
				}
			}
		}
	case "shutdown":
		p.procs[w[1]].Step(executor.Shutdown{Keep: len(w) > 2})
	case "fail":
		code := 1
		if len(w) > 6 {
			code, _ = strconv.Atoi(w[6])
		}
		p.fails[w[1]+" "+w[2]+" "+w[4]] = code
		p.says[w[1]+" "+w[2]+" "+w[4]] = strings.Join(w[min(len(w), 8):], " ")
	case "mend":
		clear(p.fails)
	case "break":
		p.broken[w[1]+" "+w[3]] = true
	case "plug":
		clear(p.unplugged)
	case "unplug":
		p.unplugged[w[1]+" "+w[3]] = true
	case "drop":
		p.dropped[w[1]+" "+w[3]] = true
	case "short", "enough":
		p.short[w[1]] = w[0] == "short"
	case "slow":
		d, err := time.ParseDuration(w[1])
		if err != nil {
			p.t.Fatal(err)
		}
		p.slow[w[2]+" "+w[4]] = d
	case "check":
		p.procs[w[3]].Step(executor.Check{Service: w[1]})
	case "move":
		p.guest[w[1]] = w[2]
	case "ask":
		if w[len(w)-1] == "&" {
			p.ask(w[1 : len(w)-1])
			return
		}
		p.ask(w[1:])
	case "config":
		for _, n := range w[1:] {
			p.procs[n].Reload()
		}
	case "wait":
		d, err := time.ParseDuration(w[1])
		if err != nil {
			p.t.Fatal(err)
		}
		sim.Run(d)
		return
	case "show":
		p.show()
		return
	case "why":
		a := p.any()
		for l := range strings.Lines(explained(a.Core().Why(w[1]), p.name)) {
			fmt.Fprint(&p.out, "    ", l)
		}
		return
	case "plan":
		a := p.any()
		plan, err := a.Core().Plan(strings.Join(w[1:], " "), p.now())
		if err != nil {
			fmt.Fprintln(&p.out, "    ", err)
			return
		}
		fmt.Fprintf(&p.out, "    %s (if %s) %s\n", plan.Event, plan.Assumed, plan.Result)
		for i, b := range plan.Before {
			fmt.Fprintf(&p.out, "    %s: %s on %s -> %s on %s\n",
				b.Name, b.StateName, p.name(b.Owner), plan.After[i].StateName, p.name(plan.After[i].Owner))
		}
		return
	default:
		if !p.doClones(w) && !p.doData(w) && !p.doAdoption(w) && !p.doReadiness(w) && !p.doHealth(w) {
			p.t.Fatalf("unknown line %q", w)
		}
	}
	sim.Run(pause)
}

// logOff switches a node off, and lets a part of the token timeout pass.
func (p *play) logOff(name string) {
	ring, _ := p.sim.Ring(p.id(name))
	p.procs[name].dead = true
	delete(p.procs, name)
	delete(p.kept, name)
	p.clones.powerOff(name)
	p.sim.Crash(p.id(name))
	for _, n := range p.names {
		if a := p.procs[n]; a != nil {
			a.Step(executor.MemberProvenOff{Node: p.id(name), Ring: ring.Seq, At: p.now()})
		}
	}
	p.sim.Run(500 * time.Millisecond)
}

func (p *play) name(id cluster.NodeID) string {
	if id == 0 {
		return "nobody"
	}
	return p.names[id-1]
}

func (p *play) any() *actor {
	for _, n := range p.names {
		if a := p.procs[n]; a != nil && a.Core().Ready() && !p.sim.Frozen(p.id(n)) {
			return a
		}
	}
	p.t.Fatal("no node works")
	return nil
}

func (p *play) show() {
	st := p.any().Core().Status()
	for _, s := range st.Services {
		owner := s.OwnerName
		if owner == "" {
			owner = "(" + s.LastOwnerName + ")"
			if owner == "()" {
				owner = "-"
			}
		}
		flags := ""
		if f := s.Flags.Letters(); f != "" {
			flags = " [" + f + "]"
		}
		if s.Role == api.RolePromoted {
			flags += ", promoted"
		}
		if s.Successor != "" {
			flags += ", successor " + s.Successor
		}
		fmt.Fprintf(&p.out, "    %-16s %-6s %s%s\n", s.Name, owner, s.StateName, flags)
	}
	if st.Locked {
		fmt.Fprintln(&p.out, "    locked")
	}
}

func (p *play) ask(w []string) {
	a := p.procs[w[0]]
	var subject string
	o := state.Options{Lenient: true}
	var until int64
	for i := 2; i < len(w); i++ {
		switch w[i] {
		case "on":
			i++
			o.Node = p.id(w[i])
		case "strictly":
			o.Lenient = false
		case "force":
			o.Force = true
		case "best":
			o.ByDomain = true
		case "for":
			i++
			d, err := time.ParseDuration(w[i])
			if err != nil {
				p.t.Fatal(err)
			}
			until = p.now().Add(d).Unix()
		default:
			subject = w[i]
		}
	}
	r := map[string]state.Request{
		"lock": state.Lock{}, "unlock": state.Unlock{}, "query": state.QueryLock{},
		"idle":    state.AssumeIdle{Node: o.Node, RequestedBy: subject},
		"standby": state.Standby{Node: o.Node}, "active": state.EndStandby{Node: o.Node},
		"maintenance-on":  state.BeginMaintenance{RequestedBy: subject, Until: until},
		"maintenance-off": state.EndMaintenance{},
		"preview":         state.Preview{}, "drain": state.Standby{Node: o.Node, Temporary: true},
	}[w[1]]
	if r == nil {
		r = state.NewServiceRequest(w[1], a.Core().FullName(subject), o)
	}
	if r == nil {
		p.t.Fatalf("unknown request %q", w[1])
	}
	a.Submit(r, a.answered)
}

func (p *play) now() time.Time { return time.Unix(1_000_000, 0).UTC().Add(p.sim.Now()) }

func (p *play) start(name string) {
	a := &actor{p: p, name: name}
	var err error
	if a.e, err = p.sim.Engine(p.id(name)); err != nil {
		p.t.Fatal(err)
	}
	a.checks = healthcheck.NewMonitor(a)
	a.Daemon = rgmanager.New(a, executor.Options{Newest: p.newest})
	a.RestoreSettings(slices.DeleteFunc(slices.Clone(p.clones.settings[name]), func(s state.Setting) bool {
		// the scenarios about other settings have the rig
		return s.Value == "" && s.What != state.SettingPair && s.What != state.SettingReceipt && p.found == nil
	}))
	if p.found != nil {
		a.SetAttributes(p.found.attributes)
	}
	p.procs[name] = a
	if err := a.Start(p.kept[name]); err != nil {
		p.t.Fatal(err)
	}
	if !p.bare {
		a.UpdateFenceNode(api.FenceNode{ID: p.id(name), State: api.NodeMember})
	}
}

func (a *actor) Now() time.Time { return a.p.now() }

// After has do called unless the process has ended, and not before its node goes on.
func (a *actor) After(d time.Duration, do func()) {
	a.p.sim.After(d, func() {
		switch {
		case a.dead:
			return
		case a.p.sim.Frozen(a.p.id(a.name)):
			a.After(100*time.Millisecond, do)
		default:
			do()
		}
	})
}

func (a *actor) Engine() cluster.Engine {
	return cluster.Via{Engine: a.e, Pass: func(ev cluster.Event, deliver func(cluster.Event)) {
		if _, is := ev.(cluster.Message); is && a.held != nil {
			a.held = append(a.held, func() { deliver(ev) })
			return
		}
		for _, late := range a.held {
			late()
		}
		a.held = nil
		if m, is := ev.(cluster.Message); is && m.From.Node == a.p.id(a.name) {
			a.p.clones.cost[a.name+" message"]++
		}
		a.p.record.event(a, ev)
		deliver(ev)
	}}
}

func (a *actor) Conf() *config.Config { return a.p.conf }

func (a *actor) Services(c *config.Config) (*resource.Set, []config.LeftOut) {
	return c.Set(resource.Builtin()), nil
}

func (a *actor) Stepped() {
	if c := a.Core(); c != nil && c.CheckRecords() != nil {
		a.p.t.Errorf("%s: %v", a.name, c.CheckRecords())
	}
	a.checks.Tick()
	a.up = a.up || a.Core().Ready()
}

func (a *actor) End(code int) {
	a.say("! exit %d", code)
	a.dead = true
	delete(a.p.procs, a.name)
	_ = a.e.Close()
}

func (a *actor) say(format string, args ...any) {
	fmt.Fprintf(&a.p.out, "%s "+format+"\n", append([]any{a.name}, args...)...)
}

func (a *actor) Agent(x executor.RunAgent) rgmanager.Agent {
	return func(ended func(executor.AgentEnded)) (kill func()) {
		p := a.p
		kill = func() {}
		id := x.Call.Node.ID()
		if p.short[a.name] {
			a.After(time.Millisecond, func() { ended(executor.AgentEnded{Exit: 1, Unknown: true}) })
			return kill
		}
		if end, faulty := a.networkFault(x.Call); faulty {
			a.After(time.Millisecond, func() { ended(end) })
			return kill
		}
		exit := p.fails[x.Call.Action+" "+id+" "+a.name]
		switch {
		case x.Call.Action == "start" && exit == 0:
			delete(p.broken, id+" "+a.name)
			p.apps[x.Call.Node.Resource.Name()+" "+a.name].start(p.now())
		case x.Call.Action == "status" &&
			(p.broken[id+" "+a.name] || strings.HasPrefix(id, "vm:") && p.guest[id] != a.name):
			exit = 7
		}
		// What is done before it joins is not told, unless it matters.
		told := a.up || p.found != nil || x.Call.Action == "stop" && p.guest[id] == a.name
		if exit == 0 && strings.HasPrefix(id, "vm:") {
			switch x.Call.Action {
			case "start":
				p.guest[id] = a.name
			case "stop":
				if p.guest[id] == a.name {
					p.guest[id] = ""
				}
			case "migrate":
				p.guest[id] = x.Call.Target
			}
		}
		end, detail := executor.AgentEnded{Exit: exit}, ""
		if x.Call.Instance != nil {
			end, detail = a.runInstance(x.Call, exit)
			exit = end.Exit
		}
		if x.Call.Instance == nil && exit == 0 {
			exit = a.runFound(x.Call)
		}
		told = told && !x.Call.Probe && detail != repeated
		check := slices.Contains([]string{"status", "validate-all", resource.ActionFollowers}, x.Call.Action)
		if told && (!check || exit != 0 && exit != resource.ExitPromoted) && !strings.HasPrefix(id, "service:") {
			what := strings.TrimSpace(x.Call.Action + " " + id + " " + detail)
			if x.Call.Target != "" {
				what += " to " + x.Call.Target
			}
			if exit != 0 {
				what += fmt.Sprintf(" (returns %d)", exit)
			}
			a.say(". %s", what)
		}
		says := p.says[x.Call.Action+" "+id+" "+a.name]
		absent := slices.ContainsFunc(x.UnmountedDirs, func(folder string) bool {
			return strings.Contains(says, folder+"/")
		})
		if x.Call.Node.Synchronous() {
			says, absent = cmp.Or(end.Reason, says), exit == unknownExit
			kill = func() { a.say(". %s %s is killed", x.Call.Action, id) }
		}
		a.After(max(50*time.Millisecond, p.slow[id+" "+a.name], p.slow[x.Call.Action+" "+a.name]), func() {
			ended(executor.AgentEnded{Exit: exit, Reason: says, Unknown: absent, Report: end.Report})
		})
		return kill
	}
}

// networkFault returns the end of an agent whose resource is unplugged or dropped.
func (a *actor) networkFault(call resource.Call) (end executor.AgentEnded, faulty bool) {
	p, key := a.p, call.Node.ID()+" "+a.name
	adds := call.Action == "start" || call.Action == "recover"
	switch {
	case p.unplugged[key] && (adds || call.Action == "status"):
		end.Exit, end.Reason, end.Report.Fault = 7, "no link", resource.Transient
		return end, true
	case p.dropped[key] && call.Action == "status":
		return executor.AgentEnded{Exit: 7, Reason: "lost", Report: resource.Report{Fault: resource.Repairable}}, true
	}
	if _, scripted := p.fails[call.Action+" "+key]; adds && !scripted {
		delete(p.dropped, key)
	}
	return end, false
}

func (a *actor) answered(x executor.Reply) {
	where := ""
	if x.Owner != 0 {
		where = ", on " + a.p.name(x.Owner)
	}
	if x.Reason != "" {
		where += ", " + x.Reason
	}
	a.say("= %d %s%s", int(x.Result), x.Result, where)
}

func (a *actor) Do(x executor.Action) {
	p := a.p
	switch x := x.(type) {
	case executor.Log:
		boot := slices.Contains([]string{"Resource Group Manager Starting", "Loading Service Data",
			"Initializing Services", "Services Initialized",
			"Waiting for fence domain join operation to complete", "Fence domain joined"}, x.Text) ||
			strings.HasPrefix(x.Text, "I am node")
		if x.Level >= platform.LevelInfo && !boot {
			a.say("| %s", x.Text)
		}
	case executor.WatchHealth:
		a.checks.Watch(x.Target, func(r healthcheck.Report) { a.Step(x.Checked(r)) })
	case executor.ForgetHealth:
		a.checks.Forget(x.Service)
	case executor.Save:
		p.kept[a.name] = x.Services
	case executor.SaveSettings:
		p.clones.cost[a.name+map[bool]string{false: " urgent save", true: " save"}[x.Background]]++
		if !p.clones.full[a.name] {
			p.clones.settings[a.name] = x.Settings
			a.Step(executor.SettingsSaved{Settings: x.Settings})
		}
	case executor.HardDown:
		p.clones.powerOff(a.name)
		a.say("! reboots at once")
		a.dead = true
		delete(p.procs, a.name)
		p.sim.Crash(p.id(a.name))
	}
}

// explained writes decisions down, oldest first, without their times. name turns a
// node's number into its name.
func explained(all []state.Decision, name func(cluster.NodeID) string) string {
	var b strings.Builder
	for i := range all {
		d := &all[i]
		fmt.Fprintf(&b, "#%d %s", d.Serial, d.Service)
		switch {
		case d.To == 0:
			fmt.Fprintf(&b, " (%s)", d.From)
		case d.From != d.To:
			fmt.Fprintf(&b, ": %s -> %s", d.From, d.To)
		default:
			fmt.Fprintf(&b, " stays %s", d.From)
		}
		if d.Node != 0 {
			fmt.Fprintf(&b, " on %s", name(d.Node))
		}
		fmt.Fprintf(&b, "\n    because: %s\n", d.Why)
		if d.Cause != "" && d.Cause != d.Why {
			fmt.Fprintf(&b, "    after:   %s\n", d.Cause)
		}
		for _, c := range d.Candidates {
			fmt.Fprintf(&b, "    %-16s score %d, runs %d: %s\n", name(c.Node), c.Score, c.Running,
				d.Verdict(c, name(c.Node)))
		}
	}
	return b.String()
}
