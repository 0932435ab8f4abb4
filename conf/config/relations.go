// This file checks what services say about nodes and about each other in cluster.conf. A "clone" is a service with the
// attribute copies, which has an instance on several nodes. A "role" is a service with <promote>, which promotes the
// instance of a clone on its node. A "condition" is a word of require, prefer or prefer_at_start. Services that name
// each other form a graph, which must have no cycle.
//
// A plain Node is a machine, while a resource.Node is a service or a resource in the tree of services. Its Instances
// is 0 for an ordinary service, and negative for copies="all". A resource is "synchronous" if it is a replicated
// database whose standby rgmanager chooses. With "central processing", scripts place the services instead of
// rgmanager.

package config

import (
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// notCentral are the attributes of a service that central processing would ignore.
var notCentral = slices.Concat([]string{"copies"}, resource.ConstraintNames(), []string{resource.AttrOnStandby})

// isNone is the lookup for FullName that knows no service, so that a bare name gets the type "service".
func isNone(string) bool { return false }

// nodeAttributes checks the capacity and the attributes of each node, which the placement of services refers to. No
// fault of these keeps a node from joining.
func (v *validator) nodeAttributes(c *Config) {
	for _, n := range c.Nodes {
		_, err := resource.ParseAmounts(n.Capacity)
		if err != nil {
			v.err(n.Elem, "capacity", `%s: write amounts such as capacity="memory=64 cpu=8"`, clip(err.Error()))
		}
		list := n.Elem.ChildrenNamed("attribute")
		for _, e := range list {
			name := e.Get("name")
			valid := resource.IsAttributeName(name) && !strings.Contains(name, ":")
			if name != "" && !valid {
				v.err(e, "name", `%q is not the name of an attribute: use up to %d letters, digits and "-_.#"`,
					clip(name), resource.MaxAttributeName)
			}
			if len(e.Get("value")) > resource.MaxAttributeValue {
				v.err(e, "value", "the value is longer than %d bytes", resource.MaxAttributeValue)
			}
		}
		forDuplicates(list, func(e *xmldoc.Element) string { return e.Get("name") }, func(e, first *xmldoc.Element) {
			v.err(e, "name", "attribute %s of node %s is already defined in line %d",
				clip(e.Get("name")), n.Name, lineOf(first))
		})
	}
}

// edge says that a service names another one, which must therefore get its node first.
type edge struct {
	from, to *resource.Node
	// attr is the attribute that names it, or "" for a <promote>.
	attr string
}

// relationChecker checks what services say about each other.
type relationChecker struct {
	*validator
	conf   *Config
	set    *resource.Set
	byName map[string]*resource.Node
	edges  map[*resource.Node][]edge
	// promotes has the first <promote> that names each service.
	promotes map[*resource.Node]*resource.Node
}

func (v *validator) relations(c *Config, set *resource.Set) {
	v.nodeAttributes(c)
	k := relationChecker{validator: v, conf: c, set: set, byName: make(map[string]*resource.Node, len(set.Tree)),
		edges: map[*resource.Node][]edge{}, promotes: map[*resource.Node]*resource.Node{}}
	for _, n := range set.Tree {
		k.byName[n.ID()] = n
	}
	for _, n := range set.Tree {
		r := set.Relations(n)
		k.syntax(n)
		k.central(n)
		k.names(n, r)
		k.opposites(n, r)
		k.fits(n, r.Uses)
		if r.Instances != 0 {
			k.clone(n)
		}
		n.All(func(x *resource.Node) {
			if x.Promotes() != "" {
				k.promote(n, x, len(r.Promotes))
			}
		})
	}
	for _, n := range set.Tree {
		k.synchronous(n)
	}
	k.cycles()
}

// syntax reports the values that cannot be parsed, which Set.Relations silently leaves out.
func (k *relationChecker) syntax(n *resource.Node) {
	copies := n.Get("copies")
	const countBits = 15 // This allows up to 32767 instances.
	number, err := strconv.ParseUint(copies, 10, countBits)
	isCount := err == nil && number > 0
	valid := copies == "" || copies == "all" || isCount
	if !valid {
		k.add(finding.Bad, n.Elem, "copies", "not a valid number of instances",
			"all, or a positive integer", copies)
	}
	if word, legal := n.Get(resource.AttrOnStandby), resource.Choices(resource.AttrOnStandby); word != "" &&
		!slices.Contains(legal, word) {
		k.add(finding.Bad, n.Elem, resource.AttrOnStandby, "invalid action for a node on standby",
			strings.Join(legal, ", "), word)
	}
	if _, err := resource.ParsePorts(n.Get(resource.AttrOpenPorts)); err != nil {
		k.err(n.Elem, resource.AttrOpenPorts, "%v", err)
	}
	if _, err := resource.ParseExclusions(n.Get(resource.AttrCompareExclude)); err != nil {
		k.err(n.Elem, resource.AttrCompareExclude, "%v", err)
	}
	if _, err := resource.ParseDiskWarning(n.Get(resource.AttrDiskWarning)); err != nil {
		k.err(n.Elem, resource.AttrDiskWarning, "%v", err)
	}
	k.set.Constraints(n, func(a resource.ConstraintAttr, err error) {
		if a.Allowed != "" {
			k.add(finding.Bad, n.Elem, a.Name, clip(err.Error()), a.Allowed)
		} else {
			k.err(n.Elem, a.Name, "%s: %s", clip(err.Error()), a.Advice)
		}
	})
}

// central refuses what central processing would ignore.
func (k *relationChecker) central(n *resource.Node) {
	i := slices.IndexFunc(notCentral, func(attr string) bool { return n.Get(attr) != "" })
	if k.conf.RM.CentralProcessing && i >= 0 {
		k.err(n.Elem, notCentral[i], "%s does not work with central_processing of rm: remove one of the two",
			notCentral[i])
	}
}

// names checks that the services exist that n names, and notes the edges to them.
func (k *relationChecker) names(n *resource.Node, r resource.Relations) {
	check := func(attr, name string) {
		target := k.byName[name]
		switch {
		case target == nil && attr == "depend":
			k.err(n.Elem, attr, "depends on %q, which does not exist", clip(name))
		case target == nil:
			k.err(n.Elem, attr, "%s refers to %q, which does not exist", attr, clip(name))
			// n can run without the other service, so the error is marked as one that does not keep n from running.
			if attr != "require" {
				k.markIgnored()
			}
		case attr != "prefer_at_start": // That one imposes no order on the services, so it cannot close a cycle.
			k.edges[n] = append(k.edges[n], edge{n, target, attr})
		}
	}
	for _, name := range r.Depend {
		check("depend", name)
	}
	for _, name := range r.After {
		check("after", name)
	}
	eachCondition(r, func(attr string, c resource.Condition) {
		if c.Service != "" {
			check(attr, c.Service)
		}
	})
}

func eachCondition(r resource.Relations, visit func(attr string, c resource.Condition)) {
	for _, c := range r.Require {
		visit("require", c)
	}
	for _, c := range r.Prefer {
		visit("prefer", c)
	}
	for _, c := range r.PreferAtStart {
		visit("prefer_at_start", c)
	}
}

// opposites finds conditions that exclude each other.
func (k *relationChecker) opposites(n *resource.Node, r resource.Relations) {
	seen := map[resource.Condition]string{}     // It has the attribute of the service in which each condition stands.
	required := map[string]resource.Condition{} // It has the required value of each node attribute.
	eachCondition(r, func(attr string, c resource.Condition) {
		opposite := c
		opposite.Not = !c.Not
		needsValue := attr == "require" && !c.Not && c.Value != ""
		other, has := required[c.Attribute]
		needsOtherValue := has && other != c
		switch {
		case seen[opposite] != "" && attr == "require":
			k.err(n.Elem, attr, "no node can meet both %s and %s: remove one", opposite, c)
		case needsValue && needsOtherValue:
			k.err(n.Elem, attr, "no node can meet both %s and %s: remove one", other, c)
		case seen[opposite] != "":
			k.warn(n.Elem, attr, "%s has no effect after %s in %s: remove one", c, opposite, seen[opposite])
		}
		seen[c] = attr
		if needsValue {
			required[c.Attribute] = c
		}
	})
}

// allowed returns the nodes that the failover domain of a service allows.
func (k *relationChecker) allowed(n *resource.Node) []Node {
	return slices.DeleteFunc(slices.Clone(k.conf.Nodes), func(x Node) bool { return !k.set.Allows(n, x.Name) })
}

// fits checks that some node has room for the service while it runs nothing else.
func (k *relationChecker) fits(n *resource.Node, uses []resource.Amount) {
	if len(uses) == 0 {
		return
	}
	nodes := k.allowed(n)
	for _, node := range nodes {
		capacity, _ := resource.ParseAmounts(node.Capacity) // nodeAttributes reports the error.
		tooMuch := func(u resource.Amount) bool {
			return u.Count > 0 && !slices.ContainsFunc(capacity, func(c resource.Amount) bool {
				return c.Name == u.Name && c.Count >= u.Count
			})
		}
		if !slices.ContainsFunc(uses, tooMuch) {
			return
		}
	}
	if len(nodes) > 0 {
		k.err(n.Elem, "uses", "%s can never start: no node that may run it has the capacity %q; "+
			"anything not listed in a node's capacity counts as 0", n.ID(), clip(n.Get("uses")))
	}
}

// clone checks a service that has the attribute "copies".
func (k *relationChecker) clone(n *resource.Node) {
	if n.Service().Exclusive > 0 {
		k.err(n.Elem, "exclusive", `a clone cannot be exclusive: remove the attribute "copies" or "exclusive"`)
	}
	if nodes := len(k.allowed(n)); n.Instances() > nodes {
		k.warn(n.Elem, "copies",
			"each node runs at most one instance, and only %d may run %s: it can never have %d instances",
			nodes, n.ID(), n.Instances())
	}
	for _, node := range k.conf.Nodes {
		if other := k.byName[resource.InstanceName(n.ID(), node.Name)]; other != nil {
			k.err(other.Elem, "name", "%s is the name of the instance of %s on %s: rename this service",
				other.ID(), n.ID(), node.Name)
		}
	}
	if n.Instances() == 1 {
		return
	}
	n.All(func(x *resource.Node) {
		switch typ := x.Resource.Rule.Type; {
		case typ == "ip" || typ == "vm":
			k.err(x.Elem, "",
				"%s would be on several nodes at once, because %s is a clone: move it to a service that is not",
				x.ID(), n.ID())
		case x.Traits().SharedDisk && x.Traits().SingleWriter:
			k.warn(x.Elem, "", "all instances of %s use %s at the same time: "+
				"that destroys the data unless every node has its own disk", n.ID(), x.ID())
		}
	})
}

// promote checks the <promote> p, which is one of count in the service role.
func (k *relationChecker) promote(role, p *resource.Node, count int) {
	name := p.Promotes()
	target := k.byName[name]
	switch {
	case target == nil:
		k.err(p.Elem, "", "promotes %q, which does not exist", clip(name))
		return
	case k.promotes[target] != nil:
		k.secondPromote(p.Elem, name, k.promotes[target].Elem)
		return
	}
	k.promotes[target] = p
	k.edges[role] = append(k.edges[role], edge{role, target, ""})
	all := target.Promotables()
	synchronous := slices.IndexFunc(all, (*resource.Node).Synchronous)
	switch {
	case target.Get("copies") == "":
		k.err(p.Elem, "", `%s is not a clone, so it cannot be promoted: add copies="all" to it`, name)
	case len(all) == 0:
		k.err(p.Elem, "",
			"%s has nothing to promote: it needs a postgres resource, or an ocf resource whose agent has roles", name)
	case synchronous >= 0 && role.Instances() != 0:
		k.err(role.Elem, "copies", "%s has only one primary, so the service that promotes it cannot be a clone",
			all[synchronous].ID())
	case synchronous >= 0 && count > 1:
		k.err(p.Elem, "", "%s needs a service with only this promote: give the others a service of their own",
			all[synchronous].ID())
	}
	if synchronous >= 0 {
		return
	}
	// OCF agents do the promotion, so each one whose metadata is known must have that action.
	for _, x := range all {
		a, named := resource.ParseOCFAgent(x.Get("agent"))
		if x.Resource.Rule.Type != "ocf" || !named {
			continue
		}
		promotes := func(a resource.Action) bool { return a.Name == resource.ActionPromote }
		if agent := k.ocfAgent(a); agent != nil && !slices.ContainsFunc(agent.Actions, promotes) {
			k.err(x.Resource.Elem, "", `%s promotes %s, but %s has no promote action: add promotable="0"`,
				role.ID(), x.ID(), x.Get("agent"))
		}
	}
}

func (v *validator) secondPromote(e *xmldoc.Element, service string, first *xmldoc.Element) {
	v.err(e, "", "line %d already promotes %s: only one promote may name a service", lineOf(first), clip(service))
}

// synchronous checks the resources of a service whose standby rgmanager chooses.
func (k *relationChecker) synchronous(n *resource.Node) {
	var x *resource.Node
	n.All(func(y *resource.Node) {
		if x == nil && y.Synchronous() {
			x = y
		}
	})
	if x == nil {
		return
	}
	for _, node := range x.Remote() {
		if k.conf.Node(node) == nil {
			k.err(x.Elem, "remote", "%s has the remote node %q, which is not in the cluster; correct the name", x.ID(),
				clip(node))
		}
	}
	others := slices.DeleteFunc(n.Promotables(), func(y *resource.Node) bool { return y == x })
	switch {
	case n.Get("copies") == "":
		k.err(x.Elem, "", `%s is replicated, so its service needs copies="all"; `+
			"for one server on a shared disk, use postgres-8", x.ID())
	case n.Instances() > 0: // copies is a number, and not "all".
		k.err(n.Elem, "copies", `%s keeps its data on each node, so it needs copies="all"; `+
			"choose the nodes with a restricted failover domain", x.ID())
	case k.promotes[n] == nil:
		k.err(x.Elem, "", `nothing promotes %s, so it never has a primary: add a service with <promote service=%q/>`,
			x.ID(), n.Resource.Name())
	case len(others) > 0:
		k.err(others[0].Elem, "", `%s cannot be promoted together with %s: `+
			`move it into another service, or give an ocf promotable="0"`, others[0].ID(), x.ID())
	}
}

// cycles reports services that name each other in a circle, each service once. It is a depth-first search, in which
// way holds the edges from the starting point to the present service.
func (k *relationChecker) cycles() {
	var way []edge
	at := map[*resource.Node]int{} // It has the index in way of each service's outgoing edge.
	done, reported := map[*resource.Node]bool{}, map[*resource.Node]bool{}
	var visit func(n *resource.Node)
	visit = func(n *resource.Node) {
		switch i, onWay := at[n]; {
		case done[n]:
			return
		case onWay && reported[n]:
			return
		case onWay:
			reported[n] = true
			k.cycle(way[i:])
			return
		}
		at[n] = len(way)
		for _, e := range k.edges[n] {
			way = append(way, e)
			visit(e.to)
			way = way[:len(way)-1]
		}
		done[n] = true
	}
	for _, n := range k.set.Tree {
		visit(n)
	}
}

// cycle reports the cycle that these edges form. The text names at most the first few services.
func (v *validator) cycle(way []edge) {
	const shown = 8
	plain := !slices.ContainsFunc(way, func(e edge) bool { return e.attr != "depend" })
	text := way[0].from.ID()
	for i, e := range way {
		if i == shown-1 {
			text += " -> ..."
			break
		}
		switch {
		case plain:
			text += " -> " + e.to.ID()
		case e.attr == "":
			text += " -(promote)-> " + e.to.ID()
		default:
			text += " -(" + e.attr + ")-> " + e.to.ID()
		}
	}
	if plain {
		v.err(way[0].from.Elem, "depend", "dependency cycle: %s: none of them can start", text)
		return
	}
	v.err(way[0].from.Elem, way[0].attr, "cycle: %s: one of them must choose its node first; "+
		"remove one of these, or use prefer_at_start", text)
}
