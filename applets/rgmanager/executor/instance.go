package executor

import (
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// A clone is a service that runs on several nodes at once, and an instance is its copy on one node. The instance of
// the clone "service:db" on node n1 has the name "service:db@n1". A separate service with a <promote> resource, called
// the role, makes one instance the primary. The "pair" is the saved record that names the primary of a database and
// its synchronous standby. A "follow" is the action that makes a standby replicate from the primary. A primary
// "stalls" if its writes do not end.
//
// "The state" (tb.st) is what all rgmanagers replicate, and the "policy" is the part of cluster.conf that it decides
// on. The policy has one entry for each instance of a clone. A "job" runs the agents for one operation on a service.

// localInstance is what this node knows about its instance of a clone, besides what it knows of any service.
// serviceTable sets clone, healthMonitor keeps health, and replicator the rest. Other parts call the methods below.
type localInstance struct {
	// clone is the service of cluster.conf. It is "" if the localService is not an instance.
	clone string
	// formerClones are the names that clone had before. A tree from that time still has them in its <promote>.
	formerClones []string
	replication  // its progress as the primary or as a standby
	// rollback has the pair to go back to. It is set from when this node has made itself the primary of the pair until
	// its promotion has succeeded.
	rollback *rollback
	// rebuilt says that the data were replaced as a person has asked, and that the request is still to be deleted.
	rebuilt bool
	// rebuilding says that a follow is under way that replaces the data with a copy from the primary.
	rebuilding bool
	// owesFollow says that a switchover has gone on during maintenance mode, and the instance has yet to follow its
	// primary.
	owesFollow bool
	// answerAt is the earliest time for the next extra check while the primary is stalled.
	answerAt time.Time
	health   healthState // what its checks have seen
	tenure   tenure      // what this process remembers of its time as the synchronous standby
}

// resetReplication forgets the replication, because the instance changes its role.
func (c *localInstance) resetReplication() { c.replication = replication{} }

// resetInstance also forgets what checks have seen, because the instance has stopped or is being promoted.
func (c *localInstance) resetInstance() {
	c.resetReplication()
	c.health.seen = resource.Health{}
}

// roleChangedByHand forgets the replication, and the way back from a promotion.
func (c *localInstance) roleChangedByHand() {
	c.resetReplication()
	c.rollback = nil
}

// followAgain makes a follow due, because resources of the instance are restarted.
func (c *localInstance) followAgain() { c.followedAt = time.Time{} }

// claimPair keeps the pair to go back to if the promotion fails.
func (c *localInstance) claimPair(old state.Pair) { c.rollback = &rollback{to: old} }

// endPromotion notes that the instance is the primary. Its commits wait for the node syncStandby, unless that is "".
func (c *localInstance) endPromotion(syncStandby string) {
	c.primary = primary{waitsFor: syncStandby, waitKnown: true}
	c.rollback = nil
}

// instanceOf returns this node's instance of a clone, or nil. It may be one that has left the configuration.
func (tb *serviceTable) instanceOf(clone string) *localService {
	if clone == "" {
		return nil
	}
	i := slices.IndexFunc(tb.instances, func(l *localService) bool { return l.clone == clone && l.Tree() != nil })
	if i < 0 {
		wasCalledSo := func(l *localService) bool { return slices.Contains(l.formerClones, clone) && l.Tree() != nil }
		i = slices.IndexFunc(tb.instances, wasCalledSo)
	}
	if i < 0 {
		return nil
	}
	return tb.instances[i]
}

// indexRelations rebuilds what the table knows about relations: which services are instances, which ones require
// others on this node (tb.dependents), and which those others are (localService.needs).
func (tb *serviceTable) indexRelations(set *resource.Set) {
	for _, n := range set.Tree {
		name := tb.nameHere(n) // It differs from the ID only for a clone.
		isLocalInstance := name != n.ID() && tb.conf.tree[name] != nil
		if isLocalInstance && tb.get(name).clone == "" {
			tb.get(name).clone = n.ID()
			tb.instances = append(tb.instances, tb.get(name))
		}
	}
	// A service needs only those that come before it in the policy. So two stops never wait for each other.
	earlier := map[string]bool{}
	for i := range tb.conf.policy.Services {
		p := &tb.conf.policy.Services[i]
		if l := tb.locals[p.Name]; l != nil {
			l.needs = nil
		}
		// The second result has the services that must stay apart, which do not matter here.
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

// describeInstance returns the facts about a clone that the agents of its local instance get, or nil for a service
// that is not an instance.
func (tb *serviceTable) describeInstance(l *localService) *resource.Instance {
	if l.clone == "" {
		return nil
	}
	// The name of an instance is "CLONE@NODE".
	x := &resource.Instance{Node: l.Name()[len(l.clone)+1:], Probe: !l.PossiblyRunning()}
	x.Service = strings.TrimPrefix(l.clone, "service:")
	x.Rebuild = tb.st.Pairs.RebuildWanted(l.clone, x.Node)
	x.DeleteOld = tb.st.Pairs.RebuildDeletesOld(l.clone, x.Node)
	tb.describeNodes(x, l.clone)
	tb.describeRoles(x, l.clone)
	if l.Promoted() {
		x.PromotedMax = max(x.PromotedMax, 1) // its <promote> may have left the configuration
	}
	x.Mixed = tb.st.Version < tlsVersion
	x.Sources = tb.sources(l.clone, x.Nodes)
	x.Primary, x.PrimaryHost = tb.otherPrimary(l.clone)
	return x
}

// describeNodes sets Nodes and Hosts of x to the nodes that have an instance of a clone, and Max to the number of
// instances that may run at a time.
func (tb *serviceTable) describeNodes(x *resource.Instance, clone string) {
	limit := resource.AllInstances
	for i := range tb.conf.policy.Services {
		p := &tb.conf.policy.Services[i]
		if p.InstanceOf != clone {
			continue
		}
		node := p.Name[len(clone)+1:] // The name is "CLONE@NODE".
		host := node
		if n := tb.conf.current.Config.Node(node); n != nil {
			host = n.Host()
		}
		x.Nodes, x.Hosts = append(x.Nodes, node), append(x.Hosts, host)
		limit = p.Instances
	}
	x.Max = len(x.Nodes)
	if limit > 0 { // Otherwise the clone runs on all its nodes.
		x.Max = min(x.Max, limit)
	}
}

// describeRoles sets Addresses and PromotedMax of x from the roles that promote a clone. A role that is a clone itself
// has one entry in the policy for each node, but counts only up to its number of instances.
func (tb *serviceTable) describeRoles(x *resource.Instance, clone string) {
	for i := range tb.conf.policy.Services {
		p := &tb.conf.policy.Services[i]
		if !slices.ContainsFunc(p.Roles, func(r state.Role) bool { return r.Of == clone }) {
			continue
		}
		if p.Synchronous() == clone {
			x.Addresses = append(x.Addresses, clientAddresses(tb.conf.tree[p.Name])...)
		}
		if p.Instances <= 0 || x.PromotedMax < p.Instances {
			x.PromotedMax++
		}
	}
}

// otherPrimary returns the name and the address of another node on which a clone is promoted, or "".
func (tb *serviceTable) otherPrimary(clone string) (name, host string) {
	for _, r := range tb.st.Promoters(clone) {
		n := tb.conf.current.Config.NodeByID(int(r.Owner))
		if n == nil || r.Owner == tb.self.Node {
			continue
		}
		if r.State == api.ServiceStarted && !tb.st.OwnerLost(r) {
			name, host = n.Name, n.Host()
		}
	}
	return name, host
}

// clientAddresses returns the addresses of a service with <promote>, unless something else than the promoted instance
// may be meant to answer there, such as a connection pool. role may be nil.
func clientAddresses(role *resource.Node) (all []string) {
	if role == nil {
		return nil
	}
	if role.HasApplication() || !role.HealthCheck().Sockets {
		return nil
	}
	for _, a := range role.Addresses() {
		all = append(all, a.String())
	}
	return all
}

// roleOf returns the local service whose <promote> names the clone of the instance l, and that may be running, or nil.
func (tb *serviceTable) roleOf(l *localService) *localService {
	for _, o := range tb.dependents {
		found := false
		if o.PossiblyRunning() && o.Tree() != nil {
			o.Tree().All(func(n *resource.Node) { found = found || tb.instanceOf(n.Promotes()) == l })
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
	r := tb.st.Records[l.Name()]
	switch {
	case l.job != nil: // A check before the join (forAdopt) counts, because a stop follows if it fails.
		return l.job.op == resource.Stop || l.job.abandoned || l.job.purpose == forAdopt
	case l.StopFailed() || l.Tree() == nil:
		return false
	case tb.emergency.active():
		return l.PossiblyRunning()
	case tb.join.phase == phaseInit && l.PossiblyRunning():
		return !l.Started() // Only a service that is completely started is adopted.
	case tb.join.phase == phaseInit:
		return !tb.join.initialized && !l.Initialized() // It is due for its first stop.
	case tb.join.phase != phaseReady:
		return false
	case !l.PossiblyRunning() || l.takeover != nil: // In a takeover, it runs here before the state says so.
		return false
	}
	return !tb.owns(r) || r.Task == record.TaskStop
}

// hasInterlocks reports whether the job of one service may have to wait for that of another. That happens if one
// requires the other, or may still run a resource that the configuration has moved to the other (a former holder).
func (tb *serviceTable) hasInterlocks() bool {
	return len(tb.formerHolders) > 0 || len(tb.dependents) > 0
}

// sources returns "node=address" for each instance of a clone that has reported the address from which it connects to
// the primary.
func (tb *serviceTable) sources(clone string, nodes []string) (all []string) {
	for _, node := range nodes {
		if r := tb.st.Records[resource.InstanceName(clone, node)]; r != nil && r.Health.Source != "" {
			all = append(all, node+"="+r.Health.Source)
		}
	}
	return all
}
