// This file says which services the clients lack because of an incident. An incident is one cause with all the
// problems that follow from it. Its Down lists those services, and its outage says so in words, or is "" without any.

package statuspage

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

// whyDown returns the problems for which the clients of a service get no answer, as indexes into the problems of the
// page, the likeliest first. A service that is started and merely not monitored has none, because unknown is not down.
func (g *grouping) whyDown(row ServiceRow) (found []int) {
	serves := func(c Instance) bool { return c.Started() && c.Health.State != api.HealthFailing }
	if slices.ContainsFunc(row.Instances, serves) || row.State == api.ServiceMigrating.String() {
		return nil
	}
	names := []string{row.Name}
	for _, c := range row.Instances {
		names = append(names, c.Name)
	}
	started := row.State == api.ServiceStarted.String()
	for _, name := range names {
		if started {
			found = append(found, g.find(name, KindUnhealthy, resource.ProblemCommitsWait)...)
		} else {
			found = append(found, g.outage(name)...)
		}
	}
	if !started && row.Level == finding.Bad { // These problems name no service.
		found = append(found, g.first(KindNoQuorum, KindWaitPerson)...)
	}
	return found
}

// downText returns "web is down" or "3 services are down". Without quorum, they may be running in another part of the
// cluster.
func (p *Page) downText(services []string) string {
	text := fmt.Sprintf("%d services are down", len(services))
	if len(services) == 1 {
		text = services[0] + " is down"
	}
	if !p.Quorate {
		return text + " here"
	}
	return text
}

// headline returns the Headline of an incident that is complete otherwise.
func (g *grouping) headline(x Incident) string {
	var unfenced []string
	for _, p := range x.Problems {
		fencingFailed := p.Kind == KindNodeUnfenced && g.faultOf(p) != nil
		if x.Fault != nil && fencingFailed {
			unfenced = append(unfenced, p.Object)
		}
	}
	cause := x.Cause.Text
	if unfenced != nil {
		cause = phrase.Names(unfenced) + " cannot be fenced (" + cause + ")"
	}
	subject, _, _ := strings.Cut(x.Cause.Object, "@") // An instance of a service is named SERVICE@NODE.
	switch {
	case len(x.Down) > 1:
		return g.downText(x.Down) + " (" + phrase.Names(x.Down) + "): " + cause
	case len(x.Down) == 1 && x.Down[0] != subject: // Otherwise the text of the cause names that service.
		return g.downText(x.Down) + ": " + cause
	}
	return cause
}

// addLastErrors adds the errors that explain the problems of the page.
func (p *Page) addLastErrors(st *api.Status) {
	if len(st.LastErrors) == 0 {
		return
	}
	troubled := map[string]bool{}
	for _, x := range p.Problems {
		troubled[x.Object] = troubled[x.Object] || x.Level == finding.Bad
	}
	for _, e := range st.LastErrors {
		if !troubled[e.Name()] || e.Text == "" {
			continue
		}
		if g := st.Service(e.Service); g != nil && e.Explains(g) {
			p.LastErrors = append(p.LastErrors, e)
		}
	}
}

// lastError returns the error of the service that is the cause of an incident. What a service has written says nothing
// about a node that is gone, or about a lack of quorum.
func (g *grouping) lastError(x Incident) api.LastError {
	for _, e := range g.LastErrors {
		if e.Name() == x.Cause.Object && x.Level == finding.Bad {
			return e
		}
	}
	return api.LastError{}
}

// Title says in one line which services are down, and why. Unlike Headline, it always says "down" if any is, and it
// has the application's own error, so it is only for those who may see LastError.
func (x Incident) Title() string {
	e := x.LastError
	switch {
	case e.Text != "" && slices.Equal(x.Down, []string{e.Name()}):
		return x.outage + " after an error on " + e.Node + `: "` + e.Text + `"`
	case e.Text != "" && x.outage != "":
		return x.outage + ": " + e.String()
	case e.Text != "":
		return e.String()
	case strings.HasPrefix(x.Headline, x.outage):
		return x.Headline
	}
	// x.Down is not empty here: without it, outage is "", and the switch has returned. The headline begins with the
	// name of the service, which the title should not repeat.
	if rest, is := strings.CutPrefix(x.Headline, x.Down[0]+" "); is {
		return x.outage + ": it " + rest
	}
	return x.outage + ": " + strings.TrimPrefix(x.Headline, x.Down[0]+": ")
}
