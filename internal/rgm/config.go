package rgm

import "github.com/haobox/haobox/internal/restree"

// configuration holds the cluster.conf in use, and the one that waits to replace it.
type configuration struct {
	current, next      *Config
	policy, nextPolicy *policy
	tree               map[string]*restree.Node // the services of current, by name
	holding            bool                     // next waits until no job runs
	updating           bool                     // the changed resources are being stopped and started
}

// configure takes a new configuration.
func (c *Core) configure(ev Config) {
	p := newPolicy(ev.Config, ev.Set)
	switch {
	case c.conf.current == nil:
		c.conf.current, c.conf.policy = &ev, p
		c.log(LevelInfo, "", "I am node #%d", c.self.Node)
		c.log(LevelNotice, "", "Resource Group Manager Starting")
		c.log(LevelInfo, "", "Loading Service Data")
		if p.Central {
			c.log(LevelNotice, "", "Centralized Event Processing enabled")
			for _, f := range triggerFaults(ev.Set, p) {
				c.log(LevelErr, "", "%s", f)
			}
		}
		c.setTree(ev.Set)
		c.warnDomains(p)
		for _, n := range ev.Set.Tree {
			c.local(n.ID()).node = n
		}
		for _, k := range c.opt.Kept {
			l := c.local(k.Name)
			l.mayRun, l.started, l.epoch = true, k.Started, k.Epoch
		}
	case p.Version <= c.conf.policy.Version:
		if p.Sum != c.conf.policy.Sum || p.Version < c.conf.policy.Version {
			c.log(LevelErr, "", "configuration %d is not taken: version %d is in use and it is not newer", p.Version, c.conf.policy.Version)
		}
	default:
		c.log(LevelNotice, "", "Reconfiguring")
		c.warnDomains(p)
		c.conf.next, c.conf.nextPolicy = &ev, p
	}
}

func (c *Core) warnDomains(p *policy) {
	for i := range p.Services {
		if s := &p.Services[i]; s.Domain != "" && p.domain(s.Domain) == nil {
			c.log(LevelWarning, s.Name, "#66: Domain '%s' specified for resource group %s nonexistent!", s.Domain, s.Name)
		}
	}
}

func (c *Core) setTree(set *restree.Set) {
	c.conf.tree = make(map[string]*restree.Node, len(set.Tree))
	for _, n := range set.Tree {
		c.conf.tree[n.ID()] = n
	}
}

// tellConfig spreads a newer configuration, and says that this node has it.
func (c *Core) tellConfig() {
	p := c.conf.policy
	if c.conf.nextPolicy != nil {
		p = c.conf.nextPolicy
	}
	if p == nil {
		return
	}
	if p.Version > c.st.policy.Version || len(c.st.policy.Nodes) == 0 {
		c.command("config", configMsg(c.stamp(), p))
	}
	if me := c.me(); c.join.phase == phaseReady && me != nil && c.conf.next == nil && !c.conf.updating && (me.Config != c.conf.policy.Version || me.Sum != c.conf.policy.Sum) {
		c.command("have", haveMsg{c.conf.policy.Version, c.conf.policy.Sum}.encode(c.stamp()))
	}
}

// update changes over to a new configuration that the cluster has agreed on:
// when no job runs, the changed resources are stopped and started.
func (c *Core) update() {
	if c.conf.updating {
		c.finishUpdate()
		return
	}
	if c.conf.next == nil {
		return
	}
	if p := c.st.policy; p.Version != c.conf.nextPolicy.Version || p.Sum != c.conf.nextPolicy.Sum {
		if p.Version >= c.conf.nextPolicy.Version {
			c.log(LevelErr, "", "configuration %d is not taken: the cluster runs another %d", c.conf.nextPolicy.Version, p.Version)
			c.conf.next, c.conf.nextPolicy = nil, nil
		}
		return
	}
	c.conf.holding = true
	for _, l := range c.locals {
		if l.job != nil || c.resultPending(l) {
			return
		}
	}
	c.conf.holding, c.agenda.all = false, true
	c.changeOver()
}

// resultPending reports whether the state has yet to hear how a task ended. Until then a
// service that has started does not count as started, and would keep its old resources.
func (c *Core) resultPending(l *local) bool {
	return l.report == cmdDone && c.wanted(l, c.st.records[l.name]) || l.takeover != nil && l.started
}

// changeOver puts the next configuration into use.
func (c *Core) changeOver() {
	old, now := c.conf.current, c.conf.next
	c.log(LevelInfo, "", "Stopping changed resources.")
	restree.Delta(old.Set, now.Set)
	fresh := map[string]*restree.Node{}
	for _, n := range now.Set.Tree {
		fresh[n.ID()] = n
	}
	c.conf.current, c.conf.policy, c.conf.next, c.conf.nextPolicy = now, c.conf.nextPolicy, nil, nil
	c.setTree(now.Set)
	c.conf.updating = true
	c.log(LevelInfo, "", "Restarting changed resources.")
	for _, l := range c.sortedLocals() {
		c.replaceTree(l, fresh[l.name])
		delete(fresh, l.name)
	}
	// New ones are stopped once, before anybody starts them.
	for _, n := range now.Set.Tree {
		name := n.ID()
		if fresh[name] == nil {
			continue
		}
		l := c.local(name)
		l.node, l.initDone = n, true
		if n.KeepOnAdd() {
			c.log(LevelInfo, name, "%s was added to the config, but I am not initializing it.", name)
			continue
		}
		c.log(LevelNotice, name, "Initializing %s", name)
		c.begin(l, restree.Stop, forInit, noTask, "")
	}
}

// replaceTree decides how a service gets its new resource tree n, which is nil if the
// service was removed.
func (c *Core) replaceTree(l *local, n *restree.Node) {
	r := c.st.records[l.name]
	switch {
	case n == nil:
		// Gone from the file: the state has it stopped if it is ours.
		if l.node != nil && l.node.KeepOnDelete() {
			c.letGo(l)
		}
	case !l.mayRun:
		l.node = n
	case l.node != nil && l.node.Resource.NeedStop || l.node == nil || r == nil || r.State != Started:
		// All of it has to be stopped with the old tree first.
		if r != nil && r.State == Started && l.node != nil {
			l.update = nil
			c.report(l, cmdChanged, r.Epoch, true, 0)
		}
	default:
		l.update = n
		n.All(func(x *restree.Node) {
			if x.Readdressed {
				c.log(LevelNotice, l.name, "Restarting %s: the addresses of %s have changed", x.ID(), l.name)
			}
		})
	}
}

// updateDone starts the changed resources once their old versions have stopped. If one
// of those does not stop, the old tree stays: the stop of the service must try it again.
func (c *Core) updateDone(j *job, ok bool) {
	switch l := j.l; {
	case !ok:
		l.update = nil
		c.failure(l, j.reason)
	case j.op == restree.CondStop:
		l.node, l.update = l.update, nil
		c.begin(l, restree.CondStart, forUpdate, noTask, "")
	}
}

// finishUpdate ends the change of configuration once every service has made it.
func (c *Core) finishUpdate() {
	for _, l := range c.sortedLocals() {
		if l.update != nil && l.job == nil {
			r := c.st.records[l.name]
			if r == nil || r.Owner != c.self.Node || r.State != Started || r.Task != noTask {
				// It is stopped meanwhile, or about to be, with the old tree.
				if !l.mayRun {
					l.node = l.update
				}
				l.update = nil
			}
		}
		if l.update != nil || l.job != nil && (l.job.why == forUpdate || l.job.why == forInit) {
			return
		}
	}
	c.log(LevelInfo, "", "Starting changed resources.")
	c.conf.updating, c.agenda.all = false, true
}

// letGo leaves a guest running that is no longer in the configuration.
func (c *Core) letGo(l *local) {
	if l.mayRun {
		c.log(LevelNotice, l.name, "%s removed from the config, but I am not stopping it.", l.name)
	}
	l.mayRun, l.started, l.node = false, false, nil
	c.save()
}
