// This file names what has changed in the words of an administrator, who may never have seen the XML.
//
// A rule covers some attributes of the element at a path below <cluster>. The constant all stands for every
// attribute of that element, and for everything inside it.

package confchange

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// sections describes a change anywhere below the path of a rule.
var sections = map[string]string{
	"rm":                                 "the settings of rgmanager change",
	"fencedevices":                       "the fence devices change",
	"logging":                            "the logging settings change",
	"clusternodes/clusternode/attribute": "the attributes of a node change",
	"clusternodes/clusternode/fence":     "the fence methods of a node change",
	"clusternodes/clusternode/unfence":   "the unfencing of a node changes",
}

// nouns has the elements that a description names one by one, besides shared resources.
var nouns = map[string]string{
	"service": "service", "vm": "virtual machine", "failoverdomain": "failover domain", "fencedevice": "fence device",
	"alert": "alert",
}

// describe says what differs in an attribute of a rule, or in all that the rule covers.
func (c *comparison) describe(r rule, attr string) string {
	element := "<" + cmp.Or(r.path[strings.LastIndex(r.path, "/")+1:], "cluster") + ">"
	if attr != all {
		return attr + " of " + element + " changes"
	}
	next, renames := c.next, []string(nil)
	if r.path == "rm" {
		next, renames = UnderOldNames(c.old, c.next), describeRenames(c.old, c.next)
	}
	if renames != nil && SameElement(c.old, next, "rm") {
		return phrase.Clauses(renames)
	}
	// Child finds only a section directly below <cluster>. For a longer path both are nil, which gives the general
	// text.
	rest := describeSection(c.old.Doc.Root.Child(r.path), next.Doc.Root.Child(r.path),
		cmp.Or(sections[r.path], "the settings in "+element+" change"))
	return strings.Join(append(renames, rest), "; ")
}

// describeSection lists the named objects that differ between two versions of a section, either of which may be nil.
// other is the text for a difference outside those objects.
func describeSection(old, next *xmldoc.Element, other string) string {
	before, after := objectsOf(old), objectsOf(next)
	both := maps.Clone(before)
	maps.Copy(both, after)
	var changes []string
	for _, name := range slices.Sorted(maps.Keys(both)) {
		switch {
		case before[name] == after[name]:
			continue
		case name == "":
			changes = append(changes, other)
		case before[name] == "":
			changes = append(changes, name+" is added")
		case after[name] == "":
			changes = append(changes, name+" is removed")
		default:
			changes = append(changes, name+" changes")
		}
	}
	return cmp.Or(phrase.Clauses(changes), other)
}

// objects holds the content of a section by names such as "service web". All the rest is under the name "".
type objects map[string]string

func objectsOf(section *xmldoc.Element) objects {
	found := objects{}
	if section != nil {
		found.collect(section)
	}
	return found
}

// collect adds the content of e, which is below <cluster> and so has a parent.
func (o objects) collect(e *xmldoc.Element) {
	noun := nouns[e.Name]
	if e.Parent.Name == "resources" {
		noun = e.Name + " resource"
	}
	if noun != "" {
		name := strings.TrimSpace(noun + " " + cmp.Or(e.Get("name"), e.Get("address")))
		o[name] += string(config.Dump(&xmldoc.Document{Root: e}))
		return
	}
	for _, a := range e.Attrs {
		o[""] += a.Name + "=" + a.Value + "\n"
	}
	for _, child := range e.Elements() {
		o.collect(child)
	}
}
