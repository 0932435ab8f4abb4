// This file converts location rules that test several node attributes. A rule of Pacemaker is a single test, or an
// "and" or "or" of rules. It becomes one condition of cluster.conf, for an item: a primitive or a promoted role.
// m.same and m.differs put the constraint on a list of the import's report.
//
// Rule.Any is true for an "or". The "subjects" of a rule are its attributes that can change while the cluster runs.

package convert

import (
	"slices"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/cib"
)

// combination is what a part of a rule has become.
type combination struct {
	condition resource.Condition
	// constant says that the part has the same answer everywhere and always, and holds is that answer.
	constant, holds bool
	// exceptions have the values for which the condition gives the other answer, as "NAME is VALUE".
	exceptions []string
}

// convertCombinedRule gives an item the condition that is equivalent to a rule on several attributes. It reports false
// if there is no such condition.
func (m *importer) convertCombinedRule(x *item, l cib.Location, rule cib.Rule) bool {
	c, found := m.combine(rule)
	if !found {
		return false
	}
	if c.constant && !c.holds {
		m.same(l.Elem, "no effect, because its rule matches no node")
		return true
	}
	// A rule that matches every node has no condition, and a condition cannot take its score from an attribute.
	if c.constant || l.ScoreAttribute != "" {
		return false
	}
	// The condition may be too long, or have a comma in a value.
	if _, err := resource.ParseConditions(c.condition.String()); err != nil {
		return false
	}
	x.rules = append(x.rules, locationRule{c.condition, l.Score, l.Elem})
	for _, text := range c.exceptions {
		m.differs(l.Elem, "it may give the opposite answer where %s", text)
	}
	return true
}

// combine converts a rule. The tests of one attribute are taken together, if one condition can say them all.
// found is false if some test has no equivalent condition.
func (m *importer) combine(rule cib.Rule) (c combination, found bool) {
	names := slices.Compact(slices.Sorted(slices.Values(rule.Attributes())))
	if len(subjects(rule)) == 0 { // It tests only what never changes, such as the name of the node.
		return m.ofNodes(rule), true
	}
	if len(names) == 1 && isTestable(names[0]) {
		condition, except, found := m.conditionFor(rule, names[0])
		switch {
		case found && except != "":
			return combination{condition: condition, exceptions: []string{names[0] + " is " + except}}, true
		case found:
			return combination{condition: condition}, true
		}
	}
	// A single group would be the same rule again, and the recursion would not end. So take its parts one by one.
	parts := byAttribute(rule)
	if len(parts) == 1 {
		parts = rule.Rules
	}
	var conditions []resource.Condition
	for _, part := range parts {
		converted, found := m.combine(part)
		// A true part decides an "or", and a false one an "and". Any other constant can be left out.
		decides := converted.constant && converted.holds == rule.Any
		switch {
		case !found, decides:
			return converted, found
		case !converted.constant:
			conditions = append(conditions, converted.condition)
			c.exceptions = append(c.exceptions, converted.exceptions...)
		}
	}
	if len(conditions) == 0 {
		// Either all parts are constants that decide nothing, or there are no parts. The latter is a single test for
		// which no condition was found above.
		return combination{constant: true, holds: !rule.Any}, len(parts) > 0
	}
	needsAll := !rule.Any
	c.condition = resource.Combine(needsAll, conditions)
	return c, true
}

// byAttribute returns the parts of a rule, with those joined that test the same attributes.
func byAttribute(rule cib.Rule) (all []cib.Rule) {
	for _, part := range rule.Rules {
		i := slices.IndexFunc(all, func(r cib.Rule) bool { return slices.Equal(subjects(r), subjects(part)) })
		if i < 0 {
			i = len(all)
			all = append(all, cib.Rule{Any: rule.Any})
		}
		all[i].Rules = append(all[i].Rules, part)
	}
	return all
}

// ofNodes converts a rule that only selects nodes. It names those that are selected, or the others if they are fewer.
func (m *importer) ofNodes(rule cib.Rule) combination {
	var selected, others []resource.Condition
	for _, n := range m.nodes {
		c := resource.Condition{Not: !rule.Holds(n), Attribute: resource.NodeNameAttribute, Value: n.Name}
		if c.Not {
			others = append(others, c)
		} else {
			selected = append(selected, c)
		}
	}
	const anyOf, allOf = false, true
	switch {
	case selected == nil || others == nil:
		return combination{constant: true, holds: selected != nil}
	case len(selected) <= len(others):
		return combination{condition: resource.Combine(anyOf, selected)}
	}
	return combination{condition: resource.Combine(allOf, others)}
}
