package executor

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/services/state"
)

// localCopy is what this node knows about its copy of a service, besides what it knows of any service.
type localCopy struct {
	// clone is the service of cluster.conf. It is "" if the localService is no copy.
	clone string
	// promoted says that a resource may be promoted: a promotion has begun, or a check has said so, and no check has
	// confirmed a demotion since.
	promoted    bool
	replication // pair.go
	// rollback is set from when this node has made itself the primary of the pair until its promotion has succeeded.
	rollback *rollback
	// rebuilt says that the data were replaced as a person has asked, and that the request is still to be deleted.
	rebuilt bool
	// rebuilding says that a follow is under way with Copy.Rebuild.
	rebuilding bool
	// owesFollow says that a switchover has gone on during a disarm, and the copy has yet to follow its primary.
	owesFollow bool
	health     healthState // health.go
}

// copyOf returns this node's copy of a service, or nil. It may be one that has left the configuration.
func (tb *serviceTable) copyOf(clone string) *localService {
	i := slices.IndexFunc(tb.copies, func(l *localService) bool { return l.clone == clone && l.tree != nil })
	if i < 0 {
		return nil
	}
	return tb.copies[i]
}

// indexRelations notes the copies of this node, and which services need others here.
func (tb *serviceTable) indexRelations(set *resource.Set) {
	for _, n := range set.Tree {
		if name := tb.nameHere(n); name != n.ID() && tb.conf.tree[name] != nil && tb.get(name).clone == "" {
			tb.get(name).clone = n.ID()
			tb.copies = append(tb.copies, tb.get(name))
		}
	}
	earlier := map[string]bool{} // so that no two wait for each other
	for i := range tb.conf.policy.Services {
		p := &tb.conf.policy.Services[i]
		if l := tb.locals[p.Name]; l != nil {
			l.needs = nil
		}
		if together, _ := p.Required(); len(together) > 0 && tb.conf.tree[p.Name] != nil {
			l := tb.get(p.Name)
			l.needs = slices.DeleteFunc(together, func(name string) bool {
				return !earlier[name] || name == p.BaseName()
			})
			if !slices.Contains(tb.dependents, l) {
				tb.dependents = append(tb.dependents, l)
			}
		}
		earlier[p.BaseName()] = true
	}
}

// describeCopy returns the facts about a clone that the agents of its local copy get, or nil for a service that is no
// copy.
func (tb *serviceTable) describeCopy(l *localService) *resource.Copy {
	if l.clone == "" {
		return nil
	}
	x := &resource.Copy{Node: l.name[len(l.clone)+1:], Probe: !l.possiblyRunning}
	x.Service = strings.TrimPrefix(l.clone, "service:")
	x.Rebuild = tb.st.Pairs.RebuildWanted(l.clone, x.Node)
	copies := resource.AllCopies
	for i := range tb.conf.policy.Services {
		p := &tb.conf.policy.Services[i]
		if p.CopyOf == l.clone {
			node := p.Name[len(l.clone)+1:]
			host := node
			if n := tb.conf.current.Config.Node(node); n != nil {
				host = n.Host()
			}
			x.Nodes, x.Hosts, copies = append(x.Nodes, node), append(x.Hosts, host), p.Copies
		}
		promotes := slices.ContainsFunc(p.Roles, func(r state.Role) bool { return r.Of == l.clone })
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
	for _, r := range tb.st.Promoters(l.clone) {
		n := tb.conf.current.Config.NodeByID(int(r.Owner))
		if n != nil && r.Owner != tb.self.Node && r.State == api.ServiceStarted && !tb.st.OwnerLost(r) {
			x.Primary, x.PrimaryHost = n.Name, n.Host()
		}
	}
	return x
}

// roleOf returns the local service whose <promote> names a copy, and that may be running, or nil.
func (tb *serviceTable) roleOf(l *localService) *localService {
	for _, o := range tb.dependents {
		found := false
		if o.possiblyRunning && o.tree != nil {
			o.tree.All(func(n *resource.Node) { found = found || n.Promotes() == l.clone })
		}
		if found {
			return o
		}
	}
	return nil
}

// aboutToStop reports whether a service is being stopped here, or is certain to be stopped without a further decision
// of the state.
func (tb *serviceTable) aboutToStop(l *localService) bool {
	r := tb.st.Records[l.name]
	switch {
	case l.job != nil:
		return l.job.op == resource.Stop || l.job.abandoned || l.job.purpose == forAdopt
	case l.stopFailed || l.tree == nil:
		return false
	case tb.emergency.active():
		return l.possiblyRunning
	case tb.join.phase == phaseInit:
		return l.possiblyRunning && !l.started || !tb.join.initialized && !l.initDone && !l.possiblyRunning
	}
	return l.possiblyRunning && tb.join.phase == phaseReady && l.takeover == nil &&
		(!tb.owns(r) || r.Task == state.TaskStop)
}

// hasInterlocks reports whether the job of one service may have to wait for that of another.
func (tb *serviceTable) hasInterlocks() bool { return len(tb.formerHolders)+len(tb.dependents) > 0 }
