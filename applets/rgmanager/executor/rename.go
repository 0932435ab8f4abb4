package executor

import (
	"slices"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// The state renames a service as soon as any member has the new cluster.conf. This node follows in the same step,
// whether or not it has the file: a service that ran here under a name without a record would be stopped. Its tree
// keeps the old name until the file has come, and is then replaced like that of any service that needs no restart.

// Renamed reports that a service or an instance has another name from now on. Every node gets it.
type Renamed struct{ From, To string }

func (Renamed) isAction() {}

// followNames gives the local services the names that they have in the state. It does nothing while this node's file
// is newer than the state's, because the state then follows that file.
func (c *Core) followNames() {
	agreed := c.st.Policy
	if c.conf.current == nil || c.conf.followed == agreed || agreed.Version < c.conf.policy.Version {
		return
	}
	c.conf.followed = agreed
	renames := c.conf.policy.RenamesTo(agreed)
	for from := range renames {
		if c.st.HasRecordOf(from) { // The state has taken it for a removal.
			delete(renames, from)
		}
	}
	if len(renames) == 0 {
		return
	}
	before := c.conf.policy
	c.conf.policy = before.Renamed(renames)
	for i := range before.Services {
		if is := &c.conf.policy.Services[i]; is.Name != before.Services[i].Name {
			c.renameService(before.Services[i].Name, is)
		}
	}
	for _, l := range c.services.dependents {
		for i, name := range l.needs {
			l.needs[i] = renames.Follow(name)
		}
	}
	c.agenda.all, c.checks.all = true, true
	c.services.save()
}

// renameService moves all that this node keeps under the name of a service or an instance.
func (c *Core) renameService(from string, to *state.ServicePolicy) {
	if tree := c.conf.tree[from]; tree != nil {
		delete(c.conf.tree, from)
		c.conf.tree[to.Name] = tree
	}
	if c.successors.resigning[from] {
		delete(c.successors.resigning, from)
		c.successors.resigning[to.Name] = true
	}
	c.readiness.rename(from, to.Name)
	c.services.rename(from, to)
	c.do(Renamed{from, to.Name})
}

// rename gives a local service its new name. It replaces what an earlier service of that name has left, unless that
// may be running. Then both stay, and are stopped as services without a record are.
func (tb *serviceTable) rename(from string, to *state.ServicePolicy) {
	l, earlier := tb.locals[from], tb.locals[to.Name]
	if l == nil || earlier.active() {
		return
	}
	tb.instances, tb.dependents = remove(tb.instances, earlier), remove(tb.dependents, earlier)
	delete(tb.locals, from)
	tb.locals[to.Name], tb.sorted = l, nil
	l.Rename(to.Name)
	if l.clone != "" {
		l.formerClones = append(remove(l.formerClones, to.InstanceOf), l.clone)
		l.clone = to.InstanceOf
	}
}

// rename keeps what this node lacks for a service, so that it does not count as ready until its next check.
func (rt *readinessTracker) rename(from, to string) {
	all := slices.Clone(rt.own.Shortfalls)
	for i := range all {
		if all[i].Service == from {
			all[i].Service = to
		}
	}
	rt.own.Shortfalls = state.NewReadiness(all).Shortfalls
}

// UnderNamesOf returns the services that may be running on a node with the names that they have in some resources. In
// the middle of a rename, one of the two is ahead of the other.
func UnderNamesOf(set *resource.Set, node string, saved []api.SavedService) []api.SavedService {
	was, is := resource.Fingerprints{}, resource.Fingerprints{}
	for _, k := range saved {
		was[k.Name] = k.Fingerprint
	}
	trees, matched := make(map[string]*resource.Node, len(set.Tree)), 0
	for _, top := range set.Tree {
		name := top.ID()
		if top.Instances() != 0 {
			name = resource.InstanceName(name, node)
		}
		trees[name] = top
		if _, same := was[name]; same {
			matched++
		}
	}
	if matched == len(was) { // This is the usual case, and must be cheap with thousands of services.
		return saved
	}
	for name, top := range trees {
		is[name] = top.Fingerprint()
	}
	renames := resource.FindRenames(was, is)
	saved = slices.Clone(saved)
	for i := range saved {
		saved[i].Name = renames.Follow(saved[i].Name)
	}
	return saved
}
