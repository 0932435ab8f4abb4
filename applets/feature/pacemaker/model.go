package pacemaker

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// This file has the model of the exported services, and writes it in three formats: the methods pcs and crm write the
// commands of those tools, and the methods cib write XML.

// model is what Pacemaker gets besides the fencing. It uses Pacemaker's terms: a primitive is a single resource, and
// the CIB is the configuration as XML.
type model struct {
	properties  args
	nodes       []node
	parts       []*part
	locations   []location
	colocations []colocation
	orders      []order
}

// args are names with their values, in order.
type args []config.Arg

// add appends a value unless it is empty.
func (all *args) add(name, value string) {
	if value != "" {
		*all = append(*all, config.Arg{Name: name, Value: value})
	}
}

type node struct {
	name                    string
	id                      int
	attributes, utilization args
}

// part is a resource that constraints can name: a primitive, a group, or a clone of one of these.
type part struct {
	members []*primitive
	// group and clone are ids, or "".
	group, clone string
	// meta belongs to the clone, or else to the group.
	meta               args
	promotable, notify bool
}

func (p *part) id() string { return cmp.Or(p.clone, p.inner()) }

// inner returns the id of what a clone would hold.
func (p *part) inner() string { return cmp.Or(p.group, p.members[0].id) }

func (p *part) memberIDs() (all []string) {
	for _, m := range p.members {
		all = append(all, m.id)
	}
	return all
}

type primitive struct {
	// agent is CLASS:TYPE or ocf:PROVIDER:TYPE.
	id, agent                 string
	params, meta, utilization args
	operations                []operation
}

type operation struct {
	name  string
	attrs args
	// level is OCF_CHECK_LEVEL.
	level int
}

// words returns the attributes and the parameters in one list, as pcs and crm take them.
func (o operation) words() args { return slices.Concat(o.attrs, o.params()) }

// params returns the parameters that the operation gives its agent.
func (o operation) params() (all args) {
	if o.level > 0 {
		all.add("OCF_CHECK_LEVEL", strconv.Itoa(o.level))
	}
	return all
}

// location is a location constraint. It has either a node or a rule.
type location struct {
	id, resource, role, node string
	score                    int
	rule                     rule
}

type rule struct {
	// join is "and" or "or" if there are several tests.
	join  string
	tests []expression
}

type expression struct{ attribute, operation, typ, value string }

type colocation struct {
	id, resource, role, with, withRole string
	score                              int
	// influence is "false" if the resource has no say in where the other one runs, or "".
	influence string
}

func (c colocation) element(constraints *xmldoc.Element) *xmldoc.Element {
	return add(constraints, "rsc_colocation", "id", c.id, "rsc", c.resource, "rsc-role", c.role,
		"with-rsc", c.with, "with-rsc-role", c.withRole, "score", scoreText(c.score), "influence", c.influence)
}

// event is one side of an order: a resource, and the name of its action. The name is always written, because Pacemaker
// would otherwise use the action of the first side for the second one too.
type event struct{ resource, name string }

type order struct {
	id          string
	first, then event
	kind        string
	symmetrical bool
}

// ids are the ids of a CIB that are in use.
type ids map[string]bool

// claim reserves and returns the first of the names that is free. If none is, it tries the last one with "-2", "-3"
// and so on. It replaces what XML forbids in an id.
func (taken ids) claim(names ...string) string {
	for i := 0; ; i++ {
		id := strings.Map(func(r rune) rune {
			if isAlphanumeric(r) || strings.ContainsRune("-.", r) {
				return r
			}
			return '_'
		}, names[min(i, len(names)-1)])
		if id == "" || id[0] < 'A' { // An id must not begin with a digit, a hyphen or a dot.
			id = "_" + id
		}
		if i >= len(names) {
			id += "-" + strconv.Itoa(i-len(names)+2)
		}
		if !taken[id] {
			taken[id] = true
			return id
		}
	}
}

// line writes a command. It leaves out empty words.
func line(b *strings.Builder, words ...string) {
	b.WriteString(strings.Join(slices.DeleteFunc(words, func(w string) bool { return w == "" }), " ") + "\n")
}

// section returns a keyword and values for the shell, or "" if there are no values.
func section(keyword string, list args) string {
	if len(list) == 0 {
		return ""
	}
	for _, a := range list {
		keyword += " " + quote(a.Name, a.Value)
	}
	return strings.TrimPrefix(keyword, " ")
}

// optional returns NAME=VALUE, or "" without a value.
func optional(name, value string) string {
	if value == "" {
		return ""
	}
	return quote(name, value)
}

// text returns the rule for the shell. compare writes an operation with its type, which pcs and crm do differently.
func (r rule) text(compare func(operation, typ string) string) string {
	var all []string
	for _, e := range r.tests {
		switch {
		case e.value == "":
			all = append(all, e.operation+" "+shellWord(e.attribute))
		case e.typ == "":
			all = append(all, shellWord(e.attribute)+" "+e.operation+" "+shellWord(e.value))
		default:
			all = append(all, shellWord(e.attribute)+" "+compare(e.operation, e.typ)+" "+shellWord(e.value))
		}
	}
	return strings.Join(all, " "+r.join+" ")
}

// pcs writes the model as commands of pcs.
func (m *model) pcs(b *strings.Builder) {
	command := func(start string, list args) {
		if len(list) > 0 {
			line(b, section(start, list))
		}
	}
	command("pcs property set", m.properties)
	for _, n := range m.nodes {
		command("pcs node attribute "+n.name, n.attributes)
		command("pcs node utilization "+n.name, n.utilization)
	}
	for _, p := range m.parts {
		b.WriteString("\n")
		for _, r := range p.members {
			line(b, "pcs resource create", r.id, shellWord(r.agent), "--no-default-ops", section("", r.params),
				section("meta", r.meta), operations(r.operations))
			command("pcs resource utilization "+r.id, r.utilization)
		}
		if p.group != "" {
			line(b, "pcs resource group add", p.group, strings.Join(p.memberIDs(), " "))
		}
		if p.clone != "" {
			line(b, "pcs resource clone", p.inner(), p.clone, section("meta", p.meta))
		} else if p.group != "" {
			command("pcs resource meta "+p.group, p.meta)
		}
	}
	m.separateConstraints(b)
	for _, l := range m.locations {
		if l.node != "" { // "location add" would take an id, but pcs 0.11 and 0.12 want its score in different ways
			line(b, "pcs constraint location", l.resource, "prefers", l.node+"="+scoreText(l.score))
			continue
		}
		text := l.rule.text(func(operation, typ string) string { return operation + " " + typ })
		line(b, "pcs constraint location", l.resource, "rule", "constraint-id="+l.id, optional("role", l.role),
			"score="+scoreText(l.score), text)
	}
	for _, c := range m.colocations {
		line(b, "pcs constraint colocation add", c.role, c.resource, "with", c.withRole, c.with,
			"score="+scoreText(c.score), optional("influence", c.influence), "id="+c.id)
	}
	for _, o := range m.orders {
		line(b, "pcs constraint order", o.first.name, o.first.resource, "then", o.then.name, o.then.resource,
			"kind="+o.kind, "symmetrical="+strconv.FormatBool(o.symmetrical), "id="+o.id)
	}
}

// separateConstraints writes an empty line if constraints follow.
func (m *model) separateConstraints(b *strings.Builder) {
	if len(m.locations)+len(m.colocations)+len(m.orders) > 0 {
		b.WriteString("\n")
	}
}

// operations returns the end of a command of pcs or crm, with a line for each operation.
func operations(all []operation) string {
	var lines []string
	for _, o := range all {
		lines = append(lines, "\\\n    "+section("op "+o.name, o.words()))
	}
	return strings.Join(lines, " ")
}

// crm writes the model as commands of crmsh. It fails for a parameter that cannot be written for crmsh.
func (m *model) crm(b *strings.Builder) error {
	if len(m.properties) > 0 {
		line(b, section("crm configure property", m.properties))
	}
	for _, n := range m.nodes {
		for _, a := range n.attributes {
			line(b, "crm node attribute", n.name, "set", shellWord(a.Name), shellWord(a.Value))
		}
		for _, a := range n.utilization {
			line(b, "crm node utilization", n.name, "set", shellWord(a.Name), a.Value)
		}
	}
	for _, p := range m.parts {
		if err := p.crm(b); err != nil {
			return err
		}
	}
	m.separateConstraints(b)
	score := func(n int) string { return strings.Replace(scoreText(n), "INFINITY", "inf", 1) + ":" }
	inRole := func(id, role string) string { return strings.TrimSuffix(id+":"+role, ":") }
	for _, l := range m.locations {
		if l.node != "" {
			line(b, "crm configure location", l.id, l.resource, score(l.score), l.node)
			continue
		}
		line(b, "crm configure location", l.id, l.resource, "rule", optional("$role", l.role), score(l.score),
			l.rule.text(func(operation, typ string) string { return typ + ":" + operation }))
	}
	for _, c := range m.colocations {
		if c.influence != "" { // crmsh 4.4 and 5.0 have no word for it
			var text strings.Builder
			writeXML(&text, c.element(xmldoc.NewElement("constraints")), 0)
			line(b, "crm configure xml", shellWord(strings.TrimSpace(text.String())))
			continue
		}
		line(b, "crm configure colocation", c.id, score(c.score), inRole(c.resource, c.role),
			inRole(c.with, c.withRole))
	}
	for _, o := range m.orders {
		line(b, "crm configure order", o.id, o.kind+":", o.first.resource+":"+o.first.name,
			o.then.resource+":"+o.then.name, "symmetrical="+strconv.FormatBool(o.symmetrical))
	}
	return nil
}

func (p *part) crm(b *strings.Builder) error {
	b.WriteString("\n")
	for _, r := range p.members {
		params := slices.Clone(r.params)
		for i, a := range params {
			v, err := crmWord(a.Value)
			if err != nil {
				return fmt.Errorf("resource %s: %s: %w", r.id, a.Name, err)
			}
			params[i].Value = v
		}
		line(b, "crm configure primitive", r.id, shellWord(r.agent), section("params", params),
			section("meta", r.meta), section("utilization", r.utilization), operations(r.operations))
	}
	meta := section("meta", p.meta)
	switch members := strings.Join(p.memberIDs(), " "); {
	case p.group != "" && p.clone != "":
		line(b, "crm configure group", p.group, members)
	case p.group != "":
		line(b, "crm configure group", p.group, members, meta)
	}
	if p.clone != "" {
		line(b, "crm configure clone", p.clone, p.inner(), meta)
	}
	return nil
}

// add appends an element. attrs are pairs of a name and a value. It leaves out attributes without a value, except in
// an <nvpair>.
func add(parent *xmldoc.Element, name string, attrs ...string) *xmldoc.Element {
	var kept []string
	for pair := range slices.Chunk(attrs, 2) {
		if pair[1] != "" || name == "nvpair" {
			kept = append(kept, pair...)
		}
	}
	return parent.Append(xmldoc.NewElement(name, kept...))
}

// values appends a set of <nvpair> to parent, unless list is empty. name is that of the set, such as meta_attributes.
func (taken ids) values(parent *xmldoc.Element, name, id string, list args) {
	if len(list) == 0 {
		return
	}
	set := add(parent, name, "id", taken.claim(id))
	for _, a := range list {
		add(set, "nvpair", "id", taken.claim(id+"-"+a.Name), "name", a.Name, "value", a.Value)
	}
}

// cib adds the model to a <configuration> that has <resources>. The sets of the cluster and of the nodes have
// Pacemaker's own ids, so that they are merged into those that are there.
func (m *model) cib(root *xmldoc.Element, taken ids) {
	// Pacemaker 3.0.2 prefers the second name, and older releases ignore it.
	fencing := args{{Name: "stonith-enabled", Value: "true"}, {Name: "fencing-enabled", Value: "true"}}
	taken.values(add(root, "crm_config"), "cluster_property_set", "cib-bootstrap-options",
		append(fencing, m.properties...))
	child := func(name string) *xmldoc.Element {
		if e := root.Child(name); e != nil {
			return e
		}
		return add(root, name)
	}
	for _, n := range m.nodes {
		id := strconv.Itoa(n.id)
		e := add(child("nodes"), "node", "id", id, "uname", n.name)
		taken.values(e, "instance_attributes", "nodes-"+id, n.attributes)
		taken.values(e, "utilization", "nodes-"+id+"-utilization", n.utilization)
	}
	for _, p := range m.parts {
		p.cib(child("resources"), taken)
	}
	for _, l := range m.locations {
		l.cib(child("constraints"), taken)
	}
	for _, c := range m.colocations {
		c.element(child("constraints"))
	}
	for _, o := range m.orders {
		add(child("constraints"), "rsc_order", "id", o.id, "first", o.first.resource, "first-action", o.first.name,
			"then", o.then.resource, "then-action", o.then.name, "kind", o.kind,
			"symmetrical", strconv.FormatBool(o.symmetrical))
	}
}

func (p *part) cib(resources *xmldoc.Element, taken ids) {
	e := resources
	for _, wrapper := range [][2]string{{"clone", p.clone}, {"group", p.group}} {
		if name, id := wrapper[0], wrapper[1]; id != "" {
			e = add(e, name, "id", id)
			if id == p.id() {
				taken.values(e, "meta_attributes", id+"-meta_attributes", p.meta)
			}
		}
	}
	for _, r := range p.members {
		class, typ, _ := strings.Cut(r.agent, ":")
		provider := ""
		if class == "ocf" {
			provider, typ, _ = strings.Cut(typ, ":")
		}
		primitive := add(e, "primitive", "id", r.id, "class", class, "provider", provider, "type", typ)
		taken.values(primitive, "instance_attributes", r.id+"-instance_attributes", r.params)
		taken.values(primitive, "meta_attributes", r.id+"-meta_attributes", r.meta)
		taken.values(primitive, "utilization", r.id+"-utilization", r.utilization)
		list := add(primitive, "operations")
		for _, o := range r.operations {
			id := taken.claim(r.id + "-" + o.name)
			attrs := []string{"id", id, "name", o.name}
			for _, a := range o.attrs {
				attrs = append(attrs, a.Name, a.Value)
			}
			taken.values(add(list, "op", attrs...), "instance_attributes", id+"-params", o.params())
		}
	}
}

func (l location) cib(constraints *xmldoc.Element, taken ids) {
	if l.node != "" {
		add(constraints, "rsc_location", "id", l.id, "rsc", l.resource, "node", l.node, "score", scoreText(l.score))
		return
	}
	r := add(add(constraints, "rsc_location", "id", l.id, "rsc", l.resource), "rule", "id", taken.claim(l.id+"-rule"),
		"role", l.role, "score", scoreText(l.score), "boolean-op", l.rule.join)
	for _, e := range l.rule.tests {
		add(r, "expression", "id", taken.claim(l.id+"-expression"), "attribute", e.attribute,
			"operation", e.operation, "type", e.typ, "value", e.value)
	}
}
