package convert

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/platform/sizelimit"
)

// This file turns Pacemaker's resources into items, the units that later steps put into services.
//
// The CIB is Pacemaker's configuration, and a primitive is a single resource in it. Each element of the CIB goes on a
// list of the import's report: m.kept and m.overridden are for what works as before, m.differs for what changes, and
// m.refuse for what cannot be converted.

// item is something that runs: a primitive, or the promoted role of a clone.
type item struct {
	// res is the primitive, or for a role the clone.
	res  *cib.Resource
	role bool
	// copies is the attribute of cluster.conf that makes a clone: a number or "all". It is "" for an item that runs
	// once.
	copies string
	// scores has the sum of the fixed location scores of each node. A node with a negative one is banned.
	scores []int
	// rules are its rules on node attributes.
	rules []locationRule
	// stopped says that it is not meant to run, and frozen that Pacemaker leaves it alone.
	stopped, frozen bool
	// follows says that it must run with another item of its service. bound says that it depends on something outside
	// its service: a node attribute or another service.
	follows, bound bool
	// after are the items of its service that start before it.
	after []*item
	// awaited says that another service must restart when it does.
	awaited bool
	// dependents are the links from the items that must run with it.
	dependents []link
	// neededOutside says that it, or an item inside it, is needed by one that is not inside it.
	neededOutside bool

	// Later steps set these: the service that the item goes into, and its place in the tree of that service.
	service  *service
	parent   *item
	children []*item
}

// metaAttributes are the known meta attributes of resources. Each has the values that ask for what haobox does anyway,
// and the text that the report gives for any other value. With "*", no value is reported here.
var metaAttributes = func() map[string]fixedOption {
	all := map[string]fixedOption{
		"allow-migrate":   {"false", "it is stopped and started; only a <vm> migrates"},
		"requires":        {"fencing unfencing", "every start waits for quorum and fencing"},
		"multiple-active": {"stop_start", "a node stops what it finds running before it joins"},
		"interleave":      {"true", "an instance waits only for the instances on its own node"},
		"notify":          {"true", "an agent that has the action notify always gets it"},
		"priority":        {"false", "it applies only among services that use capacity"},
		"is-managed":      {"true", `cluster.conf cannot express it: --adopt or "haobox service freeze" sets it`},
		"record-pending":  {same: "*"},
	}
	all["maintenance"] = fixedOption{"false", all["is-managed"].differs}
	for _, name := range strings.Fields(`target-role resource-stickiness migration-threshold failure-timeout promotable
		clone-max clone-node-max promoted-max master-max promoted-node-max master-node-max globally-unique collocated
		ordered clone-min critical allow-unhealthy-nodes description`) {
		all[name] = fixedOption{same: "*"}
	}
	return all
}()

// readItems makes the items of all resources that are not refused.
func (m *importer) readItems() {
	for _, top := range m.Resources {
		if why := refusal(top); why != "" {
			m.refuse(top.Elem, "%s", why)
			continue
		}
		first := len(m.items)
		m.readItem(top)
		if top.Promotable && len(m.items) > first {
			m.addRole(top, m.items[first:])
		}
	}
}

// maxNested is how deeply resources can be nested in cluster.conf, which is how a group keeps its order there. The
// other four levels are <cluster>, <rm>, <service> and <action>.
var maxNested = sizelimit.XMLDepth.Max() - 4

// refusal returns why a resource at the top cannot be converted, or "".
//
// A clone with globally-unique has instances that differ by their numbers. Package cib sets Numbered for such a clone
// if it can expand it into one child for each instance.
func refusal(r *cib.Resource) string {
	perNode := cib.Score(r.Meta.Get("clone-node-max"))
	onlyDevices := !slices.ContainsFunc(r.Primitives(), func(p *cib.Resource) bool { return !p.IsFenceDevice() })
	switch {
	case r.Kind == cib.Bundle:
		return "haobox has no bundles: run the container as a systemd unit, or with ocf:heartbeat:podman"
	case len(r.Primitives()) > maxNested && isChain(r.Primitives()[0].Parent):
		return "cluster.conf cannot nest so many resources: split the group"
	case r.Kind != cib.Clone, onlyDevices, r.Numbered:
		return ""
	case r.Meta.Bool("globally-unique", false): // Package cib could not expand it.
		return "only up to 32 instances of OCF agents without roles can be numbered: make a resource of each"
	case r.Meta.Bool("globally-unique", perNode > 1): // It is not set, and a node may run several instances.
		return "Pacemaker 2 and 3 disagree on whether its instances are numbered: set globally-unique"
	}
	return ""
}

// readItem reports the meta attributes of a resource, and makes an item of each primitive in it.
func (m *importer) readItem(r *cib.Resource) {
	if r.IsFenceDevice() {
		return
	}
	for _, v := range m.effective(r.Meta) {
		if option, fixed := metaAttributes[v.Name]; fixed {
			m.reportFixed(option, v)
		} else {
			m.differs(v.Elem, "left out: haobox has no such option")
		}
	}
	if r.Kind != cib.Primitive {
		for _, v := range slices.Concat(r.Params, r.Utilization) {
			m.overridden(v.Elem) // its members inherit them
		}
		if v, _ := r.Meta.Find("ordered"); r.Kind == cib.Clone && cib.IsTrue(v.Value) {
			m.differs(v.Elem, "instances start at the same time")
		}
		m.kept(r.Elem)
		for _, child := range r.Children {
			m.readItem(child)
		}
		return
	}
	if !m.admit(r) {
		return
	}
	x := m.addItem(&item{res: r, frozen: !r.Meta.Bool("is-managed", true) || r.Meta.Bool("maintenance", false)})
	x.stopped = cib.ParseRole(r.Meta.Get("target-role")) == cib.Stopped
	// An instance of a numbered clone is a unit of its own, and runs once. Any other member of a clone has copies.
	if clone := r.Unit(); clone.Kind == cib.Clone {
		n := cib.Score(cmp.Or(clone.Meta.Get("clone-max"), "INFINITY"))
		x.copies = m.copies(n)
		x.stopped = x.stopped || n <= 0
	}
	m.primitives[r] = x
}

func (m *importer) addItem(x *item) *item {
	x.scores = make([]int, len(m.nodes))
	m.items = append(m.items, x)
	return x
}

// addRole adds the promoted role of a clone.
func (m *importer) addRole(clone *cib.Resource, members []*item) {
	n := cib.Score(cmp.Or(clone.Meta.Get("promoted-max", "master-max"), "1"))
	x := &item{res: clone, role: true, stopped: n <= 0}
	for _, member := range members {
		x.frozen = x.frozen || member.frozen
		x.stopped = x.stopped || cib.ParseRole(member.res.Meta.Get("target-role")) == cib.Unpromoted
	}
	if n > 1 {
		x.copies = m.copies(n)
	}
	m.roles[clone] = m.addItem(x)
	v, _ := clone.Meta.Find("promotable")
	m.differs(cmp.Or(v.Elem, clone.Elem),
		"the role moves when its own score falls below another, whatever the stickiness, and not when another rises")
	if clone.Elem.Name == "master" && m.Doc.Root.Get("validate-with") == "none" {
		m.differs(clone.Elem, "it runs, although Pacemaker 3 ignores a <master> in a CIB without a schema")
	}
}

// copies returns the value of the attribute "copies" for a clone with at most n instances.
func (m *importer) copies(n int) string {
	if n >= len(m.nodes) || n <= 0 {
		return "all"
	}
	return strconv.Itoa(n)
}

// members returns the items of the primitives of a resource, in their order.
func (m *importer) members(r *cib.Resource) (all []*item) {
	for _, p := range r.Primitives() {
		if x := m.primitives[p]; x != nil {
			all = append(all, x)
		}
	}
	return all
}

// end is the member of a group that a constraint on the group is about.
type end bool

const (
	head end = true  // the group gives way or waits: that is its first member
	tail end = false // another resource needs the group: that is all of it, up to its last member
)

// named returns the items that a constraint on r means. promoted says that the constraint names the promoted role. The
// result is empty for a resource that was left out.
func (m *importer) named(r *cib.Resource, promoted bool, which end) []*item {
	if role := m.roles[r.Top()]; promoted && role != nil {
		return []*item{role}
	}
	return m.ends(r, which)
}

// ends returns the items of a resource's primitives. Of a group that is a chain, it returns only the first or the
// last one.
func (m *importer) ends(r *cib.Resource, which end) []*item {
	all := m.members(r)
	switch {
	case r.Numbered:
		all = nil
		for _, instance := range r.Children {
			all = append(all, m.ends(instance, which)...)
		}
		return all
	case len(all) < 2 || !isChain(all[0].res.Parent):
		return all
	case which == head:
		return all[:1]
	}
	return all[len(all)-1:]
}

// isChain reports whether each member of a group runs with and after the one before it.
func isChain(group *cib.Resource) bool {
	return groupOption(group, "ordered") && groupOption(group, "collocated")
}

// groupOption reads an option that a group does not inherit: "ordered" of a clone means something else.
func groupOption(group *cib.Resource, name string) bool {
	v, _ := group.Meta.Find(name)
	isOwn := v.Elem != nil && v.Elem.Parent.Parent == group.Elem // An <nvpair> is in a <meta_attributes>.
	return !isOwn || cib.Bool(v.Value, true)
}

// stickiness returns how much an item wants to stay where it is. The stickiness of a clone does not apply to its
// promoted role.
func (x *item) stickiness() int {
	if x.role {
		return 0
	}
	if x.res.Top().Numbered { // Pacemaker's default for a clone is 1.
		return cib.Score(cmp.Or(x.res.Meta.Get("resource-stickiness"), "1"))
	}
	return cib.Score(x.res.Meta.Get("resource-stickiness"))
}

func (x *item) priority() int { return cib.Score(x.res.Meta.Get("priority")) }

// String names an item in a sentence.
func (x *item) String() string {
	if x.role {
		return "the promotion of " + x.res.ID
	}
	return x.res.ID
}
