package cib

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform/sizelimit"
)

// This file reads Pacemaker's constraints. One constraint can name many resources, through resource sets, tags,
// templates and patterns. It is expanded into one Location for each resource, or one Colocation or Order for each
// pair. If any part of a constraint cannot be read, all of it is left out, and recorded as a Fault.

// Location rates nodes for a resource.
type Location struct {
	// Elem is the constraint.
	Elem     *xmldoc.Element
	Resource *Resource
	Role     Role
	// Rule selects the nodes. For a constraint that names its node, it is a comparison of "#uname".
	Rule Rule
	// Score is what they get, unless ScoreAttribute names the node attribute that has it.
	Score          int
	ScoreAttribute string
}

// Rule is a comparison of a node attribute if Attribute is set. Otherwise it combines Rules.
type Rule struct {
	Attribute, Operation, Value string
	// Type is "string", "number", "integer", "version", or "".
	Type string
	// Any says that one of Rules is enough.
	Any   bool
	Rules []Rule
}

// Colocation says that Dependent runs with Primary, or with a negative score apart from it.
type Colocation struct {
	Elem                       *xmldoc.Element
	Dependent, Primary         *Resource
	DependentRole, PrimaryRole Role
	Score                      int
}

// Order says that an action of Then waits for one of First. The actions are start, stop, promote and demote.
type Order struct {
	Elem                    *xmldoc.Element
	First, Then             *Resource
	FirstAction, ThenAction string
	// Kind is "Mandatory", "Optional" or "Serialize".
	Kind string
	// Symmetrical says that the opposite actions have the opposite order.
	Symmetrical bool
}

// set is a resource_set, or one side of a constraint without sets.
type set struct {
	members    []*Resource
	role       Role
	action     string
	sequential bool
	// elem is the resource_set. Its score, kind and ordering count between its own members. It is nil for a side of a
	// constraint, and then reads as an empty element.
	elem *xmldoc.Element
}

// readConstraints fills Locations, Colocations and Orders. The readers go on after a fault, so whatever a faulty
// constraint has added is cut off again here.
func (c *CIB) readConstraints() {
	for _, e := range c.Configuration.Child("constraints").Elements() {
		faults, locations, colocations, orders := len(c.Faults), len(c.Locations), len(c.Colocations), len(c.Orders)
		switch {
		case e.Child("lifetime") != nil:
			c.fault(e, "it has a lifetime: remove that, or the constraint")
		case e.Name == "rsc_location":
			c.readLocation(e)
		case e.Name == "rsc_colocation":
			c.readColocation(e)
		case e.Name == "rsc_order":
			c.readOrder(e)
		}
		if len(c.Faults) > faults {
			// The new fault may be about a part of the constraint. Repeat it for the whole, which is what gets listed.
			// fault does nothing if the whole has one already.
			c.fault(e, "%s", c.Faults[faults].Text)
			c.Locations, c.Colocations = c.Locations[:locations], c.Colocations[:colocations]
			c.Orders = c.Orders[:orders]
		}
	}
}

// named returns the resources that the ID of a resource, a tag or a template stands for in a constraint.
func (c *CIB) named(constraint *xmldoc.Element, id string) (all []*Resource) {
	switch e := c.elements[id]; {
	case c.resources[id] != nil:
		return []*Resource{c.resources[id]}
	case e != nil && e.Name == "template":
		return slices.DeleteFunc(c.Primitives(), func(r *Resource) bool { return r.Template != id })
	case e != nil && e.Name == "tag":
		for _, ref := range e.ChildrenNamed("obj_ref") {
			if r := c.resources[ref.Get("id")]; r != nil {
				all = append(all, r)
			}
		}
		return all
	}
	c.fault(constraint, "it names %q, which is not a known resource", id)
	return nil
}

// sets returns the resource sets of a constraint.
func (c *CIB) sets(e *xmldoc.Element) (all []set) {
	for _, ref := range e.ChildrenNamed("resource_set") {
		x := c.resolve(ref) // After a fault x is nil, which reads as an empty element.
		s := set{
			role: ParseRole(x.Get("role")), action: cmp.Or(x.Get("action"), "start"),
			sequential: Bool(x.Get("sequential"), true), elem: x,
		}
		for _, member := range x.ChildrenNamed("resource_ref") {
			s.members = append(s.members, c.named(e, member.Get("id"))...)
		}
		if !Bool(x.Get("require-all"), true) && len(s.members) > 1 {
			c.fault(e, "it requires any one resource of a set (require-all=false): name the resource that is needed")
		}
		all = append(all, s)
	}
	return all
}

// pairs calls add for each of a with each of b.
func (c *CIB) pairs(e *xmldoc.Element, a, b []*Resource, add func(x, y *Resource)) {
	if err := sizelimit.CIBPairs.Check(len(c.Colocations) + len(c.Orders) + len(a)*len(b)); err != nil {
		c.fault(e, "its sets are %v", err)
		return
	}
	for _, x := range a {
		for _, y := range b {
			add(x, y)
		}
	}
}

func (c *CIB) readLocation(e *xmldoc.Element) {
	sets := c.sets(e)
	if pattern, has := e.Attr("rsc-pattern"); has {
		sets = []set{{members: c.matching(e, pattern), role: ParseRole(e.Get("role"))}}
	} else if len(sets) == 0 {
		sets = []set{{members: c.named(e, e.Get("rsc")), role: ParseRole(e.Get("role"))}}
	}
	// ratings has one Location for the node and for each rule, so far without a resource. Each resource gets them all.
	var ratings []Location
	if node, has := e.Attr("node"); has {
		named := Rule{Attribute: "#uname", Operation: "eq", Value: node}
		ratings = []Location{{Rule: named, Score: Score(e.Get("score"))}}
	}
	for _, ref := range e.ChildrenNamed("rule") {
		x := c.resolve(ref)
		l := Location{Rule: c.readRule(e, x, 0), Score: Score(x.Get("score"))}
		if !x.Has("score") {
			l.ScoreAttribute = x.Get("score-attribute")
		}
		if x.Has("role") {
			l.Role = ParseRole(x.Get("role"))
		}
		ratings = append(ratings, l)
	}
	for _, s := range sets {
		for _, r := range s.members {
			for _, l := range ratings {
				l.Elem, l.Resource, l.Role = e, r, cmp.Or(l.Role, s.role)
				c.Locations = append(c.Locations, l)
			}
		}
	}
}

// matching returns the resources at the top whose IDs match a pattern, or with "!" in front do not.
func (c *CIB) matching(e *xmldoc.Element, pattern string) []*Resource {
	pattern, not := strings.CutPrefix(pattern, "!")
	re, err := regexp.CompilePOSIX(pattern)
	if err != nil {
		c.fault(e, "its pattern cannot be read: %v", err)
		return nil
	}
	return slices.DeleteFunc(slices.Clone(c.Resources), func(r *Resource) bool { return re.MatchString(r.ID) == not })
}

const (
	// maxRuleDepth bounds the nesting of rules, which references can make endless. Ours: people use two levels.
	maxRuleDepth = 4
	// maxRuleParts bounds the parts of a rule that has nested rules, because references multiply them on each level.
	maxRuleParts = 16
)

// readRule reads the rule e of a constraint. e is nil after a broken reference, and then reads as an empty element.
func (c *CIB) readRule(constraint, e *xmldoc.Element, depth int) Rule {
	rule := Rule{Any: e.Get("boolean-op") == "or"}
	mayNest := depth < maxRuleDepth && len(e.Elements()) <= maxRuleParts
	for _, x := range e.Elements() {
		switch {
		case x.Name == "rule" && mayNest:
			rule.Rules = append(rule.Rules, c.readRule(constraint, c.resolve(x), depth+1))
		case x.Name == "date_expression":
			c.fault(constraint, `it depends on the date: remove it, for example with "pcs resource clear"`)
		case x.Name != "expression" || x.Get("attribute") == "":
			c.fault(constraint, "its rule has a <%s> that cannot be read: simplify the rule", x.Name)
		case cmp.Or(x.Get("value-source"), "literal") != "literal" || strings.Contains(x.Get("attribute"), "%"):
			c.fault(constraint, "its rule takes a name or value from the resource: use a literal value")
		default:
			rule.Rules = append(rule.Rules, Rule{
				Attribute: x.Get("attribute"), Operation: x.Get("operation"), Value: x.Get("value"),
				Type: x.Get("type"),
			})
		}
	}
	return rule
}

// readColocation expands sets. Within one, each resource depends on the one before it, or with ordering="listed" on
// the one after it. Of two sets, the earlier one depends on the later one.
func (c *CIB) readColocation(e *xmldoc.Element) {
	if name := e.Get("node-attribute"); name != "" && name != "#uname" {
		c.fault(e, "it relates nodes by their attribute %s: give both resources a rule on that attribute", name)
	}
	score, sets := Score(e.Get("score")), c.sets(e)
	if len(sets) == 0 {
		sets = []set{
			{members: c.named(e, e.Get("rsc")), role: ParseRole(e.Get("rsc-role"))},
			{members: c.named(e, e.Get("with-rsc")), role: ParseRole(e.Get("with-rsc-role"))},
		}
	}
	relate := func(a, b set, dependents, primaries []*Resource, score int) {
		c.pairs(e, dependents, primaries, func(x, y *Resource) {
			c.Colocations = append(c.Colocations, Colocation{
				Elem: e, Dependent: x, Primary: y, DependentRole: a.role, PrimaryRole: b.role, Score: score,
			})
		})
	}
	for i, s := range sets {
		members, innerScore := slices.Clone(s.members), Score(cmp.Or(s.elem.Get("score"), e.Get("score")))
		if s.elem.Get("ordering") == "listed" {
			slices.Reverse(members)
		}
		for k := 1; s.sequential && k < len(members); k++ {
			before := members[k-1 : k]
			if innerScore < 0 { // Being apart is not transitive, so each member must avoid all earlier ones.
				before = members[:k]
			}
			relate(s, s, members[k:k+1], before, innerScore)
		}
		// To be apart, each member must avoid each member of the other set. To be together, it is enough to join the
		// ends of the two chains.
		if i > 0 && score < 0 {
			relate(sets[i-1], s, sets[i-1].members, s.members, score)
		} else if i > 0 {
			relate(sets[i-1], s, sets[i-1].first(), s.last(), score)
		}
	}
}

// first returns the members that begin a set: all, unless it is sequential.
func (s set) first() []*Resource {
	if s.sequential {
		return s.members[:min(1, len(s.members))]
	}
	return s.members
}

// last returns the members that end a set.
func (s set) last() []*Resource {
	if s.sequential {
		return s.members[max(len(s.members)-1, 0):]
	}
	return s.members
}

// orderKind reads a kind in any case. What is not known is mandatory.
func orderKind(text string) string {
	return cmp.Or(map[string]string{"optional": "Optional", "serialize": "Serialize"}[strings.ToLower(text)],
		"Mandatory")
}

// readOrder expands sets. Within a sequential one, each resource waits for the one before it. Of two sets, the
// beginning of the later one waits for the end of the earlier one.
func (c *CIB) readOrder(e *xmldoc.Element) {
	kind := e.Get("kind")
	scoresZero := e.Has("score") && Score(e.Get("score")) == 0
	if kind == "" && scoresZero {
		kind = "Optional"
	}
	sets := c.sets(e)
	if len(sets) == 0 {
		action := cmp.Or(e.Get("first-action"), "start")
		sets = []set{
			{members: c.named(e, e.Get("first")), action: action},
			{members: c.named(e, e.Get("then")), action: cmp.Or(e.Get("then-action"), action)},
		}
	}
	relate := func(a, b set, first, then []*Resource, kind string) {
		symmetrical := Bool(e.Get("symmetrical"), true) && kind != "Serialize"
		c.pairs(e, first, then, func(x, y *Resource) {
			c.Orders = append(c.Orders, Order{
				Elem: e, First: x, Then: y, FirstAction: a.action, ThenAction: b.action,
				Kind: kind, Symmetrical: symmetrical,
			})
		})
	}
	for i, s := range sets {
		for k := 1; s.sequential && k < len(s.members); k++ {
			relate(s, s, s.members[k-1:k], s.members[k:k+1], orderKind(cmp.Or(s.elem.Get("kind"), kind)))
		}
		if i > 0 {
			relate(sets[i-1], s, sets[i-1].last(), s.first(), orderKind(kind))
		}
	}
}
