// This file finds the values that the grammar accepts, and that mean nothing. The original's schema takes any text for
// a parameter of a resource, so files with such values exist, and must keep working. They get a warning, and no edit
// may add one: see Issue.IsIllegalValue.

package config

import (
	"strconv"
	"strings"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// meaning is what the daemons make of a value.
type meaning uint8

const (
	asItsType meaning = iota
	amount            // a whole number; the agents allow the unit "s" after it
	onOrOff
)

// meaningOf returns the meaning of a parameter. Only the metadata of our own agents is exact enough for that.
func meaningOf(r *resource.Rule, p resource.Param) meaning {
	if _, builtin := resource.BuiltinRule(r.Agent); !builtin {
		return asItsType
	}
	switch p.ContentType {
	case "integer":
		return amount
	case "boolean":
		return onOrOff
	}
	return asItsType
}

// MayBeNegative reports whether a number below 0 means something in an attribute. A delay of -1 is for ever.
func MayBeNegative(attr string) bool {
	return attr == "priority" || attr == "post_join_delay" || attr == "post_fail_delay"
}

// meaningless warns of a value that has its attribute's type, but not its meaning. An empty one is the default.
func (v *validator) meaningless(e *xmldoc.Element, def *attrDef, value string) {
	if def.means == asItsType || value == "" {
		return
	}
	n, err := strconv.ParseInt(strings.TrimSuffix(strings.TrimSpace(value), "s"), 10, 32)
	var allowed string
	switch {
	case def.means == onOrOff && !resource.IsYes(value) && !resource.IsNo(value):
		allowed = "1, yes, on, true; 0, no, off, false"
	case def.means == amount && err != nil:
		allowed = "a whole number"
	case def.means == amount && n < 0 && !MayBeNegative(def.name):
		allowed = "a number that is not negative"
	default:
		return
	}
	v.add(finding.Warning, e, def.name, "invalid value for "+def.name, allowed, value)
}
