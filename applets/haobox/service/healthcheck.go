// This file edits the health check of a service.

package service

import (
	"errors"
	"slices"

	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Health records a change of one attribute of the health check, for editHealth. The URL "none" removes the check. The
// values are not checked here, but when the whole cluster.conf is validated.
func (s *Spec) Health(attr, value string) error {
	a := xmldoc.Attr{Name: attr, Value: value}
	switch {
	case isTarget(a) && s.ChoosesCheck():
		return errors.New("a service has one health check; specify either one URL or one command")
	case isTarget(a) && value == "": // A script with an empty variable must not remove the check.
		return errors.New("the value is empty; --health none removes the check")
	case attr == "url" && value == "none":
		a.Value = "" // An empty URL makes all other attributes obsolete, so editHealth removes the element.
	}
	s.health = append(s.health, a)
	return nil
}

// ChoosesCheck reports whether a URL or a command has been given, or "none".
func (s *Spec) ChoosesCheck() bool { return slices.ContainsFunc(s.health, isTarget) }

// isTarget reports whether an attribute says what to check.
func isTarget(a xmldoc.Attr) bool { return a.Name == "url" || a.Name == "command" }

// editHealth applies the recorded changes to the definition of a service. It removes the old attributes that a change
// makes obsolete, such as the URL after a change to a command, unless they were given too.
func (s *Spec) editHealth(d Definition) {
	if s.health == nil {
		return
	}
	e := d.elem.Ensure(resource.HealthCheckElement)
	for _, a := range s.health {
		for _, attr := range resource.ObsoleteHealthAttrs(a.Name, a.Value) {
			if !slices.ContainsFunc(s.health, func(given xmldoc.Attr) bool { return given.Name == attr }) {
				e.RemoveAttr(attr)
			}
		}
	}
	setAttrs(e, s.health) // An empty value removes its attribute.
	if len(e.Attrs) == 0 {
		d.elem.Remove(e)
	}
}
