//go:build linux

package rgmanagerhost

import (
	"github.com/haobox/haobox/internal/cluster/localnode"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/services/inventory"
	"github.com/haobox/haobox/internal/services/preflight"
	"github.com/haobox/haobox/internal/services/rivals"
)

// An inventory describes what the application of a service consists of on this node: its units, accounts, packages and
// configuration files. This file takes the inventories as a part of each check of readiness, so that the status can
// show where the nodes differ. The "loop" is the one goroutine that may use the core.

// inventoryWatch is the part of readinessWatch that lets the nodes be compared.
type inventoryWatch struct {
	// packages are shared with the preflights.
	packages inventory.Packages
	// watch is nil before the first check.
	watch *inventory.Watch
	// round is that of the last check, which has used conf. services names its applications.
	round    inventory.Round
	conf     *config.Config
	services []string
	// fault is the last one that was logged. It belongs to the check that is under way.
	fault string
}

// checkNewInventories checks at once when another node reports something new, or an application has come or gone.
func (h *daemonHost) checkNewInventories() {
	w := &h.readiness.inventory
	if w.services != nil && !w.round.View.Equal(h.Core().InventoryView(w.services)) {
		h.checkReadiness()
	}
}

// prepareInventories returns a function that takes this node's inventories outside the loop.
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
	round := w.round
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
