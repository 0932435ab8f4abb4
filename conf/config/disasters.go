// This file warns of a cluster that is spread over several sites or hosts, and still would not survive the loss of one
// of them. Package whatif works out what would happen. A "disaster" is the loss of a site, of a host with its guests,
// or of the link to a site. A "gap" is one reason why the cluster would not survive it.

package config

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/conf/whatif"
)

// Disasters returns the answers about each site, host and link of the cluster when it is healthy. Of the services it
// knows only on which nodes they may run, because the scheduler is out of this package's reach.
func (c *Config) Disasters() []whatif.Answer { return c.disasters(c.Outline()) }

func (c *Config) disasters(set *resource.Set) []whatif.Answer {
	confined := func(d whatif.Departure) whatif.Forecast { return c.confinedTo(set, d.Nodes) }
	return whatif.Cluster{Layout: c.Layout(), Schedule: confined}.AskDisasters()
}

// confinedTo returns a gap for each service that may run only on nodes that are among those given.
func (c *Config) confinedTo(set *resource.Set, nodes []string) (f whatif.Forecast) {
	isElsewhere := func(n string) bool { return !slices.Contains(nodes, n) }
	for _, top := range set.Tree {
		places := c.Places(set, top)
		if places != nil && !slices.ContainsFunc(places, isElsewhere) {
			f.Gaps = append(f.Gaps, whatif.Gap{
				Topic: whatif.OfService, Service: top.ID(), Remedy: "allow it to run in another location too",
				Text: strings.TrimPrefix(top.ID(), "service:") + " may run only on " + strings.Join(places, ", "),
			})
		}
	}
	return f
}

// Places returns the nodes that the failover domain of a service and its required attributes allow. An attribute
// that no node has in cluster.conf rules none out, because it is set while the cluster runs.
func (c *Config) Places(set *resource.Set, top *resource.Node) (names []string) {
	transient := func(name string) bool {
		return !slices.ContainsFunc(c.Nodes, func(n Node) bool { _, has := n.attribute(name); return has })
	}
	// A malformed condition is left out here. The validator reports it.
	required := set.Constraints(top, func(resource.ConstraintAttr, error) {}).Require
	for _, n := range c.Nodes {
		rulesOut := func(x resource.Condition) bool {
			// A condition about another service, or about a transient attribute, may yet come to hold.
			isFixed := x.Service == "" && !slices.ContainsFunc(x.Attributes(), transient)
			return isFixed && !x.Holds(n.attribute)
		}
		if set.Allows(top, n.Name) && !slices.ContainsFunc(required, rulesOut) {
			names = append(names, n.Name)
		}
	}
	return names
}

func (n Node) attribute(name string) (value string, set bool) {
	if name == resource.NodeNameAttribute {
		return n.Name, true
	}
	if i := slices.IndexFunc(n.Attributes, func(a Arg) bool { return a.Name == name }); i >= 0 {
		return n.Attributes[i].Value, true
	}
	return "", false
}

// LayoutWarnings returns the texts of the warnings that the validator gives under the name "site-lost".
func (c *Config) LayoutWarnings() (texts []string) {
	for _, a := range c.layoutGaps(c.Outline()) {
		texts = append(texts, "the cluster "+a.Clause())
	}
	return texts
}

// layoutGaps returns an answer for each gap of a cluster whose nodes are spread over sites or hosts. A gap that
// several kinds of disaster share, such as the loss of a site and that of its host, is given only for the first kind.
func (c *Config) layoutGaps(set *resource.Set) []whatif.Answer {
	var all []whatif.Answer
	for _, a := range c.disasters(set) {
		if !c.Spread(a) {
			continue
		}
		for _, gap := range a.Gaps {
			givenForOtherKind := slices.ContainsFunc(all, func(o whatif.Answer) bool {
				return o.Event.Kind != a.Event.Kind && o.Gaps[0] == gap // Each answer in all has exactly one gap.
			})
			if !givenForOtherKind {
				single := a
				single.Gaps = []whatif.Gap{gap}
				all = append(all, single)
			}
		}
	}
	return whatif.Merge(all)
}

// Spread reports whether the layout suggests that the cluster is meant to survive the event of an answer: some node is
// known to be at another place, or the nodes can move between the members of an SSI cluster.
func (c *Config) Spread(a whatif.Answer) bool {
	if a.Gap(whatif.OfSpread, whatif.OfState) != nil {
		return false // No member would be left, or it is not known where the nodes run.
	}
	return slices.ContainsFunc(c.Nodes, func(n Node) bool {
		if slices.Contains(a.Event.Nodes, n.Name) {
			// The event hits n. With several addresses of z/VM, n may also run on another member of its SSI cluster.
			return a.Event.Kind == whatif.HostLoss && len(c.ZVMAddresses(n)) > 1
		}
		// The event spares n. That means something only if a site or a fence device tells where n is.
		return n.NamedSite() != "" || slices.ContainsFunc(n.Devices(), func(d Device) bool { return c.Agent(d) != "" })
	})
}

// siteLost warns of each gap, at its service if it is about one, and otherwise at <clusternodes>.
func (p *pitfallFinder) siteLost(warn warnFunc) {
	for _, a := range p.layoutGaps(p.set) {
		at := p.Doc.Root.Child("clusternodes")
		if top := p.set.ByID(a.Gaps[0].Service); top != nil {
			at = top.Elem
		}
		warn(at, "", "the cluster %s", a.Clause())
	}
}
