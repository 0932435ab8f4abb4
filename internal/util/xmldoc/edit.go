// This file edits a document, and keeps the text of all that is not edited. For that, the parser has saved the source
// text: Attr.raw is an attribute as it was written, Attr.lead the white space before it, and Element.endRaw the end
// tag. An empty raw or endRaw makes the writer format that part itself. off is the offset in the source, and is -1 for
// what an edit has added.

package xmldoc

import (
	"slices"
	"strings"
)

// NewElement returns an element that is in no document yet. attrs are names
// and values in turn. Unlike Set, it also sets empty values, and ignores a last name without a value.
func NewElement(name string, attrs ...string) *Element {
	e := &Element{Name: name, off: -1}
	for i := 0; i+1 < len(attrs); i += 2 {
		e.SetAttr(attrs[i], attrs[i+1])
	}
	return e
}

// New returns a document with the given root and an XML declaration. The root then belongs to
// that document: pass a Clone of an element that others use.
func New(name string, root *Element) *Document {
	d := &Document{Name: name, Root: root, lines: []int{0}, nodes: []Node{
		{Kind: KindOther, Raw: declaration},
		text("\n"),
		{Kind: KindElement, Element: root},
		text("\n"),
	}}
	root.adopt(d)
	return d
}

// adopt makes e and all elements below it a part of d.
func (e *Element) adopt(d *Document) { e.Walk(func(x *Element) { x.doc = d }) }

// SetAttr gives the attribute name the value; a new one goes to the end.
func (e *Element) SetAttr(name, value string) {
	for i := range e.Attrs {
		a := &e.Attrs[i]
		if a.Name != name {
			continue
		}
		if a.Value != value {
			a.Value, a.raw = value, ""
		}
		return
	}
	// A start tag with one attribute per line goes on like that.
	lead := " "
	if n := len(e.Attrs); n > 0 && e.Attrs[n-1].lead != "" {
		lead = e.Attrs[n-1].lead
	}
	e.Attrs = append(e.Attrs, Attr{Name: name, Value: value, off: -1, lead: lead})
}

// Set takes names and values in turn, and sets those attributes whose value is not "". It panics if the last name
// has no value, which is a mistake in the program.
func (e *Element) Set(attrs ...string) {
	for pair := range slices.Chunk(attrs, 2) {
		if pair[1] != "" {
			e.SetAttr(pair[0], pair[1])
		}
	}
}

// Flag returns "1", or for false the empty value that Set leaves out.
func Flag(on bool) string {
	if on {
		return "1"
	}
	return ""
}

// Add appends a new child and returns it. attrs are as for Set.
func (e *Element) Add(name string, attrs ...string) *Element {
	c := e.Append(NewElement(name))
	c.Set(attrs...)
	return c
}

// SortAdded sorts the attributes by name in e and in each element below it, if an edit has added one there. The white
// space between them stays where it is, and the other elements stay as they were written.
func (e *Element) SortAdded() {
	e.Walk(func(x *Element) {
		if !slices.ContainsFunc(x.Attrs, func(a Attr) bool { return a.off < 0 }) {
			return
		}
		before := slices.Clone(x.Attrs)
		slices.SortFunc(x.Attrs, func(a, b Attr) int { return strings.Compare(a.Name, b.Name) })
		for i := range x.Attrs {
			a := &x.Attrs[i]
			if a.raw != "" {
				a.raw = before[i].lead + a.raw[len(a.lead):]
			}
			a.lead = before[i].lead
		}
	})
}

// RemoveAttr removes the attribute name and reports whether it was there.
func (e *Element) RemoveAttr(name string) bool {
	n := len(e.Attrs)
	e.Attrs = slices.DeleteFunc(e.Attrs, func(a Attr) bool { return a.Name == name })
	return len(e.Attrs) < n
}

// Rename gives e another name.
func (e *Element) Rename(name string) {
	e.Name = name
	if e.endRaw != "" {
		e.endRaw = "</" + name + ">"
	}
}

// Append adds c as the last child of e, on a line of its own, indented like
// its siblings, and returns c.
func (e *Element) Append(c *Element) *Element {
	c.Parent = e
	c.adopt(e.doc)
	indent := e.childIndent()
	at := len(e.Nodes)
	if at > 0 && e.Nodes[at-1].breaksLine() {
		at-- // before the line break that precedes the end tag
	} else {
		e.Nodes = append(e.Nodes, text(e.indent())) // The end tag gets a line of its own.
	}
	e.Nodes = slices.Insert(e.Nodes, at, text(indent), Node{Kind: KindElement, Element: c})
	return c
}

// Ensure returns the first child with a name. It appends one if there is none.
func (e *Element) Ensure(name string) *Element {
	if c := e.Child(name); c != nil {
		return c
	}
	return e.Append(NewElement(name))
}

// Prepend adds c as the first child of e and returns c.
func (e *Element) Prepend(c *Element) *Element {
	if len(e.Elements()) == 0 {
		return e.Append(c)
	}
	c.Parent = e
	c.adopt(e.doc)
	e.Nodes = slices.Insert(e.Nodes, 0, text(e.childIndent()), Node{Kind: KindElement, Element: c})
	return c
}

// Remove takes the child c out of e with the white space before it, and
// reports whether it was there. Comments stay. An element left with nothing
// but white space becomes an empty one.
func (e *Element) Remove(c *Element) bool {
	i := slices.IndexFunc(e.Nodes, func(n Node) bool { return n.Element == c })
	if i < 0 {
		return false
	}
	from := i
	if from > 0 && e.Nodes[from-1].blank() {
		from--
	}
	e.Nodes = slices.Delete(e.Nodes, from, i+1)
	if !slices.ContainsFunc(e.Nodes, func(n Node) bool { return !n.blank() }) {
		e.Nodes = nil
		e.endRaw = ""
	}
	c.Parent = nil
	return true
}

func text(s string) Node { return Node{Kind: KindText, Raw: s, Text: s} }

func (n Node) blank() bool { return n.Kind == KindText && strings.TrimSpace(n.Raw) == "" }

// breaksLine reports whether the node is white space with a line break.
func (n Node) breaksLine() bool { return n.blank() && strings.Contains(n.Raw, "\n") }

// childIndent is the white space before a child of e: that of the last child
// on a line of its own, else one step more than e's.
func (e *Element) childIndent() string {
	for i := len(e.Nodes) - 1; i > 0; i-- {
		if e.Nodes[i].Kind == KindElement && e.Nodes[i-1].breaksLine() {
			ws := e.Nodes[i-1].Raw
			return ws[strings.LastIndexByte(ws, '\n'):]
		}
	}
	step := "  "
	if in := e.indent(); strings.HasSuffix(in, "\t") {
		step = "\t"
	}
	return e.indent() + step
}

// indent is the line break and white space before e, and so before its end tag.
func (e *Element) indent() string {
	if e.Parent == nil {
		return "\n"
	}
	nodes := e.Parent.Nodes
	for i := 1; i < len(nodes); i++ {
		if nodes[i].Element == e && nodes[i-1].breaksLine() {
			ws := nodes[i-1].Raw
			return ws[strings.LastIndexByte(ws, '\n'):]
		}
	}
	depth := 0
	for p := e.Parent; p != nil; p = p.Parent {
		depth++
	}
	return "\n" + strings.Repeat("  ", depth)
}
