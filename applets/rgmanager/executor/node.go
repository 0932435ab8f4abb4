package executor

import (
	"time"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// node is the condition of this process. The Core is made of parts, such as joiner and worker. Each must know that
// condition before it acts, and so embeds node. A step is the handling of one event.
//
// All parts read these fields, but few change them:
//
//   - conf belongs to reconfigurer, emergency to emergencyStop, and shutdown to leaver.
//   - joiner moves join forward. Whoever finds that the join no longer holds sets its phase back to phaseWait.
//   - pause is set at the beginning of a step, and cleared when this node's ping has come back.
//   - Any part may put a service on the agenda. worker takes it off.
//
// No agent starts a resource unless MayAct is true.
type node struct {
	link
	conf      configuration
	join      joining
	pause     pauseGuard
	emergency emergency
	shutdown  shutdown
	agenda    agenda
}

// MayAct reports, after a Step, whether agents may start something now. That needs an up-to-date copy of the
// replicated state, quorum, and proof of membership since the last pause (as of a suspended virtual machine). The
// actions of that Step have killed whatever must no longer run.
func (nd *node) MayAct() bool {
	interrupted := nd.pause.active || nd.emergency.active()
	return nd.current() && nd.quorate() && !interrupted
}

// Ready reports whether this node is a working member of the group.
func (nd *node) Ready() bool { return nd.join.phase == phaseReady && nd.current() && nd.quorate() }

// maySend reports whether this process may send to the group. That needs a current state, but no quorum.
func (nd *node) maySend() bool {
	return nd.current() && !nd.engine.lost && !nd.shutdown.left
}

// nameHere returns the name that a service of cluster.conf has on this node. A service that runs on several nodes (a
// clone) has an instance with its own name on each.
func (nd *node) nameHere(n *resource.Node) string {
	if n.Instances() == 0 {
		return n.ID()
	}
	name := nd.opt.Name
	if me := nd.conf.current.Config.NodeByID(int(nd.self.Node)); me != nil {
		name = me.Name
	}
	return resource.InstanceName(n.ID(), name)
}

// rebootIfUnstoppable is called when a service could not be stopped here. If this node is not its owner, it reboots,
// so that the service does not run twice. That is not necessary for a service that waits for a person, unless this
// node is its successor (and so may have started it on its own) and the cluster does not know of the failed stop.
func (nd *node) rebootIfUnstoppable(l *localService) {
	r := nd.st.Records[l.Name()]
	if r == nil || r.Owner == nd.self.Node {
		return
	}
	unreported := r.Successor == nd.self.Node && r.StopFailedOn != nd.self.Node
	leftToPerson := r.State == api.ServiceFailed || r.State == api.ServiceDisabled
	if leftToPerson && !unreported {
		return // No other node starts it.
	}
	nd.hardDown("service " + l.Name() + " belongs to another node, but is running here and could not be stopped")
}

// Config returns the configuration that the services of this node come from, or nil.
func (nd *node) Config() *config.Config {
	if nd.conf.current == nil {
		return nil
	}
	return nd.conf.current.Config
}

// agenda says which services need attention, so that most steps look at few of them.
type agenda struct {
	all        bool            // look at every service in this step
	dueAt      time.Time       // when to look at every service again
	touched    []*localService // look at these in this step
	successors bool            // look for successors that must resign or be dismissed in this step
	partners   bool            // look up with which nodes this one has leases in this step
	allowed    bool            // this node was allowed to work in the last step
}

// note puts every service on the agenda, unless an event is about a single one.
func (a *agenda) note(ev Event) {
	switch ev := ev.(type) {
	case AgentEnded, Check, Tick, SettingsSaved, NodeSafe, Client, ConfirmInactive, ReadinessChecked, HealthChecked,
		StopProgressed:
		return
	case Engine:
		// Which services a message concerns is known only when it is applied, so replicaAdapter notes those.
		_, message := ev.Event.(cluster.Message)
		a.all = a.all || !message
	default:
		a.all = true
	}
}

// touch makes the present step look at a service.
func (a *agenda) touch(l *localService) { a.touched = append(a.touched, l) }

// dueBy makes sure that every service is looked at no later than t.
func (a *agenda) dueBy(t time.Time) {
	if t.Before(a.dueAt) {
		a.dueAt = t
	}
}
