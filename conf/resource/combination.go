package resource

import (
	"slices"
	"strings"
)

// NodeNameAttribute is the attribute that every node has by itself. Its value is the name of the node.
const NodeNameAttribute = "#uname"

// MaxCombined is how many attributes one Combination may test. Our choice: an export to Pacemaker writes up to 2^n
// rules for n attributes.
const MaxCombined = 8

// Combination joins conditions on node attributes, as in "any(a,!b)" and "all(site=east,any(a,b))". It is kept as
// text, so that conditions can be compared.
type Combination string

// Combine joins conditions with "all" if all is true, and otherwise with "any".
func Combine(all bool, parts []Condition) Condition {
	if len(parts) == 1 {
		return parts[0]
	}
	words := make([]string, len(parts))
	for i, c := range parts {
		words[i] = c.String()
	}
	join := "any("
	if all {
		join = "all("
	}
	return Condition{Combination: Combination(join + strings.Join(words, ",") + ")")}
}

// NeedsAll reports whether all parts must hold. Otherwise one is enough.
func (c Combination) NeedsAll() bool { return strings.HasPrefix(string(c), "all(") }

// Parts returns the conditions that it joins, or nil if it is malformed.
func (c Combination) Parts() (parts []Condition) {
	join, rest, _ := strings.Cut(string(c), "(")
	if join != "any" && join != "all" {
		return nil
	}
	// n attributes are separated by n-1 commas, however they are nested.
	if !strings.HasSuffix(rest, ")") || strings.Count(rest, ",") >= MaxCombined {
		return nil
	}
	// A part ends at a comma or at the final parenthesis, unless that is inside a nested combination. parseCondition
	// checks a nested one by calling Parts for it.
	depth, from := 0, 0
	for i, r := range rest {
		endsPart := r == ',' || i == len(rest)-1
		switch {
		case depth == 0 && endsPart:
			part, ok := parseCondition(rest[from:i])
			onAttributes := ok && part.Service == ""
			if !onAttributes || strings.ContainsAny(part.Value, "(,)") {
				return nil
			}
			parts = append(parts, part)
			from = i + 1
		case r == '(':
			depth++
		case r == ')':
			depth--
		}
	}
	unbalanced := from != len(rest) // The final parenthesis has ended no part.
	if unbalanced || len(parts) < 2 {
		return nil
	}
	return parts
}

// Attributes returns the names of the node attributes that a condition tests.
func (c Condition) Attributes() (names []string) {
	if c.Attribute != "" {
		return []string{c.Attribute}
	}
	for _, part := range c.Combination.Parts() {
		names = append(names, part.Attributes()...)
	}
	return names
}

// Holds reports whether a condition on attributes is true for a node. value looks up the attributes of that node.
func (c Condition) Holds(value func(name string) (text string, set bool)) bool {
	return c.holdsWithoutNot(value) != c.Not
}

// holdsWithoutNot is Holds for the condition without the ! in front of it.
func (c Condition) holdsWithoutNot(value func(name string) (text string, set bool)) bool {
	if c.Combination == "" {
		v, set := value(c.Attribute)
		if c.Value == "" { // A name without a value tests a flag.
			return set && v != "0"
		}
		return set && v == c.Value
	}
	if c.Combination.NeedsAll() {
		return !slices.ContainsFunc(c.Combination.Parts(), func(x Condition) bool { return !x.Holds(value) })
	}
	return slices.ContainsFunc(c.Combination.Parts(), func(x Condition) bool { return x.Holds(value) })
}
