// This file checks what a dialog has made of its fields, before that becomes a pending change. A value that the
// validator of cluster.conf refuses, or that no command has taken, is an error at its field.

package luci

import (
	"cmp"
	"errors"
	"path"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/finding"
)

// markUnwritten marks each value that the user has typed for an attribute, and that is in none of the commands. It
// returns the first of these errors, or nil.
func (f *form) markUnwritten() (first error) {
	for _, s := range f.Sections {
		for i := range s.Fields {
			x := &s.Fields[i]
			if x.Attr != "" && x.changed() && x.on() && !x.written {
				first = cmp.Or(first, x.refuse("this value would have no effect; "+cmp.Or(s.needs, "clear it")))
			}
		}
	}
	return first
}

// markIssues marks the fields whose new values the validator refuses. It returns the first error for which the change
// must not be made, or nil.
//
// Any other contradiction waits for the review, because the next form may resolve it. That includes one machine for
// two nodes, which is the first half of an exchange.
func (f *form) markIssues(issues []config.Issue) (first error) {
	var elsewhere error
	for _, issue := range issues {
		if issue.Level != finding.Bad && !issue.IsIllegalValue() || issue.WrongMachine {
			continue
		}
		for _, x := range f.fields() {
			if x.causes(issue) {
				first = cmp.Or(first, x.refuse(issue.Message()))
			}
		}
		if issue.Schema { // The grammar forbids it, so no other form can help.
			elsewhere = cmp.Or(elsewhere, errors.New(describeIssue(issue)))
		}
	}
	return cmp.Or(first, elsewhere)
}

// causes reports whether an issue is about the value that the user has given the field.
func (f *field) causes(issue config.Issue) bool {
	attr, aboutAttr := strings.CutPrefix(path.Base(issue.Path), "@")
	if !aboutAttr || attr != f.Attr || !f.changed() {
		return false
	}
	value := issue.Element().Get(attr)
	return value == f.attribute() || strings.HasPrefix(value, f.Value+"/") // An address may have got its netmask.
}

// refuse shows an error at the field, and returns it.
func (f *field) refuse(why string) error {
	err := errors.New(why)
	f.Error, f.Advanced = sentence(err), false
	return atField(f.Name, err)
}

// describeIssue says what is wrong, and with what. An element without a name is named by the one that it is in.
func describeIssue(issue config.Issue) string {
	e := issue.Element()
	where := describe(e)
	for nameOf(e) == "" && e.Parent != nil && e.Parent.Parent != nil {
		e = e.Parent
		if nameOf(e) != "" {
			where += " of " + describe(e)
		}
	}
	return config.WithoutPasswords("In " + where + ": " + issue.Message())
}

// checkedBy makes a field's check from a function that judges its value.
func checkedBy(judge func(value string) error) func(*field) string {
	return func(f *field) string {
		if err := judge(f.Value); err != nil {
			return sentence(err)
		}
		return ""
	}
}

// onlyWith is the check of a field that means nothing without another one.
func onlyWith(other *field) func(*field) string {
	return func(*field) string {
		if other.on() {
			return ""
		}
		return "Also fill in " + other.Label + ", or clear this field."
	}
}
