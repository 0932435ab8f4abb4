// This file shows how the nodes of a service differ, and lets a user accept that. The cluster's status has a
// "remark" for each service whose nodes differ. Texts from the nodes pass through chargePage, which counts them
// towards the size limit of a page.

package luci

import (
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/phrase"
)

const (
	differencesTitle = "Differences Between the Nodes"
	differencesHelp  = "They may change what clients get after a failover. Make the nodes match, or accept them."
)

// remarksCards returns a card with a row for each service whose nodes differ, if there is one.
func (r overviewPages) remarksCards() []*card {
	all := r.scope.state.status.Remarks
	if len(all) == 0 {
		return nil
	}
	c := &card{Title: differencesTitle, Help: differencesHelp, Head: []string{"Service", "Differences"}}
	for _, x := range all[:min(len(all), maxProblems)] {
		c.add(r.scope.link("services", x.Service), cell{Text: r.chargePage(phrase.Clauses(x.Differences))})
	}
	return []*card{c}
}

// differencesCards returns a card with all differences of a service, if it has any.
func (r servicePages) differencesCards(name string) []*card {
	for _, x := range r.scope.state.status.Remarks {
		if x.Service != name {
			continue
		}
		accept := button{
			Label: "Accept", Of: "these differences", Post: r.scope.url("accept-differences", "name", name),
		}
		c := &card{
			Title: differencesTitle, Help: differencesHelp, Head: []string{"Difference"},
			Buttons: r.ifPermitted(access.Configure, accept),
		}
		for _, text := range x.Differences {
			c.add(cell{Text: r.chargePage(text)})
		}
		return []*card{c}
	}
	return nil
}

// acceptDifferences has a node do "haobox service set NAME --accept-differences". It takes effect at once, and does
// not wait among the pending changes.
func (r servicePages) acceptDifferences() error {
	name := r.FormValue("name")
	title := quoted("Accept the differences of "+name, maxQuoted)
	return press(r.scope, service.Set, order[service.Result]{
		title: title, doing: "comparing", button: "Accept", tab: "services", patient: true,
		done: func(service.Result) { r.notify(good, "The differences of %s are accepted.", name) },
	}, service.Edit{
		Name: service.Name{Service: name}, Settings: []service.Setting{{Option: "accept-differences", Value: "true"}},
		ChangeOptions: clusterops.ChangeOptions{Reason: "luci: " + title},
	})
}
