package executor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// rig is a cluster of cores in which the test decides when each message arrives and when
// each agent ends. It fails the test if a service runs on two nodes.
type rig struct {
	// leftIdle is the Idle of the last Leave.
	leftIdle bool

	t      *testing.T
	size   int
	conf   string
	opt    Options
	now    time.Time
	procs  []*proc // the group, sorted
	ring   cluster.RingID
	in     []cluster.NodeID // the members of the ring
	serial uint32
	// still says that the ring stands still: messages wait in queue.
	still bool
	queue []cluster.Message
	// fault is what a failing agent says of its failure.
	fault resource.FaultClass
	// Agents are named as in "2: start web". They succeed at once, unless they are in
	// fails, or in slow: then they wait in running for the test to end them.
	// Those in unknown find nothing out.
	fails, slow, unknown map[string]bool
	calls                map[string]RunAgent // the last one of each name
	running              map[string]uint64
	runs                 map[string]bool // as in "2: web"
	did                  []string        // since the last want; without checks that succeed
	log                  []string
	replies              []Reply
	choices              map[cluster.NodeID]state.Settings // on the disks
}

// proc is a process of rgmanager.
type proc struct {
	*Core
	// deaf says that its messages wait in inbox.
	deaf    bool
	inbox   []cluster.Message
	kept    []api.SavedService
	changed []Changed
	queries []Query
	clocks  []cluster.SavedClock // of each SaveSettings
	timers  []time.Time          // when each Timer is due
}

// web is a service that prefers the nodes in the order of their numbers.
const web = `<service name="web" domain="d"/>`

// newRig returns a cluster of n nodes that has started its services.
func newRig(t *testing.T, n int, services string) *rig {
	t.Helper()
	r := emptyRig(t, n, services)
	var all []cluster.NodeID
	for id := range n {
		all = append(all, cluster.NodeID(id+1))
	}
	r.boot(all...)
	r.did, r.log = nil, nil
	return r
}

func emptyRig(t *testing.T, n int, services string) *rig {
	r := &rig{t: t, size: n, now: time.Unix(1000, 0), choices: map[cluster.NodeID]state.Settings{},
		fails: map[string]bool{}, slow: map[string]bool{}, unknown: map[string]bool{},
		calls: map[string]RunAgent{}, running: map[string]uint64{}, runs: map[string]bool{}}
	r.conf = r.confText(1, services)
	return r
}

// confText has the failover domain "d", which is ordered and has no failback, and "only1"
// to "only9", which are restricted to one node.
func (r *rig) confText(version int, services string) string {
	var nodes, order, only string
	for id := 1; id <= r.size; id++ {
		nodes += fmt.Sprintf(`<clusternode name="n%d" nodeid="%[1]d"/>`, id)
		order += fmt.Sprintf(`<failoverdomainnode name="n%d" priority="%[1]d"/>`, id)
		only += fmt.Sprintf(`<failoverdomain name="only%d" restricted="1"><failoverdomainnode name="n%[1]d"/>`+
			`</failoverdomain>`, id)
	}
	return fmt.Sprintf(`<cluster name="c" config_version="%d"><clusternodes>%s</clusternodes><rm><failoverdomains>
		<failoverdomain name="d" ordered="1" nofailback="1">%s</failoverdomain>%s</failoverdomains>%s</rm></cluster>`,
		version, nodes, order, only, services)
}

// withSuccessor returns a cluster in which node 1 runs web, and node 2 is its successor.
func withSuccessor(t *testing.T, n int) *rig {
	t.Helper()
	r := newRig(t, n, web)
	r.watch()
	r.wantState(1, "web started on 1, successor 2")
	return r
}

func (r *rig) watch() {
	r.sendAll(HypervisorWatching(true))
	r.wait(appointEvery)
}

func (r *rig) proc(id cluster.NodeID) *proc {
	return r.procs[slices.IndexFunc(r.procs, func(p *proc) bool { return p.self.Node == id })]
}

// step gives a process an event and ends its agents, but delivers no message.
func (r *rig) step(p *proc, ev Event) {
	r.t.Helper()
	for events, n := []Event{ev}, 0; len(events) > 0; events, n = events[1:], n+1 {
		if n == 1000 {
			r.t.Fatal("the agents do not end")
		}
		for _, a := range p.Step(r.now, events[0]) {
			events = append(events, r.act(p, a)...)
		}
	}
}

func (r *rig) act(p *proc, a Action) []Event {
	node := fmt.Sprintf("%d: ", p.self.Node)
	switch a := a.(type) {
	case Send:
		r.queue = append(r.queue, cluster.Message{Group: Group, From: p.self, Payload: a.Payload})
	case Log:
		r.log = append(r.log, node+a.Text)
	case Save:
		p.kept = a.Services
	case SaveSettings:
		r.choices[p.self.Node] = a.Settings
		p.clocks = append(p.clocks, a.Clock)
	case Timer:
		p.timers = append(p.timers, r.now.Add(a.After))
	case Changed:
		p.changed = append(p.changed, a)
	case Query:
		p.queries = append(p.queries, a)
	case Reply:
		r.replies = append(r.replies, a)
	case RunAgent:
		return r.runAgent(node, a)
	case KillAgent:
		for line, id := range r.running {
			if id == a.ID && strings.HasPrefix(line, node) {
				r.did = append(r.did, node+"kill "+line[3:])
				delete(r.running, line)
				if !r.slow[node+"kill"] {
					return []Event{AgentEnded{ID: id, Exit: 1}}
				}
				r.running[node+"kill"] = id
				break
			}
		}
	case HardDown:
		r.did = append(r.did, node+"reboot")
		r.cutPower(p.self.Node)
	case Leave:
		r.did, r.leftIdle = append(r.did, node+"leave"), a.Idle
	case Exit:
		r.did = append(r.did, fmt.Sprint(node, "exit ", a.Code))
	}
	return nil
}

func (r *rig) runAgent(node string, a RunAgent) []Event {
	_, name, _ := strings.Cut(a.Call.Node.ID(), ":")
	line := node + a.Call.Action + " " + name
	r.calls[line] = a
	if a.Call.Action == "start" && a.Call.Instance == nil {
		for other := range r.runs {
			if other[3:] == name && other != node+name {
				r.t.Errorf("%q while it runs on node %c; the log:\n%s", line, other[0], strings.Join(r.log, "\n"))
			}
		}
		r.runs[node+name] = true
	}
	if a.Call.Action == "start" || a.Call.Action == "stop" || r.fails[line] || r.slow[line] {
		r.did = append(r.did, line)
	}
	if r.slow[line] {
		r.running[line] = a.ID
		return nil
	}
	if a.Call.Probe && a.Call.Instance == nil && !r.runs[node+name] && r.proc(cluster.NodeID(node[0]-'0')).Ready() {
		return []Event{AgentEnded{ID: a.ID, Exit: 7}} // for a refresh
	}
	return []Event{r.ended(line, a.ID)}
}

func (r *rig) ended(line string, id uint64) Event {
	if r.fails[line] || r.unknown[line] {
		end := AgentEnded{ID: id, Exit: 1, Unknown: r.unknown[line], Reason: "it is broken"}
		end.Report.Fault = r.fault
		return end
	}
	delete(r.runs, strings.Replace(line, "stop ", "", 1))
	return AgentEnded{ID: id}
}

// end ends a slow agent. The next one of its name is not slow.
func (r *rig) end(line string) {
	r.t.Helper()
	id := r.running[line]
	if id == 0 {
		r.t.Fatalf("%q is not running: %q", line, r.did)
	}
	delete(r.running, line)
	delete(r.slow, line)
	r.send(cluster.NodeID(line[0]-'0'), r.ended(line, id))
}

// send gives one node an event.
func (r *rig) send(id cluster.NodeID, ev Event) {
	r.t.Helper()
	r.step(r.proc(id), ev)
	r.flow()
}

// sendAll gives all nodes some events.
func (r *rig) sendAll(events ...Event) {
	r.t.Helper()
	for _, ev := range events {
		for _, p := range r.procs {
			r.step(p, ev)
		}
	}
	r.flow()
}

// deliver lets the oldest message arrive.
func (r *rig) deliver() {
	m := r.queue[0]
	r.queue = r.queue[1:]
	for _, p := range r.procs {
		if p.deaf {
			p.inbox = append(p.inbox, m)
		} else {
			r.step(p, Engine{m})
		}
	}
}

func (r *rig) flow() {
	for n := 0; !r.still && len(r.queue) > 0; n++ {
		r.deliver()
		if n == 1000 {
			r.t.Fatal("the messages do not end")
		}
	}
}

// resume lets a ring that stood still go on.
func (r *rig) resume() {
	r.still = false
	r.flow()
}

// hear lets a deaf process catch up.
func (r *rig) hear(id cluster.NodeID) {
	p := r.proc(id)
	for _, m := range p.inbox {
		r.step(p, Engine{m})
	}
	p.deaf, p.inbox = false, nil
	r.flow()
}

// wait lets time pass, with regular Ticks.
func (r *rig) wait(d time.Duration) {
	r.t.Helper()
	for ; d > 0; d -= TickEvery {
		r.now = r.now.Add(min(d, TickEvery))
		r.sendAll(Tick{})
	}
}

// pause lets time pass in which no core runs.
func (r *rig) pause(d time.Duration) { r.now = r.now.Add(d) }

// ask requests an action for a service on a node, as clusvcadm does.
func (r *rig) ask(id cluster.NodeID, action, service string, target cluster.NodeID) {
	r.t.Helper()
	r.request(id, state.NewServiceRequest(action, "service:"+service, state.Options{Node: target, Lenient: true}))
}

// request makes a request on a node.
func (r *rig) request(id cluster.NodeID, q state.Request) {
	r.t.Helper()
	r.serial++
	r.send(id, Client{ID: uint64(r.serial), Request: q})
}

// say sends a command in the name of a node, whatever its core thinks.
func (r *rig) say(id cluster.NodeID, encode func(state.Stamp) []byte) {
	p := r.proc(id)
	r.act(p, Send{Payload: p.rep.Command(encode(p.stamp()))})
	r.flow()
}

// nextRing returns the Membership, the Quorum and the View of a new ring. It has quorum
// with a majority.
func (r *rig) nextRing(in []cluster.NodeID, changes ...cluster.Change) []Event {
	r.ring, r.in, r.still = cluster.RingID{Node: 1, Seq: r.ring.Seq + 4}, in, false
	return []Event{Engine{cluster.Membership{Ring: r.ring, Members: in}},
		Engine{cluster.Quorum{Ring: r.ring, Quorate: 2*len(in) > r.size}},
		r.view(changes...)}
}

func (r *rig) view(changes ...cluster.Change) Event {
	v := cluster.View{Group: Group, Ring: r.ring}
	for _, p := range r.procs {
		v.Members = append(v.Members, p.self)
	}
	for _, c := range changes {
		if c.Reason == cluster.Joined || c.Reason == cluster.Merged {
			v.Joined = append(v.Joined, c)
		} else {
			v.Left = append(v.Left, c)
		}
	}
	return Engine{v}
}

// remove takes processes out of the group, and tells nobody.
func (r *rig) remove(why cluster.Reason, ids ...cluster.NodeID) (changes []cluster.Change) {
	for _, id := range ids {
		gone := r.proc(id)
		r.procs = slices.DeleteFunc(r.procs, func(p *proc) bool { return p == gone })
		r.queue = slices.DeleteFunc(r.queue, func(m cluster.Message) bool { return m.From == gone.self })
		changes = append(changes, cluster.Change{Member: gone.self, Reason: why})
	}
	return changes
}

// add puts a process into the group, and tells nobody.
func (r *rig) add(p *proc, why cluster.Reason) cluster.Change {
	r.procs = append(r.procs, p)
	slices.SortFunc(r.procs, func(a, b *proc) int { return int(a.self.Node) - int(b.self.Node) })
	return cluster.Change{Member: p.self, Reason: why}
}

// newProc returns a process that has its configuration.
func (r *rig) newProc(id cluster.NodeID, kept ...api.SavedService) *proc {
	r.serial++
	opt := r.opt
	opt.Self, opt.Saved, opt.Settings = cluster.Member{Node: id, Instance: r.serial}, kept, r.choices[id]
	p := &proc{Core: New(opt), kept: kept}
	r.step(p, parse(r.t, r.conf))
	return p
}

// boot starts nodes.
func (r *rig) boot(ids ...cluster.NodeID) {
	r.t.Helper()
	var changes []cluster.Change
	for _, id := range ids {
		changes = append(changes, r.add(r.newProc(id), cluster.Joined))
	}
	r.sendAll(r.nextRing(slices.Compact(slices.Sorted(slices.Values(slices.Concat(r.in, ids)))), changes...)...)
}

// quit ends the rgmanager of a node.
func (r *rig) quit(id cluster.NodeID, why cluster.Reason) {
	r.t.Helper()
	r.sendAll(r.view(r.remove(why, id)...))
}

// fail makes corosync notice that nodes have failed. Their services may run on.
func (r *rig) fail(ids ...cluster.NodeID) {
	r.t.Helper()
	r.sendAll(r.failure(ids...)...)
}

// failure returns the events of fail.
func (r *rig) failure(ids ...cluster.NodeID) []Event {
	in := slices.DeleteFunc(slices.Clone(r.in), func(id cluster.NodeID) bool { return slices.Contains(ids, id) })
	return r.nextRing(in, r.remove(cluster.Failed, ids...)...)
}

func (r *rig) cutPower(id cluster.NodeID) {
	maps.DeleteFunc(r.runs, func(line string, _ bool) bool { return line[0] == byte('0'+id) })
}

// powerOff makes a node lose its power, so that the ring stands still. Nobody knows yet.
func (r *rig) powerOff(id cluster.NodeID) {
	r.cutPower(id)
	r.proc(id).Close()
	r.still = true
}

// logOff is powerOff with fenced's proof.
func (r *rig) logOff(id cluster.NodeID) {
	r.t.Helper()
	r.powerOff(id)
	r.sendAll(MemberProvenOff{Node: id, Ring: r.ring.Seq, At: r.now})
}

// fence fences a node that has failed.
func (r *rig) fence(id cluster.NodeID) {
	r.t.Helper()
	r.cutPower(id)
	r.sendAll(NodeSafe{Node: id, Ring: r.ring.Seq})
}

// want checks what the cores have asked for since the last call.
func (r *rig) want(lines ...string) {
	r.t.Helper()
	if !slices.Equal(r.did, lines) {
		r.t.Fatalf("the cores did %q, want %q; the log:\n%s", r.did, lines, strings.Join(r.log, "\n"))
	}
	r.did = nil
}

// wantLog checks how many lines of the log contain a text.
func (r *rig) wantLog(n int, text string) {
	r.t.Helper()
	if all := strings.Join(r.log, "\n") + "\n"; strings.Count(all, text) != n {
		r.t.Errorf("want %q %d times in the log:\n%s", text, n, all)
	}
}

// wantState checks the services as a node knows them.
func (r *rig) wantState(id cluster.NodeID, want ...string) {
	r.t.Helper()
	var got []string
	for _, x := range r.proc(id).st.OrderedRecords() {
		got = append(got, x.Summary())
	}
	if !slices.Equal(got, want) {
		r.t.Fatalf("node %d knows %q, want %q; the log:\n%s", id, got, want, strings.Join(r.log, "\n"))
	}
}
