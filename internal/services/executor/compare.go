package executor

import (
	"cmp"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/services/inventorydiff"
)

// This file gives access to the inventories in the replicated state. An inventory describes what the application of a
// service consists of on one node: its units, accounts, packages and configuration files. The status shows where the
// nodes differ.

// inventories returns what the working members have reported about their applications.
func (rr *reporter) inventories() inventorydiff.Reports {
	all := inventorydiff.Reports{}
	for _, n := range rr.st.Nodes {
		if n.Alive() && n.Readiness.Inventories.Digest != "" {
			all[n.Name] = n.Readiness.Inventories
		}
	}
	return all
}

// InventoryView returns what this node needs to take the inventories of some services.
func (rr *reporter) InventoryView(services []string) inventorydiff.View {
	v := inventorydiff.View{Others: rr.inventories(), Started: map[string]bool{}}
	delete(v.Others, rr.st.NodeName(rr.self.Node))
	for _, name := range services {
		if rr.readiness.runsHere(rr.st.Records[name]) {
			v.Started[name] = true
		}
	}
	return v
}

// addDifferences sets api.Service.Differences. Of a clone's instances, only the first gets them.
func (rr *reporter) addDifferences(services []api.Service) {
	reports, done := rr.inventories(), map[string]bool{}
	if len(reports) < 2 {
		return
	}
	for i := range services {
		g := &services[i]
		name := g.ConfiguredName()
		if top := cmp.Or(rr.conf.tree[g.Name], rr.conf.tree[name]); top != nil && !done[name] {
			g.Differences = reports.Of(name).Remarks(top.AcceptedDifferences())
			done[name] = true
		}
	}
}
