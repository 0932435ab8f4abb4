package executor

import (
	"maps"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// configuration holds the cluster.conf in use, and the one that waits to replace it.
type configuration struct {
	current    *Config                   // nil before the first one
	policy     *state.Policy             // of current
	tree       map[string]*resource.Node // the services of current, by name
	next       *Config                   // waits until the cluster has agreed on it; nil if none does
	nextPolicy *state.Policy             // of next
	// formerHolders are the services that may still run a resource which they no longer have in current, by the ID of
	// the resource.
	formerHolders map[string]*localService
	// copies are this node's copies, and needy are the services that need others here. Both keep those that have left
	// the configuration.
	copies, needy []*localService
	// refused is the version of the last configuration that the log has called too new for the other members.
	refused uint64
}

// configure takes a new configuration.
func (c *Core) configure(ev Config) {
	p := state.NewPolicy(ev.Config, ev.Set)
	switch {
	case c.conf.current == nil:
		c.conf.current, c.conf.policy = &ev, p
		c.log(platform.LevelInfo, "", "I am node #%d", c.self.Node)
		c.log(platform.LevelNotice, "", "Resource Group Manager Starting")
		c.log(platform.LevelInfo, "", "Loading Service Data")
		if p.Central {
			c.log(platform.LevelNotice, "", "Centralized Event Processing enabled")
			for _, f := range state.TriggerFaults(ev.Set, p) {
				c.log(platform.LevelErr, "", "%s", f)
			}
		}
		c.setTree(ev.Set)
		c.warnDomains(p)
		for name, n := range c.conf.tree {
			c.local(name).tree = n
		}
		for _, k := range c.opt.Saved {
			l := c.local(k.Name)
			l.possiblyRunning, l.started, l.epoch = true, k.Started, k.Epoch
		}
	case p.Version <= c.conf.policy.Version:
		if p.Sum != c.conf.policy.Sum || p.Version < c.conf.policy.Version {
			c.log(platform.LevelErr, "", "configuration %d is not taken: version %d is in use and it is not newer",
				p.Version, c.conf.policy.Version)
		}
	default:
		c.log(platform.LevelNotice, "", "Reconfiguring")
		c.warnDomains(p)
		c.conf.next, c.conf.nextPolicy = &ev, p
	}
}

func (c *Core) warnDomains(p *state.Policy) {
	for i := range p.Services {
		if s := &p.Services[i]; s.Domain != "" && p.Domain(s.Domain) == nil {
			c.log(platform.LevelWarning, s.Name, "#66: Domain '%s' specified for resource group %s nonexistent!",
				s.Domain, s.Name)
		}
	}
}

func (c *Core) setTree(set *resource.Set) {
	c.conf.tree = make(map[string]*resource.Node, len(set.Tree))
	for _, n := range set.Tree {
		if n.Copies() == 0 || c.conf.policy.Domain(n.Service().Domain).Allows(c.self.Node) {
			c.conf.tree[c.nameHere(n)] = n
		}
	}
	c.indexRelations(set)
}

// sendConfig spreads a newer configuration, and says that this node has it.
func (c *Core) sendConfig() {
	p := c.conf.policy
	if c.conf.nextPolicy != nil {
		p = c.conf.nextPolicy
	}
	if p == nil {
		return
	}
	switch news := p.Version > c.st.Policy.Version || len(c.st.Policy.Nodes) == 0; {
	case news && (c.st.Version >= state.RolesVersion || !p.NeedsRoles()):
		c.broadcast(state.ConfigMsg{Policy: p})
	case news && c.conf.refused != p.Version:
		c.conf.refused = p.Version
		c.log(platform.LevelErr, "", "configuration %d is not taken yet: it has copies, roles or conditions, "+
			"and another node has haobox 0.1.0, which does not know them; update that node", p.Version)
	}
	if me := c.me(); c.join.phase == phaseReady && me != nil && c.conf.next == nil &&
		(me.ConfigVersion != p.Version || me.ConfigSum != p.Sum) {
		c.broadcast(state.ConfigLoadedMsg{Version: p.Version, Sum: p.Sum})
	}
}

// adoptNextConfig puts a new configuration into use once the cluster has agreed on it.
func (c *Core) adoptNextConfig() {
	if c.conf.next == nil {
		return
	}
	if p := c.st.Policy; p.Version != c.conf.nextPolicy.Version || p.Sum != c.conf.nextPolicy.Sum {
		if p.Version >= c.conf.nextPolicy.Version {
			c.log(platform.LevelErr, "", "configuration %d is not taken: the cluster runs another %d",
				c.conf.nextPolicy.Version, p.Version)
			c.conf.next, c.conf.nextPolicy = nil, nil
		}
		return
	}
	c.changeOver()
	if !c.shutdown.left {
		c.sendConfig()
	}
}

// changeOver puts the next configuration into use, and waits for no job. Each service
// keeps its old tree until it is idle: see catchUp and beginUpdate.
func (c *Core) changeOver() {
	now := c.conf.next
	c.log(platform.LevelInfo, "", "Stopping changed resources.")
	resource.Inherit(c.conf.current.Set, now.Set)
	c.conf.current, c.conf.policy, c.conf.next, c.conf.nextPolicy = now, c.conf.nextPolicy, nil, nil
	known := make(map[string]bool, len(c.locals))
	for name := range c.locals {
		known[name] = true
	}
	c.setTree(now.Set)
	c.noteFormerHolders()
	c.agenda.all = true
	c.log(platform.LevelInfo, "", "Restarting changed resources.")
	for _, l := range c.sortedLocals() {
		c.catchUp(l)
		if r := c.st.Records[l.name]; l.possiblyRunning && c.owns(r) && r.Flags&api.FlagFrozen != 0 {
			c.log(platform.LevelNotice, l.name,
				"Service %s is frozen: it gets the new configuration when it is unfrozen",
				l.name)
		}
	}
	for _, n := range now.Set.Tree {
		if name := c.nameHere(n); c.conf.tree[name] != nil && !known[name] {
			c.initAdded(name, n)
		}
	}
	c.log(platform.LevelInfo, "", "Starting changed resources.")
}

// initAdded stops a new service once, before this node starts it. That must not hit a
// resource that another service still runs.
func (c *Core) initAdded(name string, n *resource.Node) {
	l, skip := c.local(name), n.KeepOnAdd()
	l.tree, l.initDone = n, true
	n.All(func(x *resource.Node) { skip = skip || c.formerHolder(x) != nil })
	if skip {
		c.log(platform.LevelInfo, l.name, "%s was added to the config, but I am not initializing it.", l.name)
		return
	}
	c.log(platform.LevelNotice, l.name, "Initializing %s", l.name)
	c.begin(l, resource.Stop, forInit, state.NoTask, "")
}

// catchUp gives an idle service the newest tree, unless it may be running: what has been
// started is stopped with the tree that has started it.
func (c *Core) catchUp(l *localService) {
	if l.job != nil {
		return
	}
	n := c.conf.tree[l.name]
	switch {
	case n == nil:
		// Gone from the file: the state has it stopped if it is ours.
		if l.tree != nil && l.tree.KeepOnDelete() {
			c.abandonRemovedGuest(l)
		}
	case !l.possiblyRunning:
		l.tree = n
	}
}

// beginUpdate begins to take a started and idle service to the tree n.
func (c *Core) beginUpdate(l *localService, n *resource.Node) {
	if l.report.Kind != state.NoReport {
		return // the state has yet to hear something else
	}
	switch {
	case !n.Continues(l.tree):
		c.queueReport(l, state.ReportChanged, l.epoch, true, 0) // all of it has to be stopped
		c.agenda.touched = append(c.agenda.touched, l)
	default:
		resource.DeltaNode(l.tree, n)
		n.All(func(x *resource.Node) {
			if x.Readdressed {
				c.log(platform.LevelNotice, l.name, "Restarting %s: the addresses of %s have changed", x.ID(), l.name)
			}
		})
		l.nextTree = n
		c.begin(l, resource.CondStop, forUpdate, state.NoTask, "")
	}
}

// noteFormerHolders finds the resources that have left a service which may be running here.
// Shared ones do not count: they may run in several services.
func (c *Core) noteFormerHolders() {
	if c.conf.formerHolders == nil {
		c.conf.formerHolders = map[string]*localService{}
	}
	maps.DeleteFunc(c.conf.formerHolders, func(id string, l *localService) bool {
		return !l.holds(id) || has(c.conf.tree[l.name], id)
	})
	for _, l := range c.sortedLocals() {
		for _, top := range []*resource.Node{l.tree, l.nextTree} {
			if top == nil || !l.possiblyRunning {
				continue
			}
			top.All(func(x *resource.Node) {
				if id := x.ID(); x.Resource.Refs <= 1 && c.conf.formerHolders[id] == nil &&
					!has(c.conf.tree[l.name], id) {
					c.conf.formerHolders[id] = l
				}
			})
		}
	}
}

// formerHolder returns the service that has to stop a resource before another one starts it, or nil.
func (c *Core) formerHolder(n *resource.Node) *localService {
	if l := c.conf.formerHolders[n.ID()]; l != nil && l.holds(n.ID()) {
		return l
	}
	return nil
}

// awaitsFormerHolder reports whether an agent must wait for that, and says so once. The limits
// are those of the former holder's agents; one that is frozen or failed needs a person.
func (c *Core) awaitsFormerHolder(r *run) bool {
	l, giver := r.job.service, c.formerHolder(r.step.Node)
	if giver == nil || giver == l || r.step.Action != "start" {
		return false
	}
	if !r.waitLogged {
		r.waitLogged = true
		c.log(platform.LevelNotice, l.name,
			"Service %s waits until %s has stopped %s; if %[2]s is frozen or failed, unfreeze or disable it",
			l.name, giver.name, r.step.Node.ID())
	}
	return true
}

// holds reports whether the service may be running a resource here.
func (l *localService) holds(id string) bool {
	return l.possiblyRunning && (has(l.tree, id) || has(l.nextTree, id))
}

// has reports whether a resource is in a tree, which may be nil.
func has(top *resource.Node, id string) (found bool) {
	if top != nil {
		top.All(func(x *resource.Node) { found = found || x.ID() == id })
	}
	return found
}

// updateDone starts the changed resources once their old versions have stopped. If one
// of those does not stop, the old tree stays: the stop of the service must try it again.
func (c *Core) updateDone(j *job, ok bool) {
	switch l := j.service; {
	case !ok:
		l.nextTree = nil
		c.reportFailure(l, j.reason, "")
	case j.op == resource.CondStop:
		l.tree, l.nextTree = l.nextTree, nil
		l.tree.Readmit() // the change may be their repair
		c.begin(l, resource.CondStart, forUpdate, state.NoTask, "")
	case l.family != "" && l.synchronous().Synchronous():
		c.check(Check{Service: l.name}) // its Health tells whether new settings are in force
	}
}

// abandonRemovedGuest leaves a guest running that is no longer in the configuration.
func (c *Core) abandonRemovedGuest(l *localService) {
	if l.possiblyRunning {
		c.log(platform.LevelNotice, l.name, "%s removed from the config, but I am not stopping it.", l.name)
	}
	l.possiblyRunning, l.started, l.tree = false, false, nil
	c.save()
}
