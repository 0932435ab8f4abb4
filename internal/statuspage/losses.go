// This file adds to the page what the cluster would survive now. A "promise" is the answer of package whatif about the
// loss of one member, site, host or link. A "gap" is a reason why the cluster would not survive that loss.

package statuspage

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/shell"
)

// System says whether the cluster would survive the loss of a z/VM system or another host now, with all its guests.
type System struct {
	// Hypervisor is its kind. It is empty for z/VM.
	Hypervisor string `json:"hypervisor,omitempty"`
	// Name is the address of its server. A member of an SSI cluster has the name of its LPAR, or all
	// addresses of the cluster if a node does not say where it runs.
	Name string `json:"name"`
	// Nodes are the members of our cluster that run on it.
	Nodes []string `json:"nodes"`
	// CannotLose says why the cluster would not survive. It is empty if it would.
	CannotLose string `json:"cannot_lose,omitempty"`
	// Condition completes "it survives if". It is empty if the way in which the system fails does not matter.
	Condition string `json:"condition,omitempty"`
}

// maxGaps bounds the gaps of a promise on a page. Our choice: thousands of services may have the same one.
const maxGaps = 10

// PromisedEvents returns the events that a page has promises about: the loss of each member, and the disasters.
func PromisedEvents(c whatif.Cluster) (all []whatif.Event) {
	for _, name := range slices.Sorted(maps.Keys(c.States)) {
		if !c.States[name].Offline {
			all = append(all, whatif.Event{Kind: whatif.NodeLoss, Nodes: []string{name}})
		}
	}
	return append(all, c.Disasters()...)
}

// judgeLosses adds the promises, and the fields that sum them up.
func (p *Page) judgeLosses(f Facts) {
	c := f.Cluster()
	cannotLose, losses := map[string]string{}, map[string]whatif.Answer{}
	caution := c.StandbyCaution()
	if caution != "" && p.Quorate {
		p.addProblem(finding.Warning, KindStandbyQuorum, "", caution, "")
	}
	for _, e := range PromisedEvents(c) {
		// Each event has at least one node, and all its nodes come from f.Status. A NodeLoss has exactly one.
		a := whatif.Ask(c, e)
		if e.Kind == whatif.NodeLoss {
			losses[e.Nodes[0]] = a
		}
		// losses keeps the whole answer. The page gets only the first gaps, and the indirect effects, which are those
		// on the services of other nodes.
		a.Gaps = a.Gaps[:min(len(a.Gaps), maxGaps)]
		a.Effects = slices.DeleteFunc(slices.Clone(a.Effects), func(x whatif.Effect) bool { return !x.Indirect })
		p.Promises = append(p.Promises, a)
		switch {
		case e.Kind == whatif.HostLoss:
			p.addSystem(a, f.layoutOf(*f.Status.Node(e.Nodes[0])).Hypervisor)
		case e.Kind == whatif.NodeLoss && a.Survives:
			p.CanLose = append(p.CanLose, e.Nodes[0])
		case e.Kind == whatif.NodeLoss:
			cannotLose[e.Nodes[0]] = a.Why()
		}
	}
	for i := range p.Nodes {
		row := &p.Nodes[i]
		// A sketch is a status from another source than our daemons, and says nothing about fencing.
		row.Proven = !f.sketch && f.unfenceable(row.Name) == ""
		row.CannotLose = cannotLose[row.Name]
	}
	p.DiskCaution, p.RaceWay = diskCaution(c, f.Disk), f.Domain.RaceWay
	p.StopCaution = stopCaution(f.Status.Services)
	p.judgeSuspects(f, losses)
	p.judgeUnexplained(f, c, losses)
}

// diskCaution returns a warning if the quorum disk decides a split, and might favor a member that clients cannot
// reach. It returns "" if qdiskd notices that by itself. Of the members in d.LinkOnly, qdiskd sees only the state of
// the link, and of those in d.Unwatched it sees nothing.
func diskCaution(c whatif.Cluster, d *api.DiskStatus) string {
	if d == nil || !c.DiskDecides() {
		return ""
	}
	names := func(ids []int) string {
		var all []string
		for _, n := range c.Nodes {
			if slices.Contains(ids, n.ID) {
				all = append(all, n.Name)
			}
		}
		return strings.Join(all, " or ")
	}
	fault, why := "loses its network but keeps its link", "qdiskd hears no router on "+names(d.LinkOnly)
	if len(d.Unwatched) > 0 {
		fault, why = "loses its network", "qdiskd reports no link on "+names(d.Unwatched)
	}
	switch {
	case len(d.Unwatched) == 0 && len(d.LinkOnly) == 0:
		return ""
	case c.Arbiter.Heuristics:
		return "If a node " + fault + ", the failover depends on the heuristics of the quorum disk."
	}
	return "If a node " + fault + ", the failover needs a heuristic for the quorum disk: " + why + "; see qdisk(5)."
}

// stopCaution names the services that do not fail over if their node stays up but cannot stop them, or returns "".
func stopCaution(services []api.Service) string {
	var names []string
	for _, g := range services {
		if g.NeedsPersonAfterFailedStop && g.State != api.ServiceDisabled {
			names = append(names, shortName(g.Name))
		}
	}
	if len(names) == 0 {
		return ""
	}
	which := names[0]
	if len(names) > 1 {
		which += fmt.Sprintf(" (and %d more)", len(names)-1)
	}
	return fmt.Sprintf(`%s would not fail over if its disk hung or its stop failed; change that with `+
		`"haobox service set %s hardrecovery=1 stop_timeout=%d".`,
		which, shell.Word(names[0]), resource.UsualStopTimeout)
}

func (p *Page) addSystem(a whatif.Answer, hypervisor string) {
	s := System{Name: a.Event.Name, Nodes: a.Event.Nodes, CannotLose: a.Why(), Condition: a.Condition()}
	if hypervisor == whatif.ZVM {
		p.Systems = append(p.Systems, s)
		return
	}
	s.Hypervisor = hypervisor
	p.Hosts = append(p.Hosts, s)
}

// SystemLosses says in sentences whether the cluster survives the loss of each site, host and link. If the cluster
// cannot even lose a single node, the list is empty, unless cluster.conf names sites.
func (p *Page) SystemLosses() (lines []string) {
	named := slices.ContainsFunc(p.Promises, func(a whatif.Answer) bool { return a.Event.Kind == whatif.SiteLoss })
	if len(p.CanLose) == 0 && !named {
		return nil
	}
	ofNode := func(a whatif.Answer) bool { return a.Event.Kind == whatif.NodeLoss }
	for _, a := range whatif.Merge(slices.DeleteFunc(slices.Clone(p.Promises), ofNode)) {
		name := p.notServing()
		if name != "" && a.Survives {
			a.Conditions = append([]string{name + " is serving again"}, a.Conditions...)
		}
		lines = append(lines, a.Sentence())
	}
	return lines
}

// lossCondition returns ", if ..." if the promise about any node has a condition, and otherwise "".
func (p *Page) lossCondition() string {
	for _, a := range p.Promises {
		if a.Event.Kind == whatif.NodeLoss && a.Condition() != "" {
			return ", if " + a.Condition()
		}
	}
	return ""
}

// lossRemedy returns what to do about a service that is the reason why a node cannot be lost, or "".
func (p *Page) lossRemedy(why string) string {
	for _, a := range p.Promises {
		if gap := a.Gap(whatif.OfService); gap != nil && gap.Text == why {
			return gap.Remedy
		}
	}
	return ""
}

// CheckLoss checks that the cluster would survive the sudden loss of a node.
func (p *Page) CheckLoss(node string) error {
	if slices.Contains(p.CanLose, node) {
		return nil
	}
	why := "it is not online"
	for _, n := range p.Nodes {
		if n.Name == node {
			why = cmp.Or(n.CannotLose, why)
		}
	}
	return fmt.Errorf("the cluster cannot lose %s: %s", node, why)
}
