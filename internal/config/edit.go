package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/haobox/haobox/internal/config/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// EditError is a change that cannot be made. Its text says why, in the words
// of the old ccs_tool where it had any.
type EditError string

func (e EditError) Error() string { return string(e) }

func refuse(format string, args ...any) error { return EditError(fmt.Sprintf(format, args...)) }

// ensure returns the child of the name, made if it is missing.
func ensure(parent *xmldoc.Element, name string) *xmldoc.Element {
	if c := parent.Child(name); c != nil {
		return c
	}
	return parent.Append(xmldoc.NewElement(name))
}

// setAll sets attributes of a new element. One that it has already is what the
// command was told to make.
func setAll(e *xmldoc.Element, more []Arg) error {
	for _, a := range more {
		if is, ok := e.Attr(a.Name); ok && is != a.Value {
			return refuse("%s=%s: the %s is '%s' already", a.Name, a.Value, a.Name, is)
		}
		e.SetAttr(a.Name, a.Value)
	}
	return nil
}

// NewNode is a node to add.
type NewNode struct {
	Name, ID, Votes, AltName string
	// Fence is the fence device of its method "single", "" for none.
	Fence string
	// FenceArgs are attributes of its use.
	FenceArgs []Arg
}

// AddNode adds a clusternode with a method "single".
func AddNode(doc *xmldoc.Document, n NewNode) error {
	if n.ID == "" {
		return refuse("nodeid not specified")
	}
	if strings.ContainsFunc(n.Name, unicode.IsSpace) {
		return refuse("'%s' has a blank: a node name is that of a host", n.Name)
	}
	if KindOf("node").find(doc, "name", n.Name) != nil {
		return refuse("node %s already exists in %s", n.Name, doc.Name)
	}
	if KindOf("node").find(doc, "nodeid", n.ID) != nil {
		return refuse("nodeid %s already in use", n.ID)
	}
	if n.Fence != "" && KindOf("fence").find(doc, "name", n.Fence) == nil {
		return refuse("fence type '%s' not known", n.Fence)
	}
	n.Votes = cmp.Or(n.Votes, strconv.Itoa(defaultVotes))
	e := ensure(doc.Root, "clusternodes").
		Append(xmldoc.NewElement("clusternode", "name", n.Name, "votes", n.Votes, "nodeid", n.ID))
	if n.AltName != "" {
		e.Append(xmldoc.NewElement("altname", "name", n.AltName))
	}
	if n.Fence != "" {
		method := e.Append(xmldoc.NewElement("fence")).Append(xmldoc.NewElement("method", "name", "single"))
		return setAll(method.Append(xmldoc.NewElement("device", "name", n.Fence)), n.FenceArgs)
	}
	return nil
}

// Kind is a sort of thing that ccs_tool adds and deletes.
type Kind struct {
	// Word is what ccs_tool calls it: "node", "fence", "service", ...
	Word string
	// What is its name in messages.
	What string
	elem string
	attr string
	path []string
}

// Kinds returns the kinds that have a delete command.
func Kinds() []Kind {
	return []Kind{
		{"node", "node", "clusternode", "name", []string{"clusternodes"}},
		{"fence", "fence device", "fencedevice", "name", []string{"fencedevices"}},
		{"service", "service", "service", "name", []string{"rm"}},
		{"script", "script", "script", "name", []string{"rm", "resources"}},
		{"ip", "ip", "ip", "address", []string{"rm", "resources"}},
		{"fs", "file system", "fs", "name", []string{"rm", "resources"}},
		{"fdomain", "failover domain", "failoverdomain", "name", []string{"rm", "failoverdomains"}},
	}
}

// KindOf returns the one of Kinds that has this word.
func KindOf(word string) Kind {
	all := Kinds()
	return all[slices.IndexFunc(all, func(k Kind) bool { return k.Word == word })]
}

// List returns the elements of a kind in the file.
func (k Kind) List(doc *xmldoc.Document) []*xmldoc.Element {
	parent := doc.Root
	for _, p := range k.path {
		parent = parent.Child(p)
	}
	return parent.ChildrenNamed(k.elem)
}

// find returns the first element of the kind whose attribute has the value, or nil.
func (k Kind) find(doc *xmldoc.Document, attr, value string) *xmldoc.Element {
	for _, e := range k.List(doc) {
		if e.Get(attr) == value {
			return e
		}
	}
	return nil
}

// Name returns what identifies an element of the kind.
func (k Kind) Name(e *xmldoc.Element) string { return e.Get(k.attr) }

// Add adds an element of the kind.
func (k Kind) Add(doc *xmldoc.Document, name string, more []Arg) (*xmldoc.Element, error) {
	if k.find(doc, k.attr, name) != nil {
		return nil, refuse("%s %s already exists in %s", k.What, name, doc.Name)
	}
	parent := doc.Root
	for _, p := range k.path {
		parent = ensure(parent, p)
	}
	e := parent.Append(xmldoc.NewElement(k.elem, k.attr, name))
	return e, setAll(e, more)
}

// Delete removes an element of the kind.
func (k Kind) Delete(doc *xmldoc.Document, name string) error {
	e := k.find(doc, k.attr, name)
	if e == nil {
		return refuse("%s %s does not exist in %s", k.What, name, doc.Name)
	}
	e.Parent.Remove(e)
	return nil
}

// Create returns the skeleton of a file, version 1. nodes is how many nodes
// it gets, names to be changed; twoNode sets two_node and expected_votes.
func Create(file, name string, nodes int, twoNode bool, agent string) *xmldoc.Document {
	root := xmldoc.NewElement("cluster", "name", name, "config_version", "1")
	doc := xmldoc.New(file, root)
	if twoNode {
		root.Append(xmldoc.NewElement("cman", "two_node", "1", "expected_votes", "1"))
		nodes = 2
	}
	list := root.Append(xmldoc.NewElement("clusternodes"))
	for i := 1; i <= nodes; i++ {
		n := list.Append(xmldoc.NewElement("clusternode", "name", fmt.Sprintf("node%d", i), "votes", "1", "nodeid",
			strconv.Itoa(i)))
		if agent != "" {
			n.Append(xmldoc.NewElement("fence")).Append(xmldoc.NewElement("method", "name", "single")).
				Append(xmldoc.NewElement("device", "name", "fence1"))
		}
	}
	devices := root.Append(xmldoc.NewElement("fencedevices"))
	if agent != "" {
		devices.Append(xmldoc.NewElement("fencedevice", "name", "fence1", "agent", agent))
	}
	rm := root.Append(xmldoc.NewElement("rm"))
	rm.Append(xmldoc.NewElement("failoverdomains"))
	rm.Append(xmldoc.NewElement("resources"))
	return doc
}

// AddNodeIDs gives an id to every node without one, counting from start and
// leaving out those in use. It calls given for each.
func AddNodeIDs(doc *xmldoc.Document, start int, given func(name string, id int)) {
	list := KindOf("node").List(doc)
	used := map[int]bool{}
	for _, n := range list {
		used[resource.Atoi(n.Get("nodeid"))] = true
	}
	next := max(start, 1)
	for _, n := range list {
		if resource.Atoi(n.Get("nodeid")) > 0 {
			continue
		}
		for used[next] {
			next++
		}
		n.SetAttr("nodeid", strconv.Itoa(next))
		used[next] = true
		given(n.Get("name"), next)
	}
}

// ParseArgs reads words of the form name=value.
func ParseArgs(words []string) ([]Arg, error) {
	var out []Arg
	for _, w := range words {
		name, value, ok := strings.Cut(w, "=")
		if !ok || !isNCName(strings.ReplaceAll(name, ":", "_")) {
			return nil, refuse("'%s' is not of the form name=value", w)
		}
		out = append(out, Arg{name, value})
	}
	return out, nil
}

// AddDomainNode adds a member to a failover domain, given as NAME or
// NAME:PRIORITY.
func AddDomainNode(domain *xmldoc.Element, word string) {
	name, priority, has := strings.Cut(word, ":")
	e := domain.Append(xmldoc.NewElement("failoverdomainnode", "name", name))
	if has {
		e.SetAttr("priority", priority)
	}
}

// SetMulticast sets the multicast address if addr is not "", and reports
// whether the file has one.
func SetMulticast(doc *xmldoc.Document, addr string) bool {
	if addr != "" {
		ensure(ensure(doc.Root, "cman"), "multicast").SetAttr("addr", addr)
	}
	return doc.Root.Child("cman").Child("multicast").Get("addr") != ""
}

// IssuesOfEdit returns the issues that an edit has added. old and changed are the document before and after it.
//
// fault is the first issue for which the edit must be refused. A contradiction is that only within what the edit
// has changed of the services, because a cluster of two becomes one of three step by step. open is the first of
// the other contradictions, which a later edit has to repair.
func IssuesOfEdit(old, changed *xmldoc.Document) (fault, open *Issue, warnings []Issue) {
	had := map[string]bool{}
	for _, i := range check(old, Options{}).issues {
		had[i.textWithoutLine()] = true
	}
	tags := map[string]bool{}
	old.Root.Walk(func(e *xmldoc.Element) { tags[tag(e)] = true })
	for _, i := range check(changed, Options{}).issues {
		if had[i.textWithoutLine()] {
			continue
		}
		i.place(xmldoc.Paths{})
		switch {
		case i.Class == Warning:
			warnings = append(warnings, i)
		case i.Class != Contradiction || i.section().Name == "rm" && !tags[tag(i.elem)]:
			return &i, nil, nil
		case open == nil:
			open = &i
		}
	}
	return nil, open, warnings
}

// textWithoutLine returns the text without numbers of lines, which an edit above it changes.
func (i *Issue) textWithoutLine() string {
	text, rest, _ := strings.Cut(i.Text, " line ")
	return text + strings.TrimLeft(rest, "0123456789")
}

// tag returns the name of an element with its attributes.
func tag(e *xmldoc.Element) string {
	var b strings.Builder
	b.WriteString(e.Name)
	for _, a := range e.Attrs {
		b.WriteString("\x00" + a.Name + "\x00" + a.Value)
	}
	return b.String()
}
