// Package xmldoc is a document model for configuration files that people
// write by hand: every element and attribute knows its line and column, and
// an edited document is written back with everything that was not edited
// exactly as it was, comments, order, quotes and line breaks included.
//
//	doc, err := xmldoc.Parse("/etc/cluster/cluster.conf", text)
//	doc.Root.SetAttr("config_version", "30")
//	os.WriteFile(name, doc.Bytes(), 0o640)
//
// Tokens come from encoding/xml; on top of it the package checks what that
// decoder lets pass (duplicate attributes, several roots, text outside the
// root, depth) and cuts start tags into their attributes. It knows nothing of
// cluster.conf, of schemas or of namespaces: a prefix is part of the name.
//
// A document is safe for concurrent readers; an edit needs it alone.
package xmldoc

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// The causes of a *SyntaxError, beside sizelimit.ErrExceeded.
var (
	// ErrSyntax is text that is not well-formed XML.
	ErrSyntax = errors.New("not well-formed")
	// ErrEncoding is a document in an encoding that is not read here.
	ErrEncoding = errors.New("encoding not supported")
)

// Pos is a place in a file. Lines and columns count from 1; columns count
// characters. The zero value is the place of something that was added by an
// edit.
type Pos struct {
	File         string
	Line, Column int
}

// String returns "file:line:column", or "file" for something that is not in it.
func (p Pos) String() string {
	if p.Line == 0 {
		return p.File
	}
	return p.File + ":" + strconv.Itoa(p.Line) + ":" + strconv.Itoa(p.Column)
}

// SyntaxError is a document that cannot be read. Its text is one line.
type SyntaxError struct {
	Pos Pos
	// Path is the element in which reading ended, "/" outside the root.
	Path string
	// Text says what was found.
	Text string
	Err  error
}

func (e *SyntaxError) Error() string {
	return fmt.Sprintf("%v: %s: %v: %s", e.Pos, e.Path, e.Err, e.Text)
}

func (e *SyntaxError) Unwrap() error { return e.Err }

// Kind is the type of a Node.
type Kind uint8

const (
	// KindElement is an element; Node.Element is set.
	KindElement Kind = iota
	// KindText is character data, white space and CDATA sections included.
	KindText
	// KindOther is a comment, a processing instruction or a declaration.
	KindOther
)

// Node is one piece of content, in document order.
type Node struct {
	Kind    Kind
	Element *Element
	// Raw is the text of everything but elements, as it is written in the
	// file ("<!-- old -->", "a &amp; b").
	Raw string
	// Text is Raw with its references resolved, for KindText.
	Text string
}

// Attr is an attribute.
type Attr struct {
	Name, Value string
	off         int    // the offset of the name in the source, or -1 if an edit has added it
	raw         string // the attribute as written, with the white space before it; "" once it is changed
	lead        string // that white space, which a change keeps
}

// text returns the attribute as a start tag has it.
func (a Attr) text() string { return a.Name + `="` + Escape(a.Value) + `"` }

// Element is an element with its content. Attr, Get, Has, Elements, Child,
// ChildrenNamed and the positions treat nil as an empty element, so that calls
// can be chained.
type Element struct {
	Name   string
	Attrs  []Attr
	Nodes  []Node
	Parent *Element
	// Note is a comment that Layout.Write puts above the element. Parse leaves it empty.
	Note string

	doc    *Document
	off    int    // the offset of '<' in the source, or -1 if an edit has added it
	tail   string // white space before '>' or '/>' of the start tag
	endRaw string // the end tag as written, "" if there is none yet
}

// Document is a parsed file.
type Document struct {
	// Name is the file's name in positions.
	Name string
	Root *Element

	nodes    []Node // prolog, root, epilog
	src      string // the text in UTF-8, without a byte order mark
	lines    []int  // offsets of line starts
	runes    []int  // runes[i] is the number of characters that begin before the byte i*runesEvery
	bom      bool
	encoding string // a declared single-byte encoding, "" for UTF-8
}

// Bytes returns the document as it is to be written to a file: in the
// encoding it was read in unless that is one of Windows, with the text of what was not edited unchanged.
func (d *Document) Bytes() []byte {
	out := d.text()
	if d.encoding != "" {
		return encodeLatin1(out)
	}
	if d.bom {
		out = byteOrderMark + out
	}
	return []byte(out)
}

func (d *Document) text() string {
	var b strings.Builder
	b.Grow(len(d.src) + 256)
	for _, n := range d.nodes {
		n.write(&b)
	}
	return b.String()
}

// Clone returns a copy that can be edited without changing d. Positions stay
// those of the original until the copy is written and read again.
func (d *Document) Clone() *Document {
	c := *d
	c.nodes = slices.Clone(d.nodes)
	for i, n := range c.nodes {
		if n.Kind == KindElement {
			c.Root = n.Element.clone(&c, nil)
			c.nodes[i].Element = c.Root
		}
	}
	return &c
}

// Clone returns a copy of e that is in no document yet.
func (e *Element) Clone() *Element {
	c := e.clone(nil, nil)
	c.Walk(func(x *Element) {
		x.off = -1
		for i := range x.Attrs {
			x.Attrs[i].off = -1
		}
	})
	return c
}

func (e *Element) clone(doc *Document, parent *Element) *Element {
	c := *e
	c.doc, c.Parent = doc, parent
	c.Attrs = slices.Clone(e.Attrs)
	c.Nodes = slices.Clone(e.Nodes)
	for i, n := range c.Nodes {
		if n.Kind == KindElement {
			c.Nodes[i].Element = n.Element.clone(doc, &c)
		}
	}
	return &c
}

func (n Node) write(b *strings.Builder) {
	if n.Kind == KindElement {
		n.Element.write(b)
	} else {
		b.WriteString(n.Raw)
	}
}

func (e *Element) write(b *strings.Builder) {
	b.WriteByte('<')
	b.WriteString(e.Name)
	for _, a := range e.Attrs {
		if a.raw != "" {
			b.WriteString(a.raw)
			continue
		}
		b.WriteString(cmp.Or(a.lead, " ") + a.text())
	}
	b.WriteString(e.tail)
	if len(e.Nodes) == 0 && e.endRaw == "" {
		b.WriteString("/>")
		return
	}
	b.WriteByte('>')
	for _, n := range e.Nodes {
		n.write(b)
	}
	b.WriteString(cmp.Or(e.endRaw, "</"+e.Name+">"))
}

// Escape returns s as it is written inside a double-quoted attribute or as
// character data. Characters that XML has no way to write become U+FFFD.
func Escape(s string) string {
	var b strings.Builder
	for _, r := range s {
		switch r {
		case '&':
			b.WriteString("&amp;")
		case '<':
			b.WriteString("&lt;")
		case '>':
			b.WriteString("&gt;")
		case '"':
			b.WriteString("&quot;")
		case '\'':
			b.WriteString("&apos;")
		case '\t', '\n', '\r':
			b.WriteString("&#" + strconv.Itoa(int(r)) + ";")
		case 0xFFFE, 0xFFFF:
			b.WriteRune(utf8.RuneError)
		default:
			if r < ' ' { // XML 1.0, 2.2
				r = utf8.RuneError
			}
			b.WriteRune(r)
		}
	}
	return b.String()
}

// Attr returns the value of the attribute name and whether it is there.
func (e *Element) Attr(name string) (string, bool) {
	if e == nil {
		return "", false
	}
	for i := range e.Attrs {
		if e.Attrs[i].Name == name {
			return e.Attrs[i].Value, true
		}
	}
	return "", false
}

// Get returns the value of the attribute name, "" if it is not there.
func (e *Element) Get(name string) string {
	v, _ := e.Attr(name)
	return v
}

// Has reports whether e has the attribute name.
func (e *Element) Has(name string) bool {
	_, ok := e.Attr(name)
	return ok
}

// Walk calls f for e and then for every element below it, in document order.
func (e *Element) Walk(f func(*Element)) {
	f(e)
	for _, n := range e.Nodes {
		if n.Kind == KindElement {
			n.Element.Walk(f)
		}
	}
}

// Elements returns the child elements in document order.
func (e *Element) Elements() []*Element {
	if e == nil {
		return nil
	}
	out := make([]*Element, 0, len(e.Nodes)/2) // Elements usually alternate with white space.
	for i := range e.Nodes {
		if e.Nodes[i].Kind == KindElement {
			out = append(out, e.Nodes[i].Element)
		}
	}
	return out
}

// ChildrenNamed returns the child elements with exactly this name, in
// document order.
func (e *Element) ChildrenNamed(name string) []*Element {
	if e == nil {
		return nil
	}
	var out []*Element
	for i := range e.Nodes {
		if c := e.Nodes[i].Element; c != nil && c.Name == name {
			out = append(out, c)
		}
	}
	return out
}

// Child returns the first child element with exactly this name, or nil.
func (e *Element) Child(name string) *Element {
	if e == nil {
		return nil
	}
	for i := range e.Nodes {
		if c := e.Nodes[i].Element; c != nil && c.Name == name {
			return c
		}
	}
	return nil
}

// Text returns the character data directly inside e, joined.
func (e *Element) Text() string {
	var b strings.Builder
	for _, n := range e.Nodes {
		if n.Kind == KindText {
			b.WriteString(n.Text)
		}
	}
	return b.String()
}

// Pos returns where e begins.
func (e *Element) Pos() Pos {
	if e == nil {
		return Pos{}
	}
	return e.doc.pos(e.off)
}

// AttrPos returns where the attribute name begins, or e's place without one.
func (e *Element) AttrPos(name string) Pos {
	if e == nil {
		return Pos{}
	}
	for i := range e.Attrs {
		if e.Attrs[i].Name == name && e.Attrs[i].off >= 0 {
			return e.doc.pos(e.Attrs[i].off)
		}
	}
	return e.Pos()
}

// Offset returns where e begins, in bytes, or -1 for an added element. It
// orders what was found in a document.
func (e *Element) Offset() int {
	if e == nil {
		return -1
	}
	return e.off
}

// Path returns the XPath of e. A number follows a name that the parent has
// more than once: "/cluster/clusternodes/clusternode[2]/fence".
func (e *Element) Path() string { return Paths{}.Of(e) }

// Paths finds the XPaths of many elements. It counts the children of an element
// once, so the document must not change meanwhile. The zero value is not usable:
// begin with Paths{}.
type Paths map[*Element]string

// Of is Element.Path.
func (p Paths) Of(e *Element) string {
	if e == nil {
		return "/"
	}
	var steps []string
	for ; e != nil; e = e.Parent {
		step, known := p[e]
		if !known {
			step = p.count(e)
		}
		steps = append(steps, step)
	}
	slices.Reverse(steps)
	return "/" + strings.Join(steps, "/")
}

// count records the last step of the path, such as "clusternode[2]", for e and all its siblings. It returns the step
// of e.
func (p Paths) count(e *Element) string {
	if e.Parent == nil {
		return e.Name
	}
	all := map[string]int{}
	siblings := e.Parent.Elements()
	for _, s := range siblings {
		all[s.Name]++
	}
	seen := map[string]int{}
	for _, s := range siblings {
		seen[s.Name]++
		p[s] = s.Name
		if all[s.Name] > 1 {
			p[s] += "[" + strconv.Itoa(seen[s.Name]) + "]"
		}
	}
	return p[e]
}

// pos turns an offset into a place.
func (d *Document) pos(off int) Pos {
	if d == nil {
		return Pos{}
	}
	if off < 0 {
		return Pos{File: d.Name}
	}
	line, found := slices.BinarySearch(d.lines, off)
	if !found {
		line--
	}
	return Pos{File: d.Name, Line: line + 1, Column: d.runesBefore(off) - d.runesBefore(d.lines[line]) + 1}
}

// runesEvery is the distance in bytes between the entries of Document.runes. Without that index, each position in a
// file of one long line would need a count of the characters from the beginning of the file.
const runesEvery = 256

// runesBefore returns how many characters begin before an offset.
func (d *Document) runesBefore(off int) int {
	if off == 0 {
		return 0
	}
	at := (off - 1) / runesEvery // off may be the end of the source, for which runes need not have an entry.
	return d.runes[at] + starts(d.src[at*runesEvery:off])
}

// starts counts the bytes of UTF-8 text that begin a character.
func starts(s string) (n int) {
	for i := range len(s) {
		if utf8.RuneStart(s[i]) {
			n++
		}
	}
	return n
}
