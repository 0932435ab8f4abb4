//go:build linux

package rgmanagerhost

import (
	"log/slog"
	"slices"
	"time"

	"github.com/haobox/haobox/applets/rgmanager/executor"
	"github.com/haobox/haobox/applets/rgmanager/healthcheck/prober"
	"github.com/haobox/haobox/applets/rgmanager/preflight"
	"github.com/haobox/haobox/applets/rgmanager/resourceexec"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/platform/systemd"
)

// This file regularly checks whether this node could start the services that it may have to take over. Whatever it
// lacks for that is a shortfall, such as a missing disk or a closed port. A shortfall without a service concerns the
// whole node. Each check also takes the inventories: the units, accounts and packages of each application, which are
// compared between the nodes. The core, h.Core(), makes rgmanager's decisions. Only the goroutine of the event loop
// may use it, so a check gets its inputs there, runs in a goroutine of its own, and posts its result back.

const (
	// readinessEvery is the pause between two checks of what this node could start. Our choice: two of them fit into
	// the minute within which a node reports what is wrong with it.
	readinessEvery = 25 * time.Second
	// readinessAfterFinding is the pause while something is missing. Our choice: a person waits to see the repair.
	readinessAfterFinding = 3 * time.Second
)

// readinessWatch keeps checking whether this node could start the services that it may have to take, so that a fault
// shows before a failover needs the node. It belongs to the loop.
type readinessWatch struct {
	// conf is the configuration of the last check, and watch was made for it. Both are nil before the first one.
	conf  *config.Config
	watch *preflight.Watch
	// units has systemd's units for watch and inventory. Each check renews it.
	units *systemd.Survey
	// state tests whether the cluster's state can be written to disk. It belongs to the check that is under way.
	state preflight.StateCheck
	// ports are those of the last check, and firewall is what it has found.
	ports    []executor.ServicePort
	firewall api.Firewall
	// inventory and disks outlast a change of the configuration.
	inventory inventoryWatch
	disks     diskWatch
	// checking says that a check is under way. Only one is at a time.
	checking bool
	// stopTimer cancels the next periodic check. It is never nil.
	stopTimer func()
}

// checkNewReadiness checks at once when this node has joined, or has another configuration.
func (h *daemonHost) checkNewReadiness() {
	if h.Core().Config() != h.readiness.conf && h.Core().Ready() {
		h.checkReadiness()
	}
}

// checkNewPorts checks at once if firewalld is running, and the ports to check have changed since the last check.
func (h *daemonHost) checkNewPorts() {
	r := &h.readiness
	if !r.firewall.Running || r.checking {
		return
	}
	if !slices.Equal(r.ports, h.Core().PortsToCheck()) {
		h.checkReadiness()
	}
}

// checkReadiness runs one check outside the loop, and schedules the next. While r.checking is set, the goroutine of
// the check has the watch, r.units and r.state to itself, and no other check begins.
func (h *daemonHost) checkReadiness() {
	r := &h.readiness
	if r.checking {
		return
	}
	r.stopTimer()
	conf, services, name, watch := h.Core().Config(), h.Core().ServicesToCheck(), h.Name(), r.watch
	if conf != r.conf {
		watch = nil // The check makes a new one.
	}
	ports := h.Core().PortsToCheck()
	r.conf, r.ports, r.checking = conf, ports, true
	takeInventories, checkDisks := h.prepareInventories(conf), h.prepareDisks(conf)
	go func() {
		if watch == nil {
			node := h.preflightNode(conf, name, h.quietRunner())
			node.Units = r.units
			watch = preflight.NewWatch(node)
		}
		r.units.Renew()
		nodes, ownNames := namesOfNodes(conf, name)
		firewall := watch.KeepFirewall(h.ctx, ports, ownNames, h.d.Infof)
		found := append(watch.Check(h.ctx, services, nodes), watch.Blocked(ports, firewall)...)
		if len(ports) > 0 && !h.d.Env.InFolder() { // Nodes that run in folders share one machine, and its ports.
			sockets, _ := prober.Listening() // A port counts as occupied only if it is seen to be.
			found = append(found, watch.Occupied(ports, sockets)...)
		}
		unwritable, stillWriting := r.state.Check(h.ctx, h.d.Env, conf.Storage.MaxPause)
		// A full disk fails both the check for free space and the test write, and is reported only once. So far, a
		// lack of space is the only shortfall in found that has no service.
		lacksSpace := slices.ContainsFunc(found, func(x api.Shortfall) bool { return x.Service == "" })
		if !lacksSpace {
			found = append(found, unwritable...)
		}
		inventories := takeInventories()
		for _, x := range inventories.Lacks {
			if slices.Contains(services, x.Service) {
				found = append(found, x)
			}
		}
		disks := checkDisks(found)
		result := executor.ReadinessChecked{
			Shortfalls: disks.shortfalls, Firewall: firewall, Inventories: inventories.Report, Disks: disks.mounted,
		}
		h.d.Loop.Post(func() { h.finishReadinessCheck(watch, result, stillWriting || disks.unfinished) })
	}()
}

// finishReadinessCheck schedules the next check, and gives the result to the core. It runs in the loop. waiting
// says that the test write of the state, or the measurement of a disk, has not returned yet.
func (h *daemonHost) finishReadinessCheck(
	watch *preflight.Watch, result executor.ReadinessChecked, waiting bool,
) {
	r, firewall := &h.readiness, result.Firewall
	if firewall.Fault != "" && firewall.Fault != r.firewall.Fault {
		h.d.Warnf("Cannot check or open the ports of the services: %s", firewall.Fault)
	}
	r.firewall = firewall
	pause := readinessEvery
	// The core also remembers the shortfalls of services that this check had to leave out.
	lacksSomething := len(result.Shortfalls) > 0 || h.Core().Lacks()
	unfinished := waiting || firewall.Fault != ""
	if lacksSomething || unfinished {
		pause = readinessAfterFinding
	}
	r.watch, r.checking = watch, false
	r.stopTimer = h.d.Loop.After(pause, h.checkReadiness)
	h.Step(result)
}

// namesOfNodes returns the name of each node, and the names that the node self has on all its rings.
func namesOfNodes(conf *config.Config, self string) (all, own []string) {
	for _, n := range conf.Nodes {
		all = append(all, n.Name)
		if n.Name == self {
			own = n.Names()
		}
	}
	return all, own
}

// quietRunner returns a runner that logs nothing. The core logs each shortfall once.
func (h *daemonHost) quietRunner() *resourceexec.Runner {
	return &resourceexec.Runner{Env: h.d.Env, Dir: resource.AgentDir, Native: h.runs.runner.Native,
		LookupTTL: agentLookupTTL, Log: func(resourceexec.Job, slog.Level, string) {}}
}
