package xmldoc

import (
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/haobox/haobox/platform/sizelimit"
)

// wholeFile is the offset of a fault that has no place in the text.
const wholeFile = -1

// Parse reads a document. name is used in positions only. The error is a
// *SyntaxError for the first fault: what follows a broken tag cannot be
// judged.
//
// Entities beyond the five of XML are refused, so a document can neither
// grow on reading nor name other files.
func Parse(name string, text []byte) (*Document, error) {
	return ParseAtMost(name, text, sizelimit.XML, sizelimit.XMLElements)
}

// ParseAtMost is Parse with other limits for the bytes and the elements.
func ParseAtMost(name string, text []byte, size, elements sizelimit.Limit) (*Document, error) {
	p := &parser{doc: &Document{Name: name, lines: []int{0}}, maxElements: elements}
	if err := size.Check(len(text)); err != nil {
		return nil, p.fail(wholeFile, err, "make it smaller")
	}
	if err := p.source(text); err != nil {
		return nil, err
	}
	if err := p.read(); err != nil {
		return nil, err
	}
	return p.doc, nil
}

type parser struct {
	doc   *Document
	cur   *Element // the innermost open element
	depth int

	elements    int
	maxElements sizelimit.Limit
}

// source sets the document's text in UTF-8, and the two indexes that turn an offset into a line and a column.
func (p *parser) source(text []byte) error {
	s, err := p.decode(text)
	if err != nil {
		return err
	}
	p.doc.src = s
	for i := 0; i < len(s); i++ {
		if s[i] == '\n' {
			p.doc.lines = append(p.doc.lines, i+1)
		}
	}
	// runes has the number of characters before each chunk of runesEvery bytes. starts counts those of one chunk.
	for i, n := 0, 0; i < len(s); i += runesEvery {
		p.doc.runes = append(p.doc.runes, n)
		n += starts(s[i:min(i+runesEvery, len(s))])
	}
	return nil
}

func isQuote(c byte) bool { return c == '"' || c == '\'' }

// fail returns a *SyntaxError at the offset, which may be wholeFile.
func (p *parser) fail(off int, cause error, text string) error {
	return &SyntaxError{Pos: p.doc.pos(off), Path: p.cur.Path(), Text: text, Err: cause}
}

// read builds the tree. Each node also keeps its text as it was written, so that the document can be saved unchanged.
func (p *parser) read() error {
	src := p.doc.src
	dec := xml.NewDecoder(strings.NewReader(src))
	dec.CharsetReader = func(_ string, r io.Reader) (io.Reader, error) { return r, nil } // src is UTF-8
	for {
		start := int(dec.InputOffset())
		tok, err := dec.RawToken()
		end := int(dec.InputOffset())
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return p.decoderError(min(end, len(src)), err)
		}
		switch t := tok.(type) {
		case xml.StartElement:
			err = p.open(t, start, end)
		case xml.EndElement:
			err = p.close(t, start, end)
		case xml.CharData:
			err = p.add(Node{Kind: KindText, Raw: src[start:end], Text: string(t)}, start)
		default:
			err = p.add(Node{Kind: KindOther, Raw: src[start:end]}, start)
		}
		if err != nil {
			return err
		}
	}
	if p.cur != nil {
		return p.fail(len(src), ErrSyntax,
			fmt.Sprintf("the file ends inside <%s> of line %d", p.cur.Name, p.cur.Pos().Line))
	}
	if p.doc.Root == nil {
		return p.fail(wholeFile, ErrSyntax, "no root element")
	}
	return nil
}

// decoderError turns an error of encoding/xml into one of ours.
func (p *parser) decoderError(off int, err error) error {
	return p.fail(off, ErrSyntax, Fault(err))
}

// Fault returns what an error of encoding/xml says, without its quotations: they may be parts of a password.
func Fault(err error) string {
	text := err.Error()
	if syn, ok := errors.AsType[*xml.SyntaxError](err); ok {
		text = syn.Msg
	}
	for _, quoting := range []struct{ prefix, safeText string }{
		{"invalid character entity", "invalid character entity; write & as &amp;"},
		{"illegal character code", "a character that XML does not allow"},
		{"invalid UTF-8", "a character in another encoding; save the file as UTF-8"},
		{"unquoted or missing attribute value", `unquoted or missing attribute value; use straight quotes: name="x"`},
		{"invalid XML name", "invalid XML name"},
		{"invalid characters between", "invalid characters in an end tag"},
	} {
		if strings.HasPrefix(text, quoting.prefix) {
			return quoting.safeText
		}
	}
	return strings.Join(strings.Fields(text), " ")
}

// add appends content to the open element, or to the document outside of it.
func (p *parser) add(n Node, off int) error {
	if p.cur != nil {
		p.cur.Nodes = append(p.cur.Nodes, n)
		return nil
	}
	if n.Kind == KindText && strings.TrimSpace(n.Text) != "" {
		lead := len(n.Raw) - len(strings.TrimLeft(n.Raw, " \t\r\n"))
		text := "text outside the root element"
		if p.doc.Root == nil {
			text += "; the file must be XML from its first line on"
		}
		return p.fail(off+lead, ErrSyntax, text)
	}
	p.doc.nodes = append(p.doc.nodes, n)
	return nil
}

func rawName(n xml.Name) string {
	if n.Space != "" {
		return n.Space + ":" + n.Local
	}
	return n.Local
}

// open begins an element; src[start:end] is its start tag.
func (p *parser) open(t xml.StartElement, start, end int) error {
	if p.cur == nil && p.doc.Root != nil {
		return p.fail(start, ErrSyntax,
			fmt.Sprintf("a second root element <%s> after </%s>", rawName(t.Name), p.doc.Root.Name))
	}
	e := &Element{Name: rawName(t.Name), Parent: p.cur, doc: p.doc, off: start}
	p.depth++
	p.elements++
	// The limit of the attributes also bounds each search for one by its name.
	beyond := cmp.Or(sizelimit.XMLDepth.Check(p.depth), p.maxElements.Check(p.elements),
		sizelimit.XMLAttributes.Check(len(t.Attr)))
	if beyond != nil {
		return p.fail(start, beyond, "make it smaller")
	}
	if err := p.attrs(e, t.Attr, start, end); err != nil {
		return err
	}
	if p.cur == nil {
		p.doc.Root = e
	}
	err := p.add(Node{Kind: KindElement, Element: e}, start)
	p.cur = e
	return err
}

// attrs cuts the start tag src[start:end] into its attributes. The decoder
// has checked its form and resolved the values, in the same order.
func (p *parser) attrs(e *Element, values []xml.Attr, start, end int) error {
	src := p.doc.src
	i := start + len("<") + len(e.Name)
	if len(values) > 0 {
		e.Attrs = make([]Attr, 0, len(values))
	}
	for _, v := range values {
		spaceAt := i
		i = skipSpace(src, i, end)
		nameAt := i
		name := rawName(v.Name)
		i = skipSpace(src, i+len(name), end)
		i = skipSpace(src, i+len("="), end)
		if i >= end || !isQuote(src[i]) {
			return p.fail(nameAt, ErrSyntax, "attribute "+name+" without a quoted value")
		}
		length := strings.IndexByte(src[i+1:end], src[i])
		if length < 0 {
			return p.fail(nameAt, ErrSyntax, "attribute "+name+" without its closing quote")
		}
		raw := src[i+1 : i+1+length]
		i += length + len(`""`)
		if nameAt == spaceAt {
			return p.fail(nameAt, ErrSyntax, "no white space after a value; write a quote in it as &quot; or &apos;")
		}
		if e.Has(name) {
			return p.fail(nameAt, ErrSyntax, fmt.Sprintf("attribute %s twice in <%s>", name, e.Name))
		}
		if strings.ContainsAny(raw, "\t\r\n") {
			v.Value = normalise(raw)
		}
		e.Attrs = append(e.Attrs, Attr{
			Name: name, Value: v.Value, off: nameAt, raw: src[spaceAt:i], lead: src[spaceAt:nameAt],
		})
	}
	e.tail = strings.TrimRight(src[i:end], "/>") // That leaves the white space at the end of the tag.
	return nil
}

func skipSpace(s string, i, end int) int {
	for i < end && strings.IndexByte(" \t\r\n", s[i]) >= 0 {
		i++
	}
	return i
}

// normalise resolves an attribute value that is written with tabs or line
// breaks: each stands for a blank, those given as references stay (XML 1.0,
// 3.3.3). The decoder has checked the references.
func normalise(raw string) string {
	raw = strings.NewReplacer("\r\n", " ", "\t", " ", "\n", " ", "\r", " ").Replace(raw)
	// encoding/xml has no function that resolves references, so it gets the value in a made-up element.
	dec := xml.NewDecoder(strings.NewReader(`<a b="` + strings.ReplaceAll(raw, `"`, "&quot;") + `"/>`))
	if tok, err := dec.RawToken(); err == nil {
		if t, ok := tok.(xml.StartElement); ok && len(t.Attr) == 1 {
			return t.Attr[0].Value
		}
	}
	return raw
}

// close ends the open element; start == end for the end of <a/>.
func (p *parser) close(t xml.EndElement, start, end int) error {
	name := rawName(t.Name)
	switch {
	case p.cur == nil:
		return p.fail(start, ErrSyntax, fmt.Sprintf("</%s> without a start tag", name))
	case p.cur.Name != name:
		return p.fail(start, ErrSyntax, fmt.Sprintf("</%s> where </%s> is expected, to end <%s> of line %d",
			name, p.cur.Name, p.cur.Name, p.cur.Pos().Line))
	}
	p.cur.endRaw = p.doc.src[start:end]
	p.depth--
	p.cur = p.cur.Parent
	return nil
}
