package executor

import (
	"cmp"

	"github.com/haobox/haobox/applets/rgmanager/inventorydiff"
	"github.com/haobox/haobox/internal/api"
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

// InventoryView returns what this node needs to take the inventories of some services: the reports of the other nodes,
// and which of the services are running here.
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

// addDifferences sets api.Service.Differences. A clone, which runs on several nodes, is listed once for each instance,
// and only the first one gets them.
func (rr *reporter) addDifferences(services []api.Service) {
	reports, done := rr.inventories(), map[string]bool{}
	if len(reports) < 2 {
		return // There is nothing to compare.
	}
	for i := range services {
		service := &services[i]
		name := service.ConfiguredName() // For an instance, this is the name of its clone.
		// definition is nil for a service that this node's cluster.conf lacks.
		definition := cmp.Or(rr.conf.tree[service.Name], rr.conf.tree[name])
		if definition != nil && !done[name] {
			service.Differences = reports.Of(name).Remarks(definition.AcceptedDifferences())
			done[name] = true
		}
	}
}
