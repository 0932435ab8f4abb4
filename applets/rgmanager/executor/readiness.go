package executor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform"
)

// A node is "ready" for a service if it has everything that a start needs, such as the units, programs and disks. Each
// thing that is missing is a "shortfall". Every node keeps checking the services that it may have to take over, and
// tells the group, so that a fault shows before a failover needs the node.

// readinessTracker keeps what this node lacks for the services that it may have to take, and sends it to the group.
// The checks themselves run in the daemon. A check of a service proves nothing while agents or a
// person work on it, so the earlier result stays then.
type readinessTracker struct {
	*node
	services *serviceTable

	// own is what this node lacks, as of the last check.
	own state.Readiness
	// neverRan is the last NeverRan event.
	neverRan NeverRan
	// disks are those of the last check.
	disks []api.ServiceDisk
}

// ReadinessChecked is the result of the daemon's check whether this node could start the services that it may have to
// take. A daemon that checks at all first sends one with Checking set.
type ReadinessChecked state.Readiness

func (ReadinessChecked) isEvent() {}

// NeverRan has the full names of the services that have never worked on this node, sorted.
type NeverRan []string

func (NeverRan) isEvent() {}

// ResetDue says whether this node's watchdog is about to reset it.
type ResetDue bool

func (ResetDue) isEvent() {}

// setResetDue takes a ResetDue event.
func (rt *readinessTracker) setResetDue(due bool) {
	if due {
		rt.log(platform.LevelWarning, "", "This node will not run services until its watchdog has reset it")
	}
	rt.own.ResetDue = due
}

// mayHaveToTake reports whether a failure elsewhere can bring a service to this node. An instance of a clone never
// moves. r may be nil.
func (rt *readinessTracker) mayHaveToTake(r *state.Record) bool {
	if r == nil || rt.conf.tree[r.Name] == nil {
		return false
	}
	if r.State == api.ServiceDisabled || rt.runsHere(r) {
		return false
	}
	p := rt.st.PolicyOf(r)
	return p.InstanceOf == "" && rt.st.Policy.Domain(p.Domain).Allows(rt.self.Node)
}

func (rt *readinessTracker) runsHere(r *state.Record) bool {
	return r != nil && r.Owner == rt.self.Node && r.State == api.ServiceStarted
}

// busyWith reports whether agents or a person may be working on a service here. A check would prove nothing then.
func (rt *readinessTracker) busyWith(r *state.Record) bool {
	return r.Owner == rt.self.Node || rt.services.locals[r.Name].active() || rt.st.LeftAlone(r)
}

// takeCheck takes the result of a check. For a service that could not be checked, the earlier result stays.
func (rt *readinessTracker) takeCheck(ev ReadinessChecked) {
	var all []api.Shortfall
	// Take the new results for the services that were at rest here, and keep the old ones for those that were busy.
	for _, x := range ev.Shortfalls {
		r := rt.st.Records[x.Service]
		checkable := rt.mayHaveToTake(r) && !rt.busyWith(r)
		if x.Service == "" || checkable { // A shortfall without a service, such as a full disk, concerns all.
			all = append(all, x)
		}
	}
	for _, x := range rt.own.Shortfalls {
		if r := rt.st.Records[x.Service]; rt.mayHaveToTake(r) && rt.busyWith(r) {
			all = append(all, x)
		}
	}
	next := state.NewReadiness(all)
	next.Checking, next.ResetDue = ev.Checking, rt.own.ResetDue
	next.SetFirewall(ev.Firewall)
	next.Inventories, rt.disks = ev.Inventories, state.SortDisks(ev.Disks)
	for _, x := range next.Shortfalls {
		if x.Text != "" && !slices.Contains(rt.own.Of(x.Service), x) { // Log each shortfall only when it is new.
			rt.log(platform.LevelWarning, x.Service, "%s", x.On(rt.opt.Name))
		}
	}
	rt.replace(next)
}

// replace sets own, and logs the end of the last shortfall.
func (rt *readinessTracker) replace(next state.Readiness) {
	if len(next.Shortfalls) == 0 && len(rt.own.Shortfalls) > 0 {
		rt.log(platform.LevelNotice, "", "%s is ready to run its services again", rt.opt.Name)
	}
	rt.own = next
}

// send tells the others what this node lacks, unless the replicated state has that already. It first drops the
// shortfalls of the services that run here, because their start has disproved them. The message also lists the
// outages, which are transient faults of running services, such as a lost link.
func (rt *readinessTracker) send() {
	disproved := func(x api.Shortfall) bool { return rt.runsHere(rt.st.Records[x.Service]) }
	if slices.ContainsFunc(rt.own.Shortfalls, disproved) {
		next := rt.own
		next.Shortfalls = slices.DeleteFunc(slices.Clone(next.Shortfalls), disproved)
		rt.replace(next)
	}
	rt.own.Outages = rt.lastingOutages()
	rt.own.SetNeverRan(rt.neverRan)
	rt.own.SetDisks(rt.disks, rt.st.Version)
	me := rt.me()
	if me == nil || !me.Member {
		return
	}
	if !me.Readiness.Equal(rt.own) {
		rt.broadcast(rt.own)
	}
}

// Lacks reports whether this node lacks something, also for a service that the last check had to leave out.
func (rr *reporter) Lacks() bool { return len(rr.readiness.own.Shortfalls) > 0 }

// ServicePort is a TCP port of a service that this node may run.
type ServicePort struct {
	// Service is the full name of the service. For a clone it is that of all instances.
	Service string
	Port    uint16
	// Listens says that the service's own processes were seen to listen on it. Otherwise the port may be known only
	// from a health check, which may ask another server.
	Listens bool
	// OnOwner is what the firewall of the node that runs the service does with the port. It is unknown for a clone.
	OnOwner api.PortAccess
}

// PortsToCheck returns the known ports of the services that this node may run, for the check of its firewall. The
// instances of a clone share one entry for each port. Virtual machines are left out, because their ports are not the
// node's.
func (rr *reporter) PortsToCheck() (all []ServicePort) {
	seen := map[ServicePort]int{} // indexes into all
	for _, r := range rr.st.OrderedRecords() {
		p := rr.st.PolicyOf(r)
		if strings.HasPrefix(r.Name, "vm:") || !rr.st.Policy.Domain(p.Domain).Allows(rr.self.Node) {
			continue
		}
		for _, port := range rr.Ports(r.Name) {
			x := ServicePort{Service: cmp.Or(p.InstanceOf, r.Name), Port: port}
			x.Listens = slices.Contains(r.HealthCheck.Report.Ports, port)
			n := rr.st.Node(r.Owner) // It is nil without an owner, and then not Alive.
			ownerChecked := n.Alive() && !n.Readiness.Checking
			if p.InstanceOf == "" && ownerChecked {
				x.OnOwner = n.Readiness.Firewall.Port(r.Name, port).Access
			}
			key := ServicePort{Service: x.Service, Port: port}
			if i, isInstance := seen[key]; isInstance {
				all[i].Listens = all[i].Listens || x.Listens
			} else {
				seen[key] = len(all)
				all = append(all, x)
			}
		}
	}
	return all
}
