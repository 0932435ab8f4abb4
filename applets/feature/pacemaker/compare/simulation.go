package compare

import (
	"errors"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// This file finds out what haobox would do after an event, such as the loss of a node, so that the result can be
// compared with Pacemaker's. A core is the part of rgmanager that decides, and does no I/O. The world plays the
// resource agents, and knows what really runs. An instance is one Pacemaker primitive on one node.

const (
	// horizon is how much virtual time haobox gets after an event. It never gives up, so there is no other end. It is
	// long enough for maxLostRoles checks a minute apart, and the pauses between them.
	horizon = 30 * time.Minute
	// maxSteps bounds what the cores do at one instant, for each resource and node. They usually need a hundredth
	// of that.
	maxSteps = 2000
	// ringStep is how much the number of the ring, which names a membership, grows with each change, as in corosync.
	ringStep = 4
)

// errLoop means that haobox has repeated an action without a pause.
var errLoop = errors.New("haobox repeats its actions endlessly; please report this, with the CIB")

// simulation runs the cores of rgmanager on all nodes in virtual time. A message arrives at once, and an agent of the
// world takes no time.
type simulation struct {
	// haobox has the imported configuration (conf), the cluster as Pacemaker has left it (scene), and the state in
	// which that comes to rest before any event (rest). Its members map each primitive to a resource of cluster.conf.
	*haobox
	world *world
	now   time.Time
	ring  cluster.RingID
	cores []*core
	// todo has the events that the cores have yet to get, the oldest first.
	todo []delivery
	// unseen has the instances whose promotion did not hold, until haobox demotes or stops them. Only a periodic check
	// can notice that. So the simulation waits for such checks only while this map has entries.
	unseen map[instance]bool
	// requests counts the requests, to give each an ID.
	requests uint64
	// log gets the lines of all nodes. It may be nil.
	log func(...any)
}

// core is the rgmanager of a node.
type core struct {
	*executor.Core
	self cluster.Member
	name string
}

type delivery struct {
	to    *core
	event executor.Event
}

// newSimulation returns a cluster that has adopted what runs at rest, and has left maintenance mode. The caller must
// close it, also after an error.
func (h *haobox) newSimulation() (*simulation, error) {
	r := &simulation{haobox: h, world: newWorld(h.placement(h.rest)), now: time.Unix(h.now, 0),
		unseen: map[instance]bool{}}
	// As in a real adoption, the nodes start in maintenance mode, with a date of 1970 so that its end is later.
	adoption := state.Setting{What: state.SettingMaintenance, On: true, MadeAt: 1, Until: api.AdoptionEnd}
	var joined []cluster.Change
	for _, n := range h.rest.Nodes {
		c := &core{self: cluster.Member{Node: n.ID, Instance: 1}, name: n.Name}
		c.Core = executor.New(executor.Options{
			Self: c.self, Name: n.Name, Settings: []state.Setting{adoption}, Awake: func() bool { return true },
		})
		r.cores = append(r.cores, c)
		set, _ := h.conf.Services(resource.Builtin()) // A service with a fault does not run, as the answers show.
		r.enqueue(c, executor.Config{Config: h.conf, Set: set})
		joined = append(joined, cluster.Change{Member: c.self, Reason: cluster.Joined})
	}
	r.newRing(cluster.View{Joined: joined})
	err := r.deliverAll()
	for _, a := range h.scene.Attributes {
		r.request(state.SetAttribute{Attribute: a})
	}
	for _, name := range h.scene.Standby {
		r.beginStandby(name)
	}
	for _, clone := range h.scene.Frozen {
		for _, record := range h.rest.RecordsOf(clone) {
			r.request(state.Freeze{Service: record.Name})
		}
	}
	r.request(state.EndMaintenance{})
	return r, errors.Join(err, r.wait())
}

func (r *simulation) close() {
	for _, c := range r.cores {
		c.Close()
	}
}

// simulate lets an event happen, and returns where it ends.
func (r *simulation) simulate(e event) (answer, error) {
	r.world.begin(e)
	for _, c := range slices.Clone(r.cores) {
		for _, f := range e.faults {
			if m := r.members[f.resource]; f.node == c.name {
				// Have the resource checked at once. Its service is either single or the local instance of a clone, so
				// both names are tried.
				r.enqueue(c, executor.Check{Service: m.Service, Resource: m.Resource})
				r.enqueue(c, executor.Check{Service: resource.InstanceName(m.Service, c.name), Resource: m.Resource})
			}
		}
		if c.name == e.down {
			r.remove(c)
		}
	}
	r.beginStandby(e.standby)
	r.endStandby(e.resumes)
	err := r.wait()
	return r.world.answer(), err
}

// wait lets the time pass until nothing more is due.
func (r *simulation) wait() error {
	for end := r.now.Add(horizon); ; {
		err := r.deliverAll()
		if err != nil || r.world.endless() {
			return err
		}
		next := end
		withChecks := len(r.unseen) > 0
		for _, c := range r.cores {
			if at, due := c.Wake(withChecks); due && at.Before(next) {
				next = at
			}
		}
		if !next.Before(end) {
			return nil
		}
		// Time always advances, even if a core is due at once, so that the loop reaches the horizon.
		r.now = r.now.Add(max(next.Sub(r.now), time.Second))
		r.enqueueForAll(executor.Tick{})
	}
}

// deliverAll delivers events until none is left.
func (r *simulation) deliverAll() error {
	for steps := maxSteps * (len(r.members) + 1) * len(r.rest.Nodes); len(r.todo) > 0; steps-- {
		if r.world.endless() {
			return nil
		}
		if steps == 0 {
			return errLoop
		}
		d := r.todo[0]
		r.todo = r.todo[1:]
		for _, a := range d.to.Step(r.now, d.event) {
			r.carryOut(d.to, a)
		}
	}
	return nil
}

// carryOut performs an action of a core. It ignores those that do not affect the outcome, such as a reply.
func (r *simulation) carryOut(c *core, action executor.Action) {
	switch a := action.(type) {
	case executor.Send:
		message := cluster.Message{Group: executor.Group, From: c.self, Payload: a.Payload}
		r.enqueueForAll(executor.Engine{Event: message})
	case executor.SaveSettings:
		r.enqueue(c, executor.SettingsSaved{Settings: a.Settings})
	case executor.RunAgent:
		r.enqueue(c, executor.AgentEnded{ID: a.ID, Exit: r.agent(a.Call, c.name)})
	case executor.Log:
		if r.log != nil {
			r.log(r.now.UTC().Format(time.TimeOnly), c.name, a.Text)
		}
	case executor.HardDown:
		r.world.fence(c.name)
		r.remove(c)
	}
}

// agent passes a call on to the world, which plays the agents, and returns the exit status.
func (r *simulation) agent(call resource.Call, node string) int {
	s, action := instance{r.ids[call.Node.ID()], node}, call.Action
	switch action {
	case resource.CheckParallel, resource.PrepareStart:
		return 1 // The simulated agents decline these optional actions, which is not a failure.
	case "status":
		action = "monitor"
	case "recover":
		action = "start"
	case "migrate": // It is a start on the target and a stop here, and fails if either does.
		return max(r.world.do("start", instance{s.resource, call.Target}), r.world.do("stop", s))
	}
	if s.resource == "" { // the service itself
		return 0
	}
	lostBefore := r.world.lostRoles[s]
	exit := r.world.do(action, s)
	if r.world.lostRoles[s] > lostBefore { // The promotion has reported success, but had no effect.
		r.unseen[s] = true
	} else if action == "demote" || action == "stop" {
		delete(r.unseen, s)
	}
	return exit
}

// remove makes the others see that a node has failed, and is off. Its closed core ignores the events still in todo.
func (r *simulation) remove(c *core) {
	c.Close()
	r.cores = slices.DeleteFunc(r.cores, func(x *core) bool { return x == c })
	r.newRing(cluster.View{Left: []cluster.Change{{Member: c.self, Reason: cluster.Failed}}})
	r.enqueueForAll(executor.NodeSafe{Node: c.self.Node, Ring: r.ring.Seq})
}

// newRing announces the present members, with quorum. view has the changes.
func (r *simulation) newRing(view cluster.View) {
	r.ring = cluster.RingID{Node: 1, Seq: r.ring.Seq + ringStep}
	view.Group, view.Ring = executor.Group, r.ring
	members := cluster.Membership{Ring: r.ring}
	for _, c := range r.cores {
		view.Members = append(view.Members, c.self)
		members.Members = append(members.Members, c.self.Node)
	}
	for _, e := range []cluster.Event{members, cluster.Quorum{Ring: r.ring, Quorate: true}, view} {
		r.enqueueForAll(executor.Engine{Event: e})
	}
}

// beginStandby does nothing for a name that no node has, such as "".
func (r *simulation) beginStandby(name string) {
	if n := r.rest.NodeNamed(name); n != nil {
		r.request(state.Standby{Node: n.ID})
	}
}

// endStandby does nothing for a name that no node has, such as "".
func (r *simulation) endStandby(name string) {
	if n := r.rest.NodeNamed(name); n != nil {
		r.request(state.EndStandby{Node: n.ID})
	}
}

// request sends a request as a client would. Any node can take it.
func (r *simulation) request(q state.Request) {
	if len(r.cores) > 0 {
		r.requests++
		r.enqueue(r.cores[0], executor.Client{ID: r.requests, Request: q})
	}
}

func (r *simulation) enqueue(c *core, e executor.Event) { r.todo = append(r.todo, delivery{c, e}) }

func (r *simulation) enqueueForAll(e executor.Event) {
	for _, c := range r.cores {
		r.enqueue(c, e)
	}
}
