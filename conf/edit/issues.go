package edit

import (
	"fmt"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Issues are what the validator finds after an edit, and did not find before it.
type Issues struct {
	// All has all of them, in the order of the file.
	All []config.Issue
	// Fault is the first issue for which the edit must be refused, or nil. That is a breach of the grammar, an
	// illegal value, one machine for two nodes, or a contradiction in an element below <rm> that the edit has changed.
	// Other contradictions are allowed, because some changes take several edits, such as that from two nodes to three.
	Fault *config.Issue
	// Open is the first of the other contradictions, which a later edit has to repair, or nil.
	Open *config.Issue
	// Warnings are those that are legal but dangerous.
	Warnings []config.Issue
}

// NewIssues returns the issues that an edit has added. old and changed are the document before and after it.
func NewIssues(old, changed *xmldoc.Document, opt config.Options) (issues Issues) {
	// An element counts as unchanged if the old document has one with the same name and attributes.
	unchanged := map[string]bool{}
	old.Root.Walk(func(e *xmldoc.Element) { unchanged[startTag(e)] = true })
	// Several issues may have the same text. To report the right one as new, first pair those whose elements are
	// unchanged, and then the rest by their text alone. Gist is the text without line numbers, which an edit shifts.
	before, after := config.AllIssues(old, opt), config.AllIssues(changed, opt)
	before, after = dropCommon(before, after, func(i config.Issue) string { return i.Gist() + startTag(i.Element()) })
	_, issues.All = dropCommon(before, after, config.Issue.Gist)
	for _, i := range issues.All {
		inEditedService := i.Section() == "rm" && !unchanged[startTag(i.Element())]
		if i.Level == finding.Warning {
			issues.Warnings = append(issues.Warnings, i)
		}
		isError := i.Level != finding.Warning
		switch {
		case i.IsIllegalValue(), isError && (i.Schema || i.WrongMachine || inEditedService):
			i.Level = finding.Bad
			issues.Fault = first(issues.Fault, i)
		case isError:
			issues.Open = first(issues.Open, i)
		}
	}
	return issues
}

// first returns earlier, or i if there is no earlier issue.
func first(earlier *config.Issue, i config.Issue) *config.Issue {
	if earlier != nil {
		return earlier
	}
	return &i
}

// dropCommon pairs the issues of two lists that have the same key, and returns those that are left of each.
func dropCommon(a, b []config.Issue, key func(config.Issue) string) (restA, restB []config.Issue) {
	without := func(list, others []config.Issue) (rest []config.Issue) {
		count := map[string]int{}
		for _, i := range others {
			count[key(i)]++
		}
		for _, i := range list {
			count[key(i)]--
			if count[key(i)] < 0 {
				rest = append(rest, i)
			}
		}
		return rest
	}
	return without(a, b), without(b, a)
}

// startTag returns the name of an element with its attributes.
func startTag(e *xmldoc.Element) string {
	tag := e.Name
	for _, a := range e.Attrs {
		tag += fmt.Sprintf(" %s=%q", a.Name, a.Value)
	}
	return tag
}
