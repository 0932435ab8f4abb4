package executor

import (
	"maps"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/healthcheck"
	"github.com/haobox/haobox/applets/rgmanager/record"
	"github.com/haobox/haobox/applets/rgmanager/state"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
)

// A health check is a request to the application of a service, as a client would make it. The daemon repeats it, and
// this file tells the daemon what to watch and sends the results to the group.
//
// The owner of a service runs the check itself. Some other nodes, the peers, try whether they can reach its ports. A
// series is the attempts between two starts or changes of the service, and has a number. The grace period is how long
// a service may take after its start to pass the check. An outage is a transient fault of a resource, such as a lost
// link, during which the service keeps running. "The state" is the replicated state that all nodes share, and a job is
// a run of a service's agents on this node.

// These bound the grace period that is learned from how long a service has taken to start. The second one applies if a
// check is configured. Our choice: it is shorter, because the grace period then also delays the next remedy for a
// server that hangs, and because downtime of its database looks like a slow start.
const (
	longestLearnedGrace = 30 * time.Minute
	longestCheckedGrace = 5 * time.Minute
)

// WatchHealth asks for HealthChecked events about a service, as healthcheck.Monitor.Watch delivers them.
type WatchHealth struct {
	// ID is new for each watch.
	ID uint64
	healthcheck.Target
}

// Checked returns the event for a report.
func (a WatchHealth) Checked(r healthcheck.Report) HealthChecked {
	return HealthChecked{a.ID, a.Service, r}
}

// ForgetHealth ends the last WatchHealth of a service.
type ForgetHealth struct{ Service string }

// HealthChecked is news of a WatchHealth.
type HealthChecked struct {
	ID      uint64
	Service string
	Report  healthcheck.Report
}

func (WatchHealth) isAction()  {}
func (ForgetHealth) isAction() {}
func (HealthChecked) isEvent() {}

// healthChecker has the services watched that this node runs or tries as a peer, and sends the results to the group.
//
//   - A watch belongs to one record.HealthCheck.Series. It begins only when the service runs with the configuration of
//     the cluster, so the answer of an old server never counts for a new one.
//   - Only the newest result is sent, until the state has it. One that was overtaken during a pause is never sent.
type healthChecker struct {
	*node
	services *serviceTable

	watches map[string]*healthWatch
	lastID  uint64
	// due has the services that the present step has to look at, unless all is set.
	due []string
	all bool
}

// healthWatch is a WatchHealth that has not ended.
type healthWatch struct {
	id     uint64
	series uint32
	// peerPorts are the ports that a peer tries. They are nil on the owner.
	peerPorts []uint16
	report    healthcheck.Report
	// epoch is that of the record when the watch began.
	epoch uint64
	// served says that the server has passed since its start.
	served bool
}

// noteAffected marks the services that a message may have changed as due: one, none or all of them.
func (hc *healthChecker) noteAffected(effects state.Effects) {
	if r := effects.SoleAffected; r != nil {
		hc.due = append(hc.due, r.Name)
	} else if !effects.NoneAffected {
		hc.all = true
	}
}

// noteIdle says that a service runs here with the newest configuration, and has no job.
func (hc *healthChecker) noteIdle(service string) {
	if hc.watches[service] == nil {
		hc.due = append(hc.due, service)
	}
}

// takeReport keeps the newest result of a watch. It ignores those of watches that have ended.
func (hc *healthChecker) takeReport(ev HealthChecked) {
	if w := hc.watches[ev.Service]; w != nil && w.id == ev.ID {
		w.report = ev.Report
		hc.due = append(hc.due, ev.Service)
		w.served = w.served || ev.Report.State == api.HealthPassing
		w.report.Text, w.report.Output = state.OneLine(w.report.Text), state.OneLine(w.report.Output)
	}
}

// forgetAll ends all watches, because all services stop, or because the series of a new state mean other things.
func (hc *healthChecker) forgetAll() {
	for _, name := range slices.Sorted(maps.Keys(hc.watches)) {
		hc.updateWatch(name, nil)
	}
	hc.all = true
}

// advance begins and ends watches, and sends what the state lacks.
func (hc *healthChecker) advance() {
	due := hc.due
	hc.due = nil
	if hc.emergency.active() {
		hc.forgetAll()
	}
	working := hc.MayAct() && hc.Ready()
	if !working || !hc.maySend() { // The list due is lost, so look at all services when this node can work again.
		hc.all = true
		return
	}
	if !hc.all {
		for _, name := range due {
			hc.updateWatch(name, hc.st.Records[name])
		}
		return
	}
	hc.all = false
	var removed []string
	for name := range hc.watches {
		if hc.st.Records[name] == nil {
			removed = append(removed, name)
		}
	}
	for _, name := range slices.Sorted(slices.Values(removed)) {
		hc.updateWatch(name, nil)
	}
	for _, r := range hc.st.OrderedRecords() {
		hc.updateWatch(r.Name, r)
	}
}

// updateWatch begins, replaces or ends the watch of a service, or sends its result. With r nil, it ends the watch.
func (hc *healthChecker) updateWatch(name string, r *state.Record) {
	wanted := r != nil && hc.st.Watched(r)
	var peerPorts []uint16
	if wanted && !hc.owns(r) {
		wanted = slices.Contains(hc.st.HealthChecks.Peers(r), hc.self.Node)
		peerPorts = hc.st.HealthChecks.PeerPorts(r)
	}
	w := hc.watches[name]
	switch {
	case !wanted:
		hc.endWatch(name)
	case w == nil:
		hc.watch(r, hc.newWatch(r, peerPorts))
	case w.series != r.HealthCheck.Series || !slices.Equal(w.peerPorts, peerPorts):
		// The watch is outdated. If an outage has begun the new series, the server is still the same.
		next := hc.newWatch(r, peerPorts)
		next.served = w.served && hc.services.locals[name].hasOutlasted(w.epoch, r.Epoch)
		hc.endWatch(name)
		hc.watch(r, next)
	default:
		hc.sendReport(r, w)
	}
}

// endWatch ends the watch of a service, if it has one.
func (hc *healthChecker) endWatch(name string) {
	if hc.watches[name] != nil {
		delete(hc.watches, name)
		hc.do(ForgetHealth{name})
	}
}

// newWatch returns a watch for the present series of a service. peerPorts is nil on the owner.
func (hc *healthChecker) newWatch(r *state.Record, peerPorts []uint16) *healthWatch {
	w := &healthWatch{series: r.HealthCheck.Series, peerPorts: peerPorts, epoch: r.Epoch}
	w.report = hc.knownReport(r, w)
	return w
}

// knownReport returns this node's last result as the state has it.
func (hc *healthChecker) knownReport(r *state.Record, w *healthWatch) healthcheck.Report {
	if w.peerPorts != nil {
		return r.HealthCheck.PeerReport(hc.self.Node)
	}
	return r.HealthCheck.Report
}

// sendReport sends the newest result of a watch, unless the state has it or an outage excuses it.
func (hc *healthChecker) sendReport(r *state.Record, w *healthWatch) {
	if !w.report.Same(hc.knownReport(r, w)) && !hc.excused(r.Name, w) {
		hc.broadcast(state.HealthCheckMsg{Service: r.Name, Series: w.series, Report: w.report})
	}
}

// hasOutlasted reports whether the end of an outage is what has changed the epoch of a service. An outage begins a new
// series, but the server is the same. l may be nil.
func (l *localService) hasOutlasted(oldEpoch, epoch uint64) bool {
	if l == nil {
		return false
	}
	return oldEpoch != epoch && l.outlastedIn == epoch
}

// excused reports whether a failing health check is held back, because a resource of the service is in an outage. The
// end of that begins a new series, or the recovery of the service.
func (hc *healthChecker) excused(name string, w *healthWatch) bool {
	if w.report.State != api.HealthFailing {
		return false
	}
	if w.peerPorts != nil { // A peer excuses only a resource that was stopped on purpose on the owner.
		outage := outageOf(hc.st, hc.st.Records[name])
		return outage != nil && outage.Requested
	}
	l := hc.services.locals[name]
	return l != nil && l.outage.active()
}

// watch begins a watch, unless the service has yet to change over to the configuration of the cluster.
func (hc *healthChecker) watch(r *state.Record, w *healthWatch) {
	// top is the root of the service's resources in this node's configuration. Different sums of the policies mean
	// that this is not the configuration that the cluster uses.
	top, h := hc.conf.tree[r.Name], &r.HealthCheck
	if top == nil || hc.conf.policy.Sum != hc.st.Policy.Sum {
		return
	}
	t := healthcheck.Target{Service: r.Name, Trees: []*resource.Node{top}, Check: top.HealthCheck()}
	switch l := hc.services.get(r.Name); {
	case w.peerPorts != nil:
		t.Peer, t.Ports = true, w.peerPorts
	case r.Task != record.NoTask: // The owner begins only when the service is idle; see noteIdle.
		return
	case l.Tree() != top || l.job.isFor(forUpdate): // The old server may still be answering.
		return
	default:
		// The check continues with the ports and the web page that earlier ones have learned.
		t.Ports, t.Page, t.Relearn = h.Report.Ports, h.Report.Page, h.Relearn
		// Only until the service has passed after a start or a change must its page be as good as it was before.
		unproven := h.StartedAt != 0 || h.Changed // StartedAt becomes 0 when it passes.
		t.PageOK = h.Report.PageOK && unproven
	}
	t.Check.Grace = learnedGrace(t.Check, time.Duration(h.LongestStart())*time.Second)
	if w.served {
		// The server has passed before, and only an outage has begun this series. With the full grace period after
		// each outage, a link that keeps flapping would hide a server that hangs.
		t.Check.Grace = min(t.Check.Grace, time.Duration(t.Check.Threshold)*t.Check.Interval)
	}
	// The servers of the clones that the service promotes answer at its address, so their sockets count too.
	for _, role := range hc.st.PolicyOf(r).Roles {
		if x := hc.st.RecordOn(role.Of, hc.self.Node); x != nil && hc.conf.tree[x.Name] != nil {
			t.Trees = append(t.Trees, hc.conf.tree[x.Name])
		}
	}
	hc.lastID++
	w.id = hc.lastID
	hc.watches[r.Name] = w
	hc.do(WatchHealth{w.id, t})
}

// learnedGrace returns the grace period of a service whose longest start has taken the time needed. It is twice that
// time, within bounds, and never less than c.Grace. A grace period that an administrator has set is extended only if
// the service has a check, and a start has taken at least that long.
func learnedGrace(c resource.HealthCheck, needed time.Duration) time.Duration {
	limit := longestLearnedGrace
	if c.Configured() {
		limit = max(longestCheckedGrace, 2*c.Grace)
	}
	cutShort := c.Configured() && needed >= c.Grace
	if c.GraceSet && !cutShort {
		return c.Grace
	}
	return max(c.Grace, min(2*needed, limit))
}

// Ports returns the TCP ports that clients of a service need, sorted: that of its check, and those that it was last
// seen to listen on.
func (rr *reporter) Ports(service string) []uint16 {
	r := rr.st.Records[service]
	if r == nil {
		return nil
	}
	ports := slices.Concat(r.HealthCheck.Report.Ports, rr.st.HealthChecks.PeerPorts(r))
	slices.Sort(ports)
	return slices.Compact(ports)
}
