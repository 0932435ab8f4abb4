// This file evaluates Pacemaker's rules for a node. A Rule with an Attribute compares that node attribute with its
// Value. Any other Rule combines its Rules, with "or" if Any is set, and otherwise with "and".

package cib

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Attributes returns the names of the node attributes that a rule asks for.
func (r Rule) Attributes() (names []string) {
	if r.Attribute != "" {
		return []string{r.Attribute}
	}
	for _, x := range r.Rules {
		names = append(names, x.Attributes()...)
	}
	return names
}

// Attribute returns an attribute of a node: one of Pacemaker's own, or else a permanent one, or else a transient one.
func (n *Node) Attribute(name string) (value string, set bool) {
	switch name {
	case "#uname":
		return n.Name, true
	case "#id":
		return n.ID, true
	case "#kind":
		return "cluster", true
	}
	value, set = n.Transient[name]
	if !set {
		value, set = n.Attributes[name]
	}
	return value, set
}

// Holds reports whether a rule is true for a node.
func (r Rule) Holds(n *Node) bool {
	if r.Attribute == "" {
		if r.Any {
			return slices.ContainsFunc(r.Rules, func(x Rule) bool { return x.Holds(n) })
		}
		anyFails := slices.ContainsFunc(r.Rules, func(x Rule) bool { return !x.Holds(n) })
		return !anyFails
	}
	value, set := n.Attribute(r.Attribute)
	order := r.compare(value)
	switch r.Operation {
	case "defined":
		return set
	case "not_defined":
		return !set
	case "ne":
		return !set || order != 0
	case "eq":
		return set && order == 0
	case "lt":
		return set && order < 0
	case "lte":
		return set && order <= 0
	case "gt":
		return set && order > 0
	case "gte":
		return set && order >= 0
	}
	return false
}

// compare orders a value and that of the rule. Without a type, eq and ne compare texts, and the others numbers.
func (r Rule) compare(value string) int {
	if r.Type == "version" {
		return slices.CompareFunc(strings.Split(value, "."), strings.Split(r.Value, "."),
			func(a, b string) int { return cmp.Compare(Score(a), Score(b)) })
	}
	a, errA := strconv.ParseFloat(value, 64)
	b, errB := strconv.ParseFloat(r.Value, 64)
	asText := r.Type == "string"
	if r.Type == "" {
		asText = r.Operation == "eq" || r.Operation == "ne"
	}
	areNumbers := errA == nil && errB == nil
	if asText || !areNumbers {
		return strings.Compare(strings.ToLower(value), strings.ToLower(r.Value))
	}
	if r.Type == "integer" {
		return cmp.Compare(math.Trunc(a), math.Trunc(b))
	}
	return cmp.Compare(a, b)
}

// Values returns the values that a rule compares with.
func (r Rule) Values() (all []string) {
	if r.Value != "" {
		return []string{r.Value}
	}
	for _, x := range r.Rules {
		all = append(all, x.Values()...)
	}
	return all
}

// ScoreOn returns what a node gets if the rule holds there. Without the attribute that has the score, it is banned.
func (l Location) ScoreOn(n *Node) int {
	if l.ScoreAttribute == "" {
		return l.Score
	}
	if value, set := n.Attribute(l.ScoreAttribute); set {
		return Score(value)
	}
	return -Infinity
}

// Offered reports whether a node is a candidate for a resource, leaving bans aside. In a symmetric cluster, every node
// is. An opt-in cluster needs a location constraint for that node, on the resource or on the group or clone around it.
// One for the promoted role is not enough.
func (c *CIB) Offered(r *Resource, n *Node) bool {
	if c.Properties.Bool("symmetric-cluster", true) {
		return true
	}
	return slices.ContainsFunc(c.locationsOf[r.Top()], func(l Location) bool {
		ofOtherPrimitive := l.Resource != r && l.Resource.Kind == Primitive
		return !ofOtherPrimitive && l.Role != Promoted && l.Rule.Holds(n)
	})
}
