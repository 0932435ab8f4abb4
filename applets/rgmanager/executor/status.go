package executor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
)

// reporter answers the daemon's questions between two steps of the core: the status, the history and the forecast. It
// changes nothing, and adds no action. Core embeds it, so other packages see its exported methods as those of Core.
//
// Its sources are st, the replicated state with one record for each service, and services, which has what this node
// itself runs. A "working member" is an rgmanager that has finished joining the group.
type reporter struct {
	*node
	services  *serviceTable
	adopter   *adopter
	leaver    *leaver
	readiness *readinessTracker
	validator *validator
	checks    *healthChecker
}

// Status returns the state as of the last step.
func (rr *reporter) Status() Status {
	s := rr.st
	st := Status{Self: rr.self.Node, Current: rr.current(), Quorate: rr.quorate(), Locked: s.Locked,
		Ring: rr.engine.view.Ring.Seq, ConfigVersion: int(s.Policy.Version),
		MaintenanceBy: s.MaintenanceBy}
	if s.MaintenanceUntil != 0 {
		st.MaintenanceUntil = api.ShiftEnd(time.Unix(s.MaintenanceUntil, 0), rr.clockOffset()).Unix()
	}
	for _, n := range s.Nodes {
		waiting := false
		// The node is gone, but not known to be off (Safe). Services wait for it if it owns one, or if it may be
		// running some that the records do not show.
		if !n.Member && !n.Safe {
			waiting = !n.ServicesKnown
			for _, r := range s.Records {
				waiting = waiting || r.Owner == n.ID
			}
		}
		st.Nodes = append(st.Nodes,
			NodeStatus{
				ID: n.ID, Name: n.Name, RGManager: n.Alive(), Waiting: waiting, Leaving: n.Leaving, Standby: n.Standby,
				ConfigVersion: int(n.ConfigVersion),
			})
	}
	st.Services = rr.serviceStatuses(s, rr.clock.Now())
	return st
}

// RecoveringFrom returns the failure because of which a service is being stopped or started, as in
// api.Service.Reason. It is "" if there is none, or if the work is what an administrator has asked for.
func (rr *reporter) RecoveringFrom(service string) string {
	r := rr.st.Records[service]
	if r == nil || r.Cause().Cause == api.CauseRequest {
		return ""
	}
	return r.FailureReason
}

// serviceStatuses returns all services of a state, sorted by name. now is a cluster time.
func (rr *reporter) serviceStatuses(s *state.State, now time.Time) (all []api.Service) {
	for _, r := range s.OrderedRecords() {
		all = append(all, rr.serviceStatus(s, r, now))
	}
	slices.SortFunc(all, byName)
	return all
}

// serviceStatus returns one service of a state. now is a cluster time.
func (rr *reporter) serviceStatus(s *state.State, r *state.Record, now time.Time) api.Service {
	name := func(id cluster.NodeID) string {
		if id == 0 {
			return ""
		}
		return s.NodeName(id)
	}
	g := api.Service{
		Name: r.Name, FormerName: r.FormerName, State: r.State, StateName: r.State.String(), Flags: r.Flags,
		Owner: r.Owner, OwnerName: name(r.Owner), LastOwner: r.LastOwner, LastOwnerName: name(r.LastOwner),
		Restarts: r.Restarts, Reason: r.FailureReason, Successor: name(r.Successor),
		InstanceOf: s.PolicyOf(r).InstanceOf, InstanceOn: name(s.PolicyOf(r).InstanceOn),
		Failures: s.Failures.FailuresOf(r, now.Unix()), Missing: r.Lack.Subtrees, StopFailedOn: r.StopFailedOn,
		Role: s.Promotion.Role(r), Health: s.HealthChecks.Of(r),
		StopSeconds: r.StopSeconds, StartSeconds: r.StartSeconds,
	}
	// A retry is shown only if it is the next thing that is due, and follows a failure. The back-off of a health
	// check takes its place.
	retryIsNext := r.RetryAt != 0 && r.RetryAt == r.DueAt()
	hasFailed := g.Failures.Count > 0 || len(r.Fencings) > 0
	if retryIsNext && hasFailed {
		g.RetryAt = time.Unix(r.RetryAt, 0).UTC()
	}
	if g.Health.BackingOff {
		g.RetryAt = time.Unix(r.HealthCheck.Recovery.BackOffUntil, 0).UTC()
	}
	if r.StateChangedAt != 0 {
		g.Transition = time.Unix(r.StateChangedAt, 0).UTC()
	}
	rr.toTimeOfDay(&g) // The times above are cluster times.
	return g
}

// Weight returns what this node's services count in a fence race, in which the heavier side of a split fences first.
// Each running service counts 1. One with a priority attribute (1 is the highest) counts 100 minus that number, and at
// least 1.
func (rr *reporter) Weight() int {
	sum := 0
	for _, r := range rr.st.Records {
		if r.Owner != rr.self.Node || !r.State.Running() {
			continue
		}
		w := 1
		if p := rr.st.PolicyOf(r).Priority; p > 0 {
			w = max(100-p, 1)
		}
		sum += w
	}
	return sum
}

// Dump writes what the core knows and does, for a dump file or a bug report.
func (rr *reporter) Dump() string {
	var b strings.Builder
	fmt.Fprintf(&b,
		"self %d.%d phase %d join %d ring %d current %v quorate %v suspect %v emergency %q lost %v leaving %v left "+
			"%v config %d of %d\n",
		rr.self.Node, rr.self.Instance, rr.join.phase, rr.join.serial, rr.engine.view.Ring.Seq, rr.current(),
		rr.quorate(),
		rr.pause.active, rr.emergency.why, rr.engine.lost, rr.leaver.announced, rr.shutdown.left,
		rr.policyVersion(), rr.st.Policy.Version)
	for _, n := range rr.st.Nodes {
		fmt.Fprintf(&b,
			"node %d.%d %s join %d member %v joined %v quorate %v leaving %v known %v safe %v gone %d %v config %d\n",
			n.ID, n.Instance, n.Name, n.JoinSerial, n.Member, n.Joined, n.Quorate, n.Leaving, n.ServicesKnown,
			n.Safe, n.GoneRing,
			n.GoneReason, n.ConfigVersion)
	}
	for _, r := range rr.st.OrderedRecords() {
		fmt.Fprintf(&b,
			"service %s %v owner %d.%d last %d epoch %d task %d then %d known %v queue %d tried %v failed on "+
				"%d retry %d\n",
			r.Name, r.State, r.Owner, r.OwnerInstance, r.LastOwner, r.Epoch, r.Task, r.AfterStop, r.LocationKnown,
			len(r.Queue), r.Tried,
			r.StopFailedOn, r.RetryAt)
	}
	for _, l := range rr.services.all() {
		fmt.Fprintf(&b, "local %s mayRun %v started %v stuck %v epoch %d report %d failed %v",
			l.Name(), l.PossiblyRunning(), l.Started(), l.StopFailed(), l.Epoch(), l.Report().Kind, l.CheckFailed())
		if j := l.job; j != nil {
			fmt.Fprintf(&b, " job op %d why %d task %d agents %d running %v kill %v",
				j.op, j.purpose, j.task, len(j.runs), j.running(), j.abandoned)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func (rr *reporter) policyVersion() uint64 {
	if rr.conf.policy == nil {
		return 0
	}
	return rr.conf.policy.Version
}

// Status is what clustat and others show, as of the last step. Merge turns it into api.Status, its JSON form. The
// method Status gives the basic fields, and the method Report adds the rest.
type Status struct {
	Self cluster.NodeID
	// Current says that the state is that of the cluster. Otherwise Services are what was last known.
	Current bool
	Quorate bool
	Locked  bool
	// OldestMember says that this node has been a working member for longer than all others. Only Report sets it.
	OldestMember bool
	// OlderMember says that the members use an older protocol than this release has. Only Report sets it.
	OlderMember bool
	// MaintenanceUntil is in Unix seconds, and 0 while maintenance mode is off. MaintenanceBy says who wanted it, and
	// why.
	MaintenanceUntil int64
	MaintenanceBy    string
	// Ring is the sequence of the ring of the last view.
	Ring          uint64
	ConfigVersion int
	Nodes         []NodeStatus
	Services      []api.Service
}

// Merge combines a result of Report with the membership that the cluster engine reports.
func (st Status) Merge(es cluster.Status, conf *config.Config) *api.Status {
	out := api.FromCluster(es, conf)
	out.GroupMember = true
	out.Locked, out.ConfigVersion = st.Locked, st.ConfigVersion
	out.SendsAlerts, out.OlderMember = st.OldestMember, st.OlderMember
	if st.MaintenanceUntil != 0 {
		out.MaintenanceUntil, out.MaintenanceBy = time.Unix(st.MaintenanceUntil, 0).UTC(), st.MaintenanceBy
	}
	for _, n := range st.Nodes {
		for i := range out.Nodes {
			if out.Nodes[i].ID == n.ID && !out.Nodes[i].QDisk { // The quorum disk has an entry among the nodes.
				out.Nodes[i].RGManager, out.Nodes[i].Standby = n.RGManager, n.Standby
				out.Nodes[i].Joining = n.Joining
				out.Nodes[i].Lacks, out.Nodes[i].Checking = n.Readiness.Shortfalls, n.Readiness.Checking
				out.Nodes[i].Firewall = n.Readiness.Firewall
				out.Nodes[i].Worker = n.RGManager && conf.RM.CentralProcessing
			}
		}
	}
	// With central processing, clustat expects one master and some workers. Here all members make the same decisions,
	// so the first one is shown as the master.
	if conf.RM.CentralProcessing {
		for i := range out.Nodes {
			if out.Nodes[i].RGManager {
				out.Nodes[i].Master, out.Nodes[i].Worker = true, false
				break
			}
		}
	}
	out.Services, out.Layout = st.Services, new(conf.Layout())
	return out
}

// NodeStatus is a node as rgmanager sees it.
type NodeStatus struct {
	ID   cluster.NodeID
	Name string
	// RGManager says that its rgmanager is a working member.
	RGManager bool
	// Waiting says that it is gone and not known to be off; its services wait.
	Waiting       bool
	Leaving       bool
	Standby       bool
	ConfigVersion int
	// Joining says that its rgmanager runs, but is not a working member. Only Report sets it.
	Joining bool
	// Readiness is what a working member lacks. Only Report sets it.
	Readiness state.Readiness
}

// byName sorts services as clustat does.
func byName(a, b api.Service) int { return strings.Compare(a.Name, b.Name) }

// IsGoneOrLeaving reports whether a node's rgmanager has gone or is leaving.
func (rr *reporter) IsGoneOrLeaving(id cluster.NodeID) bool {
	n := rr.st.Node(id)
	return !n.Alive() || n.Leaving
}

// FullName returns the name of a service or virtual machine with its type.
func (rr *reporter) FullName(name string) string { return rr.st.FullName(name) }

// Instances returns the names of the instances of a clone, or nil if it has none.
func (rr *reporter) Instances(service string) (names []string) {
	for _, r := range rr.st.RecordsOf(service) {
		if r.Name != service {
			names = append(names, r.Name)
		}
	}
	return names
}

// StopFailed reports whether a service may still be running because its stop has failed.
func (rr *reporter) StopFailed(service string) bool {
	r := rr.st.Records[service]
	return r != nil && r.StopFailedOn != 0
}

// AwaitsPosition reports whether the stopped role of a replicated database may be able to start once another instance
// has reported where its log ends. That does not matter if the last primary can be promoted again.
func (rr *reporter) AwaitsPosition(service string) bool {
	r := rr.st.Records[service]
	if r == nil || r.Owner != 0 {
		return false
	}
	return rr.st.Pairs.Unread(r) != "" && !rr.st.Pairs.PrimaryPromotable(r)
}

// Attributes returns the node attributes.
func (rr *reporter) Attributes() []api.Attribute { return rr.st.Attributes.All() }

// Dampenings returns the delays of the node attributes.
func (rr *reporter) Dampenings() []api.Dampening { return rr.st.Attributes.Dampenings() }

// ServicesToCheck returns the full names of the services whose readiness should be checked now.
func (rr *reporter) ServicesToCheck() (names []string) {
	for _, r := range rr.st.OrderedRecords() {
		if rr.readiness.mayHaveToTake(r) && !rr.readiness.busyWith(r) {
			names = append(names, r.Name)
		}
	}
	return names
}

// Unready describes what the nodes lack for a service, one sentence for each shortfall.
func (rr *reporter) Unready(service string) []string {
	if r := rr.st.Records[service]; r != nil {
		return rr.st.Placer.Unready(r)
	}
	return nil
}

// Refreshing reports whether the nodes are being asked where a service runs. With "", any service counts.
func (rr *reporter) Refreshing(service string) bool {
	return slices.ContainsFunc(rr.st.OrderedRecords(), func(r *state.Record) bool {
		if service != "" && r.Name != service {
			return false
		}
		return r.Refresh.Asking() && !rr.st.OwnerLost(r)
	})
}

// CheckRecords returns the first violation of an invariant of package record, or nil. The simulator asks for it.
func (rr *reporter) CheckRecords() error {
	for _, r := range rr.st.OrderedRecords() {
		if err := r.Check(); err != nil {
			return err
		}
	}
	return nil
}

// StateRepairs returns how often the states of the members were found to differ, and were made equal.
func (rr *reporter) StateRepairs() int { return rr.group.differed }

// ConfigProgress returns the version of the configuration that the cluster knows this node to have, and
// the services that have yet to change over to it here. A frozen or failed service waits for a person
// and is left out. The version is 0 unless this node is a working member.
func (rr *reporter) ConfigProgress() (version int, services []string) {
	me := rr.me()
	if me == nil || !rr.Ready() {
		return 0, nil
	}
	for _, l := range rr.services.all() {
		if rr.changesOver(l) {
			services = append(services, l.Name())
		}
	}
	return int(me.ConfigVersion), services
}

// changesOver reports whether a service has yet to get the present configuration here, without waiting for a person.
func (rr *reporter) changesOver(l *localService) bool {
	r := rr.st.Records[l.Name()]
	switch {
	case l.job.isFor(forUpdate, forInit): // Agents are applying the change, or making the first stop of the service.
		return true
	case !rr.owns(r):
		return false
	case r.Reevaluate.Failback || rr.validator.holdsFailback(r.Name):
		return true // The verification of the change has to see the result of a failback.
	case r.State == api.ServiceFailed || rr.st.Unmanaged(r):
		return false
	}
	return l.PossiblyRunning() && !sameTree(l.Tree(), rr.conf.tree[l.Name()])
}

// LastPrimary returns the node whose instance of a clone was promoted last, or "". The service may have been removed.
func (rr *reporter) LastPrimary(service string) string { return rr.st.Settings.Pair(service).Primary }

// StaleDisks returns the services that may be using a disk on this node which the configuration no longer gives them.
func (rr *reporter) StaleDisks() (services []string) {
	for _, l := range rr.services.all() {
		now := rr.conf.tree[l.Name()]
		outdated := l.PossiblyRunning() && l.Tree() != now
		if outdated && config.LosesDisk(l.Tree(), now) {
			services = append(services, l.Name())
		}
	}
	return services
}

// sameTree reports whether two trees, which may be nil, have the same resources with the same parameters.
func sameTree(a, b *resource.Node) bool {
	switch {
	case a == b:
		return true
	case a == nil || b == nil:
		return false
	case a.ID() != b.ID() || !slices.Equal(a.Resource.Attrs, b.Resource.Attrs):
		return false
	}
	return slices.EqualFunc(a.Children, b.Children, sameTree)
}
