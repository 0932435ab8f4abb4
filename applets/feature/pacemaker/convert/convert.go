// Package convert turns a Pacemaker configuration into a cluster.conf, and accounts for each of its elements.
//
// To account for an element means to put it on one of the three lists of the report: same, differs, or refused.
//
// The CIB is Pacemaker's configuration in XML, and a primitive is a single resource in it.
//
// The package only computes: the caller reads the files. docs/guides/pacemaker.md has the mapping, and
// docs/design.md the rules.
//
//	convert.go   the steps, and the check of the result
//	report.go    the three lists
//	cluster.go   properties, nodes and corosync.conf
//	fencing.go   fence devices and levels
//	item.go      what can run: a primitive, or the promoted role of a clone
//	location.go  scores of nodes, and rules on their attributes
//	rule.go      rules on several attributes
//	service.go   which items share a service, and how they are nested
//	instance.go  numbered clones
//	relation.go  colocations and orders between services
//	recovery.go  what follows a failure
//	gap.go       the differences that the check can see
//	agent.go     the element of a primitive
//	calls.go     agents' calls of Pacemaker's tools that would fail
package convert

import (
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Options has what the import needs besides the CIB. The zero value is fine.
type Options struct {
	// Corosync is the text of corosync.conf, or nil.
	Corosync []byte
	// Native asks for haobox's own agents where they do the same job.
	Native bool
	// OCF returns the metadata of an agent, or nil if it is not installed. If OCF itself is nil, no metadata are
	// read, and no agent is reported as missing.
	OCF func(resource.OCFAgent) *resource.Rule
	// Script returns the file of an agent, or nil if it is not installed. If Script itself is nil, no file is read.
	Script func(resource.OCFAgent) []byte
}

// Result is a cluster.conf, and the account of it.
type Result struct {
	// Conf is the text of the file, with the passwords of fence devices. It lacks what was refused.
	Conf []byte
	// Rows has at least one entry for each element of the configuration, in the order of the files.
	Rows []Row
	// Members says where each primitive has gone, by its ID. Fence devices are not among them.
	Members map[string]Member
	// Frozen has the services that Pacemaker does not manage, as "service:name". Standby has the names of the nodes
	// that are on standby. cluster.conf can say neither.
	Frozen, Standby []string
	// Missing has the agents that Options.OCF does not know, as "provider:type".
	Missing []string

	// announced has the known differences in behaviour, and items the things that can run. Announcement uses both.
	announced []announcement
	items     []*item
}

// Member is the place of a primitive in cluster.conf. Both names are "type:name".
type Member struct{ Service, Resource string }

// importer holds the state of one import.
type importer struct {
	*cib.CIB
	// ledger has the methods same, differs and refuse, which put an element on a list of the report.
	ledger
	opt    Options
	result Result
	// nodes are the members of corosync. Each list of scores has an entry for each node, in this order.
	nodes []*cib.Node
	// items are in the order of the file. primitives and roles find them by their primitive or clone.
	items             []*item
	primitives, roles map[*cib.Resource]*item
	services          []*service
	// serviceAt has the index of each of services, by its ID.
	serviceAt map[string]int
	// together are the links between the items that must run together.
	together []link
	// pings are the primitives that set a node attribute by pinging, by the name of that attribute.
	pings map[string][]*cib.Resource
	// domains has the name of each failover domain that was written, by all else that its element says.
	domains map[string]string
	// priorities are the different priorities of the items, the lowest first.
	priorities []int
	// names has the names of the services, in lower case.
	names map[string]bool
	// agents caches the results of Options.OCF.
	agents map[resource.OCFAgent]*resource.Rule
	// unserved has the calls of each agent that would fail.
	unserved map[resource.OCFAgent][]string
}

// Import converts a configuration. What it cannot convert is in the rows, so it has no error.
func Import(c *cib.CIB, opt Options) *Result {
	m := &importer{
		CIB: c, opt: opt, ledger: newLedger(), names: map[string]bool{},
		primitives: map[*cib.Resource]*item{}, roles: map[*cib.Resource]*item{},
		agents: map[resource.OCFAgent]*resource.Rule{}, result: Result{Members: map[string]Member{}},
		unserved: map[resource.OCFAgent][]string{}, serviceAt: map[string]int{}, domains: map[string]string{},
		pings: map[string][]*cib.Resource{},
	}
	for _, f := range c.Faults {
		m.refuse(f.Elem, "%s", f.Text)
	}
	root := m.cluster()
	m.fencing(root)
	m.readItems()
	m.locations()
	m.formServices()
	m.relate()
	if len(m.services) > 0 {
		m.writeServices(root.Add("rm"))
	}
	m.bans()
	m.result.items = m.items
	m.rest()
	root.Note = "Imported from Pacemaker. The comments name the elements of its CIB."
	m.result.Conf = layout.Write(root)
	m.validate(m.result.Conf)
	m.result.Rows = m.rows(c.Configuration)
	if m.result.Refused() {
		root.Note += "\n     INCOMPLETE: the import has refused some of them. Do not use this file as it is."
		m.result.Conf = layout.Write(root)
	}
	return &m.result
}

// layout is that of the file that is written.
var layout = xmldoc.Layout{Indent: "  ", Width: 120}

// validate turns what the validator says of the result into rows. So a file without refusals is a valid one.
func (m *importer) validate(text []byte) {
	doc, err := config.Parse("cluster.conf", text)
	if err != nil {
		m.addRow(Row{Verdict: Refused, What: "cluster.conf", Text: err.Error()})
		return
	}
	for _, issue := range config.Validate(doc, config.Options{OCF: m.agent}).Issues {
		if issue.Level == finding.Bad {
			m.addRow(Row{Verdict: Refused, What: "cluster.conf " + issue.Path, Text: issue.Message()})
		}
	}
}

// rest accounts for the parts of a configuration that hold no resources. A setting in a template or among the defaults
// may be overridden everywhere, and so have no effect. overridden lists it as the same; the resources on which it does
// have an effect may say more about it.
func (m *importer) rest() {
	for _, e := range m.Configuration.Child("constraints").ChildrenNamed("rsc_ticket") {
		m.refuse(e, "haobox has no tickets: make one cluster of the sites, or remove the constraint")
	}
	for _, e := range m.Configuration.Child("resources").ChildrenNamed("template") {
		m.same(e, "expanded where it is used")
		e.Walk(m.overridden)
	}
	for _, e := range m.Configuration.Child("tags").Elements() {
		m.same(e, "expanded where it is used")
	}
	for _, e := range m.Configuration.Child("acls").Elements() {
		m.differs(e, `left out: manage access with "haobox security trust"`)
	}
	for _, e := range m.Configuration.Child("alerts").Elements() {
		m.differs(e, "left out: programs of <alert> get other variables; "+
			"see /usr/share/doc/haobox/guides/monitoring.md")
	}
	for _, v := range append(m.ResourceDefaults, m.OpDefaults...) {
		m.overridden(v.Elem)
	}
}
