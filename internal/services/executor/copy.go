package executor

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
	"github.com/haobox/haobox/platform"
)

// localCopy is what this node knows about its copy of a service, besides what it knows of any service.
type localCopy struct {
	// family is the service of cluster.conf. It is "" if the localService is no copy.
	family string
	// promoted says that a resource may be promoted: a promotion has begun, or a check has said so, and no check has
	// confirmed a demotion since.
	promoted bool
	mirror   // pair.go
	// rollback is set from when this node has made itself the primary of the pair until its promotion has succeeded.
	rollback *rollback
	// rebuilt says that the data were replaced as a person has asked, and that the request is still to be deleted.
	rebuilt bool
	// rebuilding says that a follow is under way with Copy.Rebuild.
	rebuilding bool
	// owesFollow says that a switchover has gone on during a disarm, and the copy has yet to follow its primary.
	owesFollow bool
	checkup    checkup // health.go
}

// nameHere returns the name that a service of cluster.conf has on this node.
func (c *Core) nameHere(n *resource.Node) string {
	if n.Copies() == 0 {
		return n.ID()
	}
	name := c.opt.Name
	if me := c.conf.current.Config.NodeByID(int(c.self.Node)); me != nil {
		name = me.Name
	}
	return resource.CopyName(n.ID(), name)
}

// copyOf returns this node's copy of a service, or nil. It may be one that has left the configuration.
func (c *Core) copyOf(family string) *localService {
	i := slices.IndexFunc(c.conf.copies, func(l *localService) bool { return l.family == family && l.tree != nil })
	if i < 0 {
		return nil
	}
	return c.conf.copies[i]
}

// indexRelations notes the copies of this node, and which services need others here.
func (c *Core) indexRelations(set *resource.Set) {
	for _, n := range set.Tree {
		if name := c.nameHere(n); name != n.ID() && c.conf.tree[name] != nil && c.local(name).family == "" {
			c.local(name).family = n.ID()
			c.conf.copies = append(c.conf.copies, c.local(name))
		}
	}
	earlier := map[string]bool{} // so that no two wait for each other
	for i := range c.conf.policy.Services {
		p := &c.conf.policy.Services[i]
		if l := c.locals[p.Name]; l != nil {
			l.needs = nil
		}
		if together, _ := p.Required(); len(together) > 0 && c.conf.tree[p.Name] != nil {
			l := c.local(p.Name)
			l.needs = slices.DeleteFunc(together, func(name string) bool {
				return !earlier[name] || name == p.Family()
			})
			if !slices.Contains(c.conf.needy, l) {
				c.conf.needy = append(c.conf.needy, l)
			}
		}
		earlier[p.Family()] = true
	}
}

// describeCopy returns what the agents of a copy are told, or nil for another service.
func (c *Core) describeCopy(l *localService) *resource.Copy {
	if l.family == "" {
		return nil
	}
	x := &resource.Copy{Node: l.name[len(l.family)+1:], Probe: !l.possiblyRunning}
	x.Service = strings.TrimPrefix(l.family, "service:")
	x.Rebuild = c.st.RebuildWanted(l.family, x.Node)
	copies := resource.AllCopies
	for i := range c.conf.policy.Services {
		p := &c.conf.policy.Services[i]
		if p.CopyOf == l.family {
			node := p.Name[len(l.family)+1:]
			host := node
			if n := c.conf.current.Config.Node(node); n != nil {
				host = n.Host()
			}
			x.Nodes, x.Hosts, copies = append(x.Nodes, node), append(x.Hosts, host), p.Copies
		}
		promotes := slices.ContainsFunc(p.Roles, func(r state.Role) bool { return r.Of == l.family })
		if promotes && (p.Copies <= 0 || x.PromotedMax < p.Copies) {
			x.PromotedMax++
		}
	}
	x.Max = len(x.Nodes)
	if copies > 0 {
		x.Max = min(x.Max, copies)
	}
	if l.promoted {
		x.PromotedMax = max(x.PromotedMax, 1) // its <promote> may have left the configuration
	}
	for _, r := range c.st.Promoters(l.family) {
		n := c.conf.current.Config.NodeByID(int(r.Owner))
		if n != nil && r.Owner != c.self.Node && r.State == api.ServiceStarted && !c.st.OwnerLost(r) {
			x.Primary, x.PrimaryHost = n.Name, n.Host()
		}
	}
	return x
}

// roleOf returns the local service whose <promote> names a copy, and that may be running, or nil.
func (c *Core) roleOf(l *localService) *localService {
	for _, o := range c.conf.needy {
		found := false
		if o.possiblyRunning && o.tree != nil {
			o.tree.All(func(n *resource.Node) { found = found || n.Promotes() == l.family })
		}
		if found {
			return o
		}
	}
	return nil
}

// awaitsOthers reports whether the job of a service must wait with its next agent. A copy waits for its errands. A
// stop waits for the stops of the services that need this one: the state orders them only while it is in charge.
func (c *Core) awaitsOthers(j *job) bool {
	l := j.service
	if j.op == resource.Stop && slices.ContainsFunc(c.conf.needy, func(o *localService) bool {
		return o != l && (slices.Contains(o.needs, l.name) || slices.Contains(o.needs, l.family)) && c.aboutToStop(o)
	}) {
		return true
	}
	if l.family == "" {
		return false
	}
	if j.op == resource.Stop || j.op == resource.CondStop {
		c.cancelErrands(func(e *errand) bool { return e.copy == l && e.dispensable() })
		if l.promoted && !j.demoted && (j.op == resource.Stop || stopsPromotable(l.tree)) {
			j.demoted = true
			e := &errand{copy: l, stopOf: j, may: func() bool { return c.permitted(j) }}
			c.addErrand(e, func(e *errand) { e.demote() })
		}
	}
	return c.hasErrand(l)
}

// stopsPromotable reports whether a repair or an update of a copy is about to stop a promotable resource.
func stopsPromotable(tree *resource.Node) bool {
	return slices.ContainsFunc(tree.Promotables(), func(n *resource.Node) bool {
		for ; n != nil; n = n.Parent {
			if n.NeedStop {
				return true
			}
		}
		return false
	})
}

// aboutToStop reports whether a service is being stopped here, or will be without anybody's word.
func (c *Core) aboutToStop(l *localService) bool {
	r := c.st.Records[l.name]
	switch {
	case l.job != nil:
		return l.job.op == resource.Stop || l.job.abandoned || l.job.purpose == forAdopt
	case l.stopFailed || l.tree == nil:
		return false
	case c.emergency.active():
		return l.possiblyRunning
	case c.join.phase == phaseInit:
		return l.possiblyRunning && !l.started || !c.join.initialized && !l.initDone && !l.possiblyRunning
	}
	return l.possiblyRunning && c.join.phase == phaseReady && l.takeover == nil &&
		(!c.owns(r) || r.Task == state.TaskStop)
}

// checkedCopy takes the exit status of a check in a copy, and returns the one that its tree understands.
func (c *Core) checkedCopy(j *job, n *resource.Node, exit int) int {
	l := j.service
	role := c.roleOf(l)
	switch {
	case len(c.st.Promoters(l.family)) == 0 && role == nil || !slices.Contains(l.tree.Promotables(), n):
		if exit == resource.ExitPromoted {
			return 0 // its roles are not the cluster's business
		}
		return exit
	case exit == 0 && role != nil:
		c.check(Check{Service: role.name, Resource: "promote:" + l.family[len("service:"):]})
		return 0
	case exit != resource.ExitPromoted:
		l.promoted = l.promoted || exit == resource.ExitFailedPromoted
		return exit
	}
	l.promoted = true
	tolerated := func(r *state.Record) bool { return c.st.Unmanaged(r) || c.owns(r) && r.Task == state.TaskStart }
	if role == nil && j.purpose == forStatus && !slices.ContainsFunc(c.st.Promoters(l.family), tolerated) {
		c.log(platform.LevelAlert, l.name, "%s of %s is promoted, and the cluster did not do that; it is demoted",
			n.ID(), l.name)
		c.addErrand(&errand{copy: l, may: c.MayAct}, func(e *errand) { e.demoteOrStop() })
		j.recovered, j.reason = true, n.ID()+" was promoted, and the cluster did not do that"
	}
	return 0
}
