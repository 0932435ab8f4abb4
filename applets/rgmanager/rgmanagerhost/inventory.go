//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/applets/rgmanager/inventory"
	"github.com/haobox/haobox/applets/rgmanager/preflight"
	"github.com/haobox/haobox/applets/rgmanager/rivals"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/cluster/localnode"
)

// An inventory describes what the application of a service consists of on this node: its units, accounts, packages and
// configuration files. This file takes the inventories as a part of each check of readiness, so that the status can
// show where the nodes differ. The "loop" is the one goroutine that may use the core.

// inventoryWatch is the part of readinessWatch that lets the nodes be compared. It needs no lock: only one check of
// readiness runs at a time, and round, conf and services are used only in the loop.
type inventoryWatch struct {
	// packages answers questions about installed packages. The preflights, which test a node for a service, share it.
	packages inventory.Packages
	// watch takes the inventories. It is nil before the first check.
	watch *inventory.Watch
	// round is the input of the last check. Its View has the other nodes' reports, and the services that run here.
	round inventory.Round
	// conf is the configuration from which the applications of round were taken.
	conf *config.Config
	// services are the services that have an application. It is nil if none has.
	services []string
	// fault is why the last check has failed, or "". It keeps one fault from being logged twice in a row.
	fault string
}

// checkNewInventories begins a check at once if another node has reported something new, or if an application has
// started or stopped here.
func (h *daemonHost) checkNewInventories() {
	w := &h.readiness.inventory
	if w.services != nil && !w.round.View.Equal(h.Core().InventoryView(w.services)) {
		h.checkReadiness()
	}
}

// prepareInventories runs in the loop, and collects what a check needs from the core. It returns the function that
// takes this node's inventories, which the goroutine of the check calls outside the loop.
func (h *daemonHost) prepareInventories(conf *config.Config) func() inventory.Outcome {
	w := &h.readiness.inventory
	if w.watch == nil {
		node := rivals.ThisNode(h.d.Env, h.Name())
		node.Units = h.readiness.units
		w.watch = inventory.NewWatch(inventory.NewCollector(node, &w.packages))
	}
	if w.conf != conf {
		w.conf, w.services = conf, nil
		w.round.Applications, w.round.Points = preflight.Applications(conf, h.Resources())
		for _, a := range w.round.Applications {
			w.services = append(w.services, a.Service)
		}
	}
	w.round.View = h.Core().InventoryView(w.services)
	round := w.round // The goroutine gets a copy.
	return func() inventory.Outcome {
		if round.Applications != nil {
			round.Secret = localnode.Secret(h.d.Env, conf)
		}
		out := w.watch.Check(h.ctx, round)
		if out.Fault != "" && out.Fault != w.fault {
			h.d.Warnf("Cannot compare this node with the others: %s", out.Fault)
		}
		w.fault = out.Fault
		return out
	}
}
