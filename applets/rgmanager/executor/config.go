package executor

import (
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/platform"
)

// A "tree" is the resources of one service, as one version of cluster.conf has them. A "policy" is the part of
// cluster.conf on which the cluster decides. rc.st is the replicated state, so rc.st.Policy is the policy that the
// group of all rgmanagers has agreed on, while rc.conf is what this node uses. A job runs agents on a tree, and a
// service without a job is idle.

// reconfigurer puts a new cluster.conf into use. Only it and followNames change node.conf.
//
//   - A configuration is used only after the group has agreed on it, and versions only rise.
//   - What has been started is stopped with the tree that started it. So each service keeps its old tree until its
//     changed resources have stopped, and no service waits for another one to change over.
//   - A resource that moves to another service is not started there before its former holder has stopped it.
type reconfigurer struct {
	*node
	services *serviceTable
	reports  *reportQueue
	jobs     *jobRunner
}

// configuration holds the cluster.conf that is in use, and the one that waits to replace it.
type configuration struct {
	current    *Config                   // nil before the first one
	policy     *state.Policy             // of current, with the names that the services have in the state
	asRead     *state.Policy             // of current, with the names of the file
	followed   *state.Policy             // the policy of the state whose names were taken last; see followNames
	tree       map[string]*resource.Node // the services of current, by name
	next       *Config                   // waits until the cluster has agreed on it; nil if none does
	nextPolicy *state.Policy             // of next
}

// configure takes a configuration that this node has read. The first one is used at once. A later one waits in
// conf.next for adoptNextConfig, if its version is higher.
func (rc *reconfigurer) configure(ev Config) {
	p := state.NewPolicy(ev.Config, ev.Set)
	switch {
	case rc.conf.current == nil:
		rc.conf.current, rc.conf.policy, rc.conf.asRead = &ev, p, p
		rc.log(platform.LevelInfo, "", "I am node #%d", rc.self.Node)
		rc.log(platform.LevelNotice, "", "Resource Group Manager Starting")
		rc.log(platform.LevelInfo, "", "Loading Service Data")
		if p.Central {
			rc.log(platform.LevelNotice, "", "Centralized Event Processing enabled")
			for _, f := range state.TriggerFaults(ev.Set, p) {
				rc.log(platform.LevelErr, "", "%s", f)
			}
		}
		rc.setTree(ev.Set)
		rc.warnDomains(p)
		for name, n := range rc.conf.tree {
			rc.services.get(name).Configure(n)
		}
		// These are the services that the previous rgmanager has left here.
		for _, k := range UnderNamesOf(ev.Set, rc.opt.Name, rc.opt.Saved) {
			rc.services.get(k.Name).Restore(k)
		}
	case p.Version <= rc.conf.policy.Version:
		// Reading the active file again is no error.
		if p.Sum != rc.conf.policy.Sum || p.Version < rc.conf.policy.Version {
			rc.log(platform.LevelErr, "",
				"ignoring configuration version %d: it is not newer than the active version %d",
				p.Version, rc.conf.policy.Version)
		}
	default:
		rc.log(platform.LevelNotice, "", "Reconfiguring")
		rc.warnDomains(p)
		rc.conf.next, rc.conf.nextPolicy = &ev, p
	}
}

func (rc *reconfigurer) warnDomains(p *state.Policy) {
	for i := range p.Services {
		if s := &p.Services[i]; s.Domain != "" && p.Domain(s.Domain) == nil {
			rc.log(platform.LevelWarning, s.Name, "#66: Domain '%s' specified for resource group %s nonexistent!",
				s.Domain, s.Name)
		}
	}
}

// setTree fills conf.tree with the services of set. A clone (Instances is not 0) is there as this node's instance, and
// only if its failover domain allows this node.
func (rc *reconfigurer) setTree(set *resource.Set) {
	rc.conf.tree = make(map[string]*resource.Node, len(set.Tree))
	for _, n := range set.Tree {
		if n.Instances() == 0 || rc.conf.policy.Domain(n.Service().Domain).Allows(rc.self.Node) {
			rc.conf.tree[rc.nameHere(n)] = n
			rc.services.get(rc.nameHere(n)).fingerprint = n.Fingerprint()
		}
	}
	rc.services.indexRelations(set)
}

// sendConfig proposes this node's configuration to the group if it is newer than the group's, or if the group has none
// yet, which shows as a policy without nodes. Once it is in use here, sendConfig reports that too.
func (rc *reconfigurer) sendConfig() {
	p := rc.conf.asRead
	if rc.conf.nextPolicy != nil {
		p = rc.conf.nextPolicy
	}
	if p == nil {
		return
	}
	if p.Version > rc.st.Policy.Version || len(rc.st.Policy.Nodes) == 0 || rc.st.LacksFingerprints(p) {
		rc.broadcast(state.ConfigMsg{Policy: p})
	}
	if rc.join.phase != phaseReady || rc.conf.next != nil {
		return // Either the join reports the configuration, or it is not in use yet.
	}
	me := rc.me()
	if me == nil {
		return
	}
	if me.ConfigVersion != p.Version || me.ConfigSum != p.Sum {
		rc.broadcast(state.ConfigLoadedMsg{Version: p.Version, Sum: p.Sum})
	}
}

// adoptNextConfig puts a new configuration into use once the cluster has agreed on it. It keeps waiting while the
// cluster has an older version, and drops the configuration if the cluster has chosen another that is at least as new.
func (rc *reconfigurer) adoptNextConfig() {
	if rc.conf.next == nil {
		return
	}
	if p := rc.st.Policy; p.Version != rc.conf.nextPolicy.Version || p.Sum != rc.conf.nextPolicy.Sum {
		if p.Version >= rc.conf.nextPolicy.Version {
			rc.log(platform.LevelErr, "",
				"ignoring configuration version %d: the cluster is using a different file with version %d",
				rc.conf.nextPolicy.Version, p.Version)
			rc.conf.next, rc.conf.nextPolicy = nil, nil
		}
		return
	}
	rc.activateNextConfig()
	if !rc.shutdown.left {
		rc.sendConfig()
	}
}

// activateNextConfig puts the next configuration into use, and waits for no job. Each service
// keeps its old tree until it is idle. Then refreshTree replaces the tree of a stopped service, and beginUpdate that
// of a started one. So the stops and starts that the log lines announce happen in later steps.
func (rc *reconfigurer) activateNextConfig() {
	now := rc.conf.next
	rc.log(platform.LevelInfo, "", "Stopping changed resources.")
	resource.Inherit(rc.conf.current.Set, now.Set) // Resources that need no restart count as the same running ones.
	rc.conf.current, rc.conf.policy, rc.conf.asRead = now, rc.conf.nextPolicy, rc.conf.nextPolicy
	rc.conf.next, rc.conf.nextPolicy = nil, nil
	known := make(map[string]bool, len(rc.services.locals))
	for name := range rc.services.locals {
		known[name] = true
	}
	rc.setTree(now.Set)
	rc.services.noteFormerHolders()
	rc.agenda.all = true // The worker must look at every service in this step.
	rc.log(platform.LevelInfo, "", "Restarting changed resources.")
	for _, l := range rc.services.all() {
		rc.refreshTree(l)
		r := rc.st.Records[l.Name()]
		runsHere := l.PossiblyRunning() && rc.owns(r)
		if runsHere && r.Frozen() {
			rc.log(platform.LevelNotice, l.Name(),
				"Service %s is frozen: it gets the new configuration when it is unfrozen",
				l.Name())
		}
	}
	for _, n := range now.Set.Tree {
		if name := rc.nameHere(n); rc.conf.tree[name] != nil && !known[name] {
			rc.initAdded(name, n)
		}
	}
	rc.log(platform.LevelInfo, "", "Starting changed resources.")
}

// initAdded stops a new service once, so that none of its resources is left active on this node. It skips the stop for
// a guest that may keep running when it is added (KeepOnAdd), and if one of the resources has come from another
// service that may still run it (its former holder).
func (rc *reconfigurer) initAdded(name string, n *resource.Node) {
	l, skip := rc.services.get(name), n.KeepOnAdd()
	l.Configure(n)
	l.Initialize()
	n.All(func(x *resource.Node) { skip = skip || rc.services.formerHolder(x) != nil })
	if skip {
		rc.log(platform.LevelInfo, l.Name(), "%s was added to the config, but I am not initializing it.", l.Name())
		return
	}
	rc.log(platform.LevelNotice, l.Name(), "Initializing %s", l.Name())
	rc.jobs.begin(l, resource.Stop, forInit, record.NoTask, "")
}

// refreshTree offers an idle service the newest tree. Configure ignores that while the service may be running.
func (rc *reconfigurer) refreshTree(l *localService) {
	if l.job != nil {
		return
	}
	if n := rc.conf.tree[l.Name()]; n != nil {
		l.Configure(n)
	} else if l.Tree() != nil && l.Tree().KeepOnDelete() {
		// Only such a guest keeps running when it leaves the configuration. The state has any other service stopped.
		rc.abandonRemovedGuest(l)
	}
}

// beginUpdate begins to take a started and idle service to the tree n. A CondStop stops the resources that DeltaNode
// marks as changed, and updateDone then starts their new versions with a CondStart.
func (rc *reconfigurer) beginUpdate(l *localService, n *resource.Node) {
	if l.HasReport() {
		return // A service has one report at a time, and the update may need one.
	}
	switch {
	case !n.Continues(l.Tree()):
		// The top resource itself has changed, so the whole service must be restarted. The report asks for that.
		l.QueueReport(state.ReportMsg{Kind: state.ReportChanged, Epoch: l.Epoch(), OK: true})
		rc.agenda.touch(l)
	default:
		resource.DeltaNode(l.Tree(), n)
		n.All(func(x *resource.Node) {
			if x.Readdressed {
				rc.log(platform.LevelNotice, l.Name(), "Restarting %s: the addresses of %s have changed",
					x.ID(), l.Name())
			}
		})
		l.BeginUpdate(n)
		rc.jobs.begin(l, resource.CondStop, forUpdate, record.NoTask, "")
	}
}

// updateDone is called after each of the two jobs of an update. It starts the changed resources once their old
// versions have stopped. If one of those does not stop, the old tree stays: the stop of the service must try it again.
func (rc *reconfigurer) updateDone(j *job, ok bool) {
	switch l := j.service; {
	case !ok:
		l.AbortUpdate()
		rc.reports.reportFailure(l, state.ReportMsg{Reason: j.reason})
	case j.op == resource.CondStop:
		l.CommitUpdate()
		rc.jobs.begin(l, resource.CondStart, forUpdate, record.NoTask, "")
	case l.clone != "" && l.synchronous().Synchronous():
		// An instance of a replicated database is checked at once, which shows whether its new settings are in force.
		rc.services.check(Check{Service: l.Name()})
	}
}

// abandonRemovedGuest leaves a guest running that is no longer in the configuration.
func (rc *reconfigurer) abandonRemovedGuest(l *localService) {
	if l.PossiblyRunning() {
		rc.log(platform.LevelNotice, l.Name(), "%s removed from the config, but I am not stopping it.", l.Name())
	}
	l.Abandon()
	rc.services.save()
}
