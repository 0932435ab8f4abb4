// This file has the report of an import. It accounts for every element of the CIB, which is Pacemaker's configuration
// in XML: the element works the same in cluster.conf, works differently, or is refused.

package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/cib"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Verdict names the list that a Row is in.
type Verdict string

// The three lists.
const (
	Same    Verdict = "same"
	Differs Verdict = "differs"
	Refused Verdict = "refused"
)

// Row says what has become of one element. It holds no value of a parameter, so no secret.
type Row struct {
	Verdict Verdict `json:"verdict"`
	// What names the element, such as "primitive web".
	What string `json:"what"`
	// Line is its line in the CIB, or 0 if it is not from there.
	Line int `json:"line,omitempty"`
	// Text says where it has gone, how it differs, or why it is refused. It is "" for a setting that is the same.
	Text string `json:"text,omitempty"`
	// Fencing says that it is refused for a lack of fencing.
	Fencing bool `json:"fencing,omitempty"`
}

func (r Row) String() string {
	if r.Line == 0 {
		return r.What + ": " + r.Text
	}
	return fmt.Sprintf("%s (line %d): %s", r.What, r.Line, r.Text)
}

// Refused reports whether anything was refused.
func (r *Result) Refused() bool { return r.Count(Refused) > 0 }

// Count returns the length of a list.
func (r *Result) Count(v Verdict) (n int) {
	for _, row := range r.Rows {
		if row.Verdict == v {
			n++
		}
	}
	return n
}

// Text returns the three lists for people, the refusals last. Settings that are the same are only counted.
func (r *Result) Text() string {
	var b strings.Builder
	headings := map[Verdict]string{Same: "The same", Differs: "Differs", Refused: "Refused"}
	for _, v := range []Verdict{Same, Differs, Refused} {
		fmt.Fprintf(&b, "%s (%d)\n", headings[v], r.Count(v))
		settings := 0
		for _, row := range r.Rows {
			if row.Verdict == v && row.Text == "" {
				settings++
			} else if row.Verdict == v {
				fmt.Fprintf(&b, "  %s\n", row)
			}
		}
		if settings > 0 {
			fmt.Fprintf(&b, "  parameters, operations and other settings: %d\n", settings)
		}
	}
	return b.String()
}

// note is one statement about an element.
type note struct {
	verdict Verdict
	text    string
}

// ledger collects what is said about the elements. An element of which nothing is said is refused, so a gap in this
// package cannot drop one silently.
type ledger struct {
	notes map[*xmldoc.Element][]note
	// said has the same notes as a set: a constraint with a resource set gets one for each pair.
	said map[statement]bool
	// others are about things that are not elements of the CIB.
	others []Row
}

// statement is a note with the element that it is about.
type statement struct {
	about *xmldoc.Element
	note
}

func newLedger() ledger {
	return ledger{notes: map[*xmldoc.Element][]note{}, said: map[statement]bool{}}
}

func (l *ledger) say(e *xmldoc.Element, v Verdict, format string, args ...any) {
	n := note{v, fmt.Sprintf(format, args...)}
	if !l.said[statement{e, n}] {
		l.said[statement{e, n}] = true
		l.notes[e] = append(l.notes[e], n)
	}
}

func (l *ledger) same(e *xmldoc.Element, format string, args ...any) { l.say(e, Same, format, args...) }

func (l *ledger) differs(e *xmldoc.Element, format string, args ...any) {
	l.say(e, Differs, format, args...)
}

func (l *ledger) refuse(e *xmldoc.Element, format string, args ...any) {
	l.say(e, Refused, format, args...)
}

// kept accounts for a setting that has the same effect as before.
func (l *ledger) kept(e *xmldoc.Element) { l.same(e, "") }

// overridden accounts for a setting that may have no effect in Pacemaker either, for example because another value
// takes precedence. That keeps it from being refused. Wherever it does have an effect, the converter adds another
// note, and the worst verdict wins.
func (l *ledger) overridden(e *xmldoc.Element) { l.kept(e) }

// effective returns the first value of each name, which is the one that counts, and accounts for the others. The
// caller must account for those that are returned.
func (l *ledger) effective(all cib.Values) cib.Values {
	counting := all.Effective()
	for _, v := range all {
		if !slices.Contains(counting, v) {
			l.overridden(v.Elem)
		}
	}
	return counting
}

func (l *ledger) addRow(r Row) { l.others = append(l.others, r) }

// containers mean nothing apart from their children.
var containers = strings.Fields(`crm_config nodes resources constraints rsc_defaults op_defaults fencing-topology acls
	tags alerts cluster_property_set instance_attributes meta_attributes utilization operations`)

// rows returns the rows of the elements below e, and then the others.
func (l *ledger) rows(e *xmldoc.Element) []Row { return append(l.below(e, nil), l.others...) }

// below appends the rows of the descendants of parent to all, in the order of the document. An element is reported
// only with its worst verdict.
func (l *ledger) below(parent *xmldoc.Element, all []Row) []Row {
	for _, e := range parent.Elements() {
		notes := l.notes[e]
		container := slices.Contains(containers, e.Name)
		value, set := e.Attr("value")
		hasValue := set && value != "#default"
		setsNothing := e.Name == "nvpair" && !hasValue
		if len(notes) == 0 && setsNothing { // An nvpair is the CIB's element for one name and its value.
			notes = []note{{Same, ""}}
		} else if len(notes) == 0 && !container {
			notes = []note{{Refused, "the import does not support it here: remove it"}}
		}
		worst := Same
		for _, v := range []Verdict{Differs, Refused} {
			if slices.ContainsFunc(notes, func(n note) bool { return n.verdict == v }) {
				worst = v
			}
		}
		for _, n := range notes {
			worthRow := n.text != "" || len(notes) == 1 // A note without text counts only if it is the only one.
			if n.verdict == worst && worthRow {
				all = append(all, Row{Verdict: worst, What: describe(e), Line: e.Pos().Line, Text: n.text})
			}
		}
		// Only the children of these elements get rows of their own. The verdict on any other element, such as a
		// constraint, covers all that is in it. So does a refusal.
		parts := []string{"node", "primitive", "group", "clone", "master", "op", "template"}
		hasOwnParts := container || slices.Contains(parts, e.Name)
		if worst != Refused && hasOwnParts {
			all = l.below(e, all)
		}
	}
	return all
}

// describe names an element as people know it.
func describe(e *xmldoc.Element) string {
	if e.Name != "nvpair" && e.Name != "op" {
		return strings.TrimSpace(e.Name + " " + cmp.Or(e.Get("uname"), e.Get("id")))
	}
	// Both sit in a container, such as instance_attributes or operations, so their owner is two levels up.
	name, owner := cmp.Or(e.Get("name"), e.Get("id-ref")), e.Parent.Parent
	if e.Name == "op" {
		name = "op " + name
	}
	switch owner.Name {
	case "crm_config":
		return "property " + name
	case "op":
		return name + " of " + describe(owner)
	}
	return name + " of " + cmp.Or(owner.Get("uname"), owner.Get("id"), owner.Name)
}
