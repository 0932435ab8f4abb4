// This file helps a form to show an error beside the input that has caused it.

package service

import (
	"slices"
	"strings"
)

// CheckSettings returns an error for settings that are wrong in any cluster. It does not name the option.
func CheckSettings(settings []Setting) error {
	s := new(Spec)
	for _, x := range settings {
		if err := s.parseSetting(x); err != nil {
			return err
		}
	}
	return nil
}

// IsNameTaken reports whether a line of an error of Add says that another service has the name.
func IsNameTaken(line string) bool { return strings.Contains(line, ErrExists.Error()) }

// Relevance says how clearly a line of an error of Add is about the setting of a service. It is 0 if it is not. The
// nodes answer in sentences, so it looks for what they name: a resource, a quoted value, or an attribute.
func (x Setting) Relevance(line, service string) int {
	// A Spec with only this setting has exactly the resources, attributes and names that the setting produces.
	spec := new(Spec)
	if spec.parseSetting(x) != nil {
		return 0
	}
	words := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(` "',;=<>()`, r) })
	mentions := func(value string) bool {
		if value == "" || value == service { // The name of the service does not point to any one setting.
			return false
		}
		return slices.ContainsFunc(words, func(w string) bool {
			return strings.TrimSuffix(strings.TrimRight(w, ".:"), ".service") == value
		})
	}
	var namesResource, namesValue, quotesValue bool
	for _, e := range slices.Concat(spec.lists, spec.resources, spec.references) {
		namesResource = namesResource || strings.Contains(" "+line, " "+e.Name+":") ||
			strings.Contains(line, "["+e.Name+"]") || strings.Contains(line, "<"+e.Name+">")
		namesValue = namesValue || mentions(keyOf(e)) || mentions(e.Get("device"))
	}
	for _, a := range slices.Concat(spec.attrs, spec.health) {
		namesValue = namesValue || mentions(a.Name)
	}
	for _, value := range slices.Concat(spec.prefer, spec.depend, []string{x.Value}) {
		quotesValue = quotesValue || strings.Contains(strings.ReplaceAll(line, `'`, `"`), `"`+value+`"`)
	}
	namesCheck := spec.ChoosesCheck() && strings.Contains(strings.ToLower(line), "health check")
	namesValue = namesValue || slices.ContainsFunc(spec.depend, mentions)
	// The clues are ordered from the weakest to the strongest, and weigh 1 to 4.
	relevance := 0
	for i, found := range []bool{namesValue, namesCheck, quotesValue, namesResource} {
		if found {
			relevance += i + 1
		}
	}
	return relevance
}
