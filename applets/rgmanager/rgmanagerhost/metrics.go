//go:build linux

package rgmanagerhost

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/cluster"
	"github.com/haobox/haobox/internal/util/unixhttp"
	"github.com/haobox/haobox/internal/util/version"
)

// This file collects the metrics of rgmanager, and serves them together with those of the node's other daemons. A page
// is their text for Prometheus: Family begins a metric, and each Sample adds a value to the last one begun. The "loop"
// is the one goroutine that may use the core.

// buckets are the upper bounds of histograms in seconds. Our choice: they range from a check that needs no process to
// a run of fsck.
var buckets = [...]float64{0.001, 0.005, 0.025, 0.1, 0.5, 1, 2.5, 5, 10, 30, 60, 300}

// histogram is a histogram in the text format 0.0.4 of Prometheus.
type histogram struct {
	counts [len(buckets)]uint64 // Each bucket also counts the values of the smaller ones.
	n      uint64
	sum    float64
}

func (h *histogram) add(d time.Duration) {
	x := max(d, 0).Seconds()
	h.n++
	h.sum += x
	for i, b := range buckets {
		if x <= b {
			h.counts[i]++
		}
	}
}

// detectWindow is how long after an event the failure of a service is attributed to it. An event is a change that the
// watcher has seen in a resource, such as the end of its process. Our choice.
const detectWindow = 30 * time.Second

// metrics has the counters of rgmanager. It belongs to the loop.
type metrics struct {
	transitions map[[2]string]uint64         // by service and state
	failures    map[[2]string]uint64         // by the agent's type and action
	unknown     map[[2]string]uint64         // runs without a result, by type and action
	agents      map[[2]string]*histogram     // run times, by type and action
	phases      map[string]*histogram        // by "start", "stop", "detect" and "fence"
	enteredAt   map[string]time.Time         // when each service entered its state
	eventAt     map[string]time.Time         // when the watcher last saw an event of each service
	lostAt      map[cluster.NodeID]time.Time // when each node left that is not known to be off yet
	members     int
	quorate     bool
	ring        uint64
}

func newMetrics() *metrics {
	return &metrics{transitions: map[[2]string]uint64{}, failures: map[[2]string]uint64{},
		unknown: map[[2]string]uint64{}, agents: map[[2]string]*histogram{},
		phases: map[string]*histogram{}, enteredAt: map[string]time.Time{}, eventAt: map[string]time.Time{},
		lostAt: map[cluster.NodeID]time.Time{}}
}

func (m *metrics) observePhase(name string, d time.Duration) {
	h := m.phases[name]
	if h == nil {
		h = &histogram{}
		m.phases[name] = h
	}
	h.add(d)
}

// observeEngine follows the membership and the quorum.
func (m *metrics) observeEngine(now time.Time, ev cluster.Event) {
	switch ev := ev.(type) {
	case cluster.Membership:
		m.members, m.ring = len(ev.Members), ev.Ring.Seq
		for _, id := range ev.Left {
			m.lostAt[id] = now
		}
		for _, id := range ev.Joined {
			delete(m.lostAt, id)
		}
	case cluster.Quorum:
		m.quorate = ev.Quorate
	}
}

// observeNodeDown notes that fenced knows a node to be off, or to have left in order.
func (m *metrics) observeNodeDown(now time.Time, id cluster.NodeID, left bool) {
	if at, ok := m.lostAt[id]; ok && !left {
		m.observePhase("fence", now.Sub(at))
	}
	delete(m.lostAt, id)
}

// observeEvent notes that the watcher saw something happen to a service.
func (m *metrics) observeEvent(now time.Time, service string) { m.eventAt[service] = now }

// observeAgent counts a run of an agent.
func (m *metrics) observeAgent(typ, action string, r resourceexec.Result) {
	key := [2]string{typ, action}
	h := m.agents[key]
	if h == nil {
		h = &histogram{}
		m.agents[key] = h
	}
	h.add(r.Elapsed)
	if r.Canceled || resource.IsOptional(action) { // An optional action only saves time, and cannot fail.
		return
	}
	switch {
	case r.Unknown:
		m.unknown[key]++
	case r.Exit != 0 && !r.Report.Fault.OnPurpose():
		m.failures[key]++
	}
}

// countTransitions takes events of the kind EventServiceChanged.
func (m *metrics) countTransitions(events []api.Event) {
	for _, e := range events {
		m.countTransition(e.Time, e.Service, e.Transition)
	}
}

// countTransition counts a transition, and the length of the phase that it ends.
func (m *metrics) countTransition(now time.Time, service string, t api.Transition) {
	if t.To == 0 { // The service was removed.
		delete(m.enteredAt, service)
		return
	}
	m.transitions[[2]string{service, t.To.String()}]++
	// Create the counter of recoveries with 0. If it first appeared with 1, Prometheus's increase() would miss that
	// one.
	m.transitions[[2]string{service, api.ServiceRecovering.String()}] += 0
	since, known := m.enteredAt[service]
	m.enteredAt[service] = now
	switch {
	case t.To == api.ServiceRecoverable: // The service has failed, and is being stopped.
		seen, ok := m.eventAt[service]
		if ok && now.Sub(seen) < detectWindow {
			m.observePhase("detect", now.Sub(seen))
		}
		delete(m.eventAt, service)
	case !known:
		return
	case t.From == api.ServiceStarting && t.To == api.ServiceStarted:
		m.observePhase("start", now.Sub(since))
	case t.From == api.ServiceStopping || t.From == api.ServiceRecoverable:
		m.observePhase("stop", now.Sub(since))
	}
}

// page returns the metrics of rgmanager itself. repairs is how often the replicated state had to be resynchronized.
func (m *metrics) page(st executor.Status, repairs int) *unixhttp.Metrics {
	p := new(unixhttp.Metrics)
	p.Family("haobox_build_info", "The version.").Sample(1, "version", version.String())
	p.Family("haobox_quorate", "Whether this node's part of the cluster has quorum.").Sample(m.quorate)
	p.Family("haobox_members", "Members of the cluster.").Sample(m.members)
	p.Family("haobox_ring", "Sequence number of the corosync ring.").Sample(m.ring)
	p.Family("haobox_locked", "Whether services are locked (clusvcadm -l).").Sample(st.Locked)
	p.Family("haobox_config_version", "Version of the configuration in use.").Sample(max(st.ConfigVersion, 0))
	p.Family("haobox_state_repairs_total",
		"How often the members disagreed about the state of the services and were resynchronized.").Sample(repairs)
	p.Family("haobox_node_waiting",
		"A node that was lost and is not confirmed to be off, so its services cannot be recovered yet.")
	for _, n := range st.Nodes {
		p.Sample(n.Waiting, "node", n.Name)
	}
	serviceMetrics(p, st)
	failureMetrics(p, st.Services)
	servingMetrics(p, st.Services)
	roleMetrics(p, st.Services)
	m.writeCounters(p)
	return p
}

// writeCounters adds the counters and histograms that this process has collected.
func (m *metrics) writeCounters(p *unixhttp.Metrics) {
	p.Family("haobox_service_transitions_total", "Transitions of a service into a state, as this node saw them.")
	for _, k := range sortedKeys(m.transitions) {
		p.Sample(m.transitions[k], "service", k[0], "state", k[1])
	}
	p.Family("haobox_agent_failures_total", "Runs of resource agents on this node that failed.")
	for _, k := range sortedKeys(m.failures) {
		p.Sample(m.failures[k], "type", k[0], "action", k[1])
	}
	p.Family("haobox_agent_unknown_total", "Runs of resource agents on this node that gave no result, "+
		"for lack of processes, descriptors, memory or an answer.")
	for _, k := range sortedKeys(m.unknown) {
		p.Sample(m.unknown[k], "type", k[0], "action", k[1])
	}
	p.Histogram("haobox_agent_seconds", "How long resource agents on this node took.")
	for _, k := range sortedKeys(m.agents) {
		m.agents[k].write(p, "type", k[0], "action", k[1])
	}
	p.Histogram("haobox_phase_seconds", "detect: from an event to the failure of a service; fence: "+
		"from the loss of a node until it is known to be off; stop, start: of services.")
	for _, phase := range []string{"detect", "fence", "stop", "start"} {
		// Each starts at 0, or rate() would miss the first fencing.
		cmp.Or(m.phases[phase], &histogram{}).write(p, "phase", phase)
	}
}

// serviceMetrics adds the present state of each service.
func serviceMetrics(p *unixhttp.Metrics, st executor.Status) {
	p.Family("haobox_service_state", "The state of a service: clustat's number.")
	for _, s := range st.Services {
		p.Sample(int(s.State), "service", s.Name, "state", s.State.String(), "owner", s.OwnerName)
	}
	p.Family("haobox_service_failure",
		"1 with the reason of a service's last failure, until it is started again or stopped by an administrator.")
	for _, s := range st.Services {
		if s.Reason != "" {
			p.Sample(1, "service", s.Name, "reason", s.Reason)
		}
	}
	p.Family("haobox_service_started", "Whether a service is started somewhere.")
	for _, s := range st.Services {
		p.Sample(s.State == api.ServiceStarted, "service", s.Name)
	}
	p.Family("haobox_service_local", "Whether a service is started on this node.")
	for _, s := range st.Services {
		p.Sample(s.State == api.ServiceStarted && s.Owner == st.Self, "service", s.Name)
	}
	p.Family("haobox_service_frozen", "Whether a service is frozen.")
	for _, s := range st.Services {
		p.Sample(s.Flags&api.FlagFrozen != 0, "service", s.Name)
	}
	p.Family("haobox_service_restarts", "Restarts of a service in a row.")
	for _, s := range st.Services {
		p.Sample(s.Restarts, "service", s.Name)
	}
}

// failureMetrics adds what is known of the failures of the services.
func failureMetrics(p *unixhttp.Metrics, services []api.Service) {
	p.Family("haobox_service_failures",
		"Failed checks, starts and stops of a service. It returns to 0 after an hour without one.")
	for _, s := range services {
		p.Sample(s.Failures.Count, "service", s.Name)
	}
	p.Family("haobox_service_failing", "Whether a service keeps failing despite recovery.")
	for _, s := range services {
		p.Sample(s.Failures.Repeating, "service", s.Name)
	}
	p.Family("haobox_service_partial", "Whether a service runs without some of its resources.")
	for _, s := range services {
		p.Sample(s.Flags&api.FlagPartial != 0, "service", s.Name)
	}
}

// roleMetrics adds the metrics of the instances of clones, and of roles. A role is a service that promotes the
// instance of a replicated database on its node.
func roleMetrics(p *unixhttp.Metrics, services []api.Service) {
	p.Family("haobox_copy_promoted", "Whether an instance of a clone is promoted, by service and node.")
	var roles []api.Service
	for _, s := range services {
		if s.InstanceOf != "" {
			p.Sample(s.Role == api.RolePromoted, "service", s.Name, "copy_of", s.InstanceOf, "node", s.InstanceOn)
		}
		if s.Replication != nil && s.State == api.ServiceStarted {
			roles = append(roles, s)
		}
	}
	p.Family("haobox_role_eligible", "How many other nodes could be promoted for a started service now.")
	for _, s := range roles {
		p.Sample(len(s.Replication.Eligible), "service", s.Name)
	}
	p.Family("haobox_role_synchronous_standby",
		"Whether a standby has every acknowledged commit. Without one, no failover is possible.")
	for _, s := range roles {
		if s.Replication.Synchronous {
			p.Sample(s.Replication.SyncStandby != "", "service", s.Name)
		}
	}
	p.Family("haobox_role_lag_bytes", "How much a standby does not have on its disk yet.")
	for _, s := range roles {
		for _, f := range s.Replication.Followers {
			p.Sample(f.Lag, "service", s.Name, "node", f.Node)
		}
	}
	p.Family("haobox_role_backlog_bytes", "How much a standby must still replay before it can be promoted.")
	for _, s := range roles {
		for _, f := range s.Replication.Followers {
			p.Sample(f.Backlog, "service", s.Name, "node", f.Node)
		}
	}
}

func sortedKeys[V any](m map[[2]string]V) [][2]string {
	out := make([][2]string, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	slices.SortFunc(out, func(a, b [2]string) int { return strings.Compare(a[0]+"\x00"+a[1], b[0]+"\x00"+b[1]) })
	return out
}

func (h *histogram) write(p *unixhttp.Metrics, labels ...string) {
	for i, le := range buckets {
		p.Part("_bucket", h.counts[i], append(labels, "le", fmt.Sprint(le))...)
	}
	p.Part("_bucket", h.n, append(labels, "le", "+Inf")...)
	p.Part("_sum", h.sum, labels...)
	p.Part("_count", h.n, labels...)
}

// serveMetrics answers with the metrics of all daemons of this node.
func (h *daemonHost) serveMetrics(ctx context.Context) ([]byte, error) {
	page, err := h.metricsPage(ctx)
	if err != nil {
		return nil, err
	}
	return page.Bytes(), nil
}

func (h *daemonHost) metricsPage(ctx context.Context) (*unixhttp.Metrics, error) {
	var page *unixhttp.Metrics
	err := h.inLoop(ctx, func() error {
		page = h.metrics.page(h.Core().Report(), h.Core().StateRepairs())
		return nil
	})
	if err != nil {
		return nil, err
	}
	healthMetrics(page, h.health.latest(ctx))
	addOtherDaemons(page, h.d.Conf(), func(name string) error {
		text, err := api.GetMetrics(api.Daemon(name)).Call(ctx, api.NewClient(h.d.Env.FS).WithLimit(daemonLimit))
		page.Write(text)
		return err
	})
	return page, nil
}

// addOtherDaemons has fetch add the pages of the other daemons of this node, and names the cluster in every
// sample. Those daemons have no TCP address of their own, where strangers could delay fencing or a heartbeat.
func addOtherDaemons(page *unixhttp.Metrics, conf *config.Config, fetch func(name string) error) {
	names := []string{"fenced"}
	if conf.Quorumd != nil {
		names = append(names, "qdiskd")
	}
	up := make([]bool, len(names))
	for i, name := range names {
		var refused *unixhttp.Error // a refusal is an answer too
		err := fetch(name)
		up[i] = err == nil || errors.As(err, &refused)
	}
	page.Family("haobox_daemon_up", "Whether another daemon of this node answers.")
	for i, name := range names {
		page.Sample(up[i], "daemon", name)
	}
	page.LabelAll("cluster", conf.Name)
}

// daemonLimit bounds the wait for the page of another daemon. Our choice.
const daemonLimit = 2 * time.Second

// metricsAddress returns the address to listen on, or "". cluster.conf wins over the option --metrics, where an
// address without a host is for the loopback interface alone.
func metricsAddress(m *config.Metrics, option string) string {
	if m != nil {
		return fmt.Sprint(":", m.Port)
	}
	host, port, err := net.SplitHostPort(option)
	if err == nil && host == "" {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return option
}

// metricsListener is the TCP port of the metrics. It belongs to the loop.
type metricsListener struct {
	// address is "" while no port is open. Otherwise close closes it.
	address string
	close   func()
	// fault is the last error that was logged.
	fault string
}

// keepMetricsPort opens, moves or closes the port. No service depends on it, so a failure is only logged. The
// daemon calls it regularly, which tries again.
func (h *daemonHost) keepMetricsPort() {
	p, address := &h.metricsPort, metricsAddress(h.Conf().Metrics(), h.o.MetricsAddress)
	if address != p.address && p.address != "" {
		p.close()
		*p = metricsListener{}
	}
	if address == p.address {
		return
	}
	l, err := new(net.ListenConfig).Listen(h.ctx, "tcp", address)
	if err != nil {
		if err.Error() != p.fault {
			h.d.Errorf("Cannot serve metrics: %v; retrying", err)
		}
		p.fault = err.Error()
		return
	}
	ctx, cancel := context.WithCancel(h.ctx)
	*p = metricsListener{address: address, close: func() { cancel(); l.Close() }}
	h.d.Infof("metrics: http://%s%s", l.Addr(), config.MetricsPath)
	// Conf is safe in any goroutine, and Allows accepts a nil receiver.
	allows := func(client netip.Addr) bool { return h.Conf().Metrics().Allows(client) }
	go func() {
		if err := serveMetricsPort(ctx, l, allows, h.metricsPage); err != nil {
			h.d.Errorf("metrics: %v", err)
		}
	}()
}
