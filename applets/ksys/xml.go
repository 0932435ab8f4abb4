// This file reads and edits ksysmgr.xml, from which KSYS, the controller of IBM's VM Recovery Manager, takes its
// cluster's name, state and type. The schema is not public, so the file is never decoded and encoded again. Instead,
// locate finds the byte positions of the three values, as attributes or as child elements of the cluster element, and
// an edit replaces only those bytes.

package ksys

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/haobox/haobox/platform/sizelimit"
)

// The faults of ksysmgr.xml.
var (
	// ErrXMLTooLarge and ErrXMLDeclaration mean that the file was refused before it was parsed.
	ErrXMLTooLarge    = sizelimit.KSYSConfig.Err()
	ErrXMLDeclaration = errors.New("has a document type or entity declaration")
	// ErrXMLSyntax means that the file is not well-formed.
	ErrXMLSyntax = errors.New("not well-formed XML")
	// ErrXMLUnknown means that the file does not have exactly one cluster with a name, a state and a type.
	ErrXMLUnknown = errors.New("no single cluster element with name, state and type")
)

// configXMLForm is the form used when there is no ksysmgr.xml. It is an assumption, because the real schema is not
// public.
const configXMLForm = `<?xml version="1.0" encoding="UTF-8"?>
<ksysmgr>
  <cluster>
    <name>%s</name>
    <state>%s</state>
    <type>%s</type>
  </cluster>
</ksysmgr>
`

// NewConfigXML returns a new ksysmgr.xml.
func NewConfigXML(c KsysCluster) []byte {
	return fmt.Appendf(nil, configXMLForm, escapeXML(c.Name), escapeXML(c.State), escapeXML(c.Type))
}

func escapeXML(s string) string {
	var b bytes.Buffer
	// EscapeText fails only if the buffer does.
	_ = xml.EscapeText(&b, []byte(s))
	return b.String()
}

// span is the position of a value in the file.
type span struct {
	from, to int    // the value is data[from:to]
	set      bool   // the value was found
	value    string // its text, with entities decoded
}

// xmlValues are the places of the three values.
type xmlValues struct{ name, state, typ span }

// of returns the span for the name of an element or attribute, or nil if it is not one of the three.
func (v *xmlValues) of(key string) *span {
	switch strings.ToLower(key) {
	case "name":
		return &v.name
	case "state":
		return &v.state
	case "type":
		return &v.typ
	}
	return nil
}

// ParseConfigXML returns the cluster of a ksysmgr.xml.
func ParseConfigXML(data []byte) (KsysCluster, error) {
	v, err := locate(data)
	if err != nil {
		return KsysCluster{}, err
	}
	return KsysCluster{Name: v.name.value, State: v.state.value, Type: v.typ.value}, nil
}

// EditConfigXML returns data with the cluster's name and type changed and
// every other byte as it was. The state is KSYS's own and stays.
func EditConfigXML(data []byte, name, typ string) ([]byte, error) {
	v, err := locate(data)
	if err != nil {
		return nil, err
	}
	type change struct {
		span
		text string
	}
	changes := []change{{v.name, name}, {v.typ, typ}}
	// Replace from the end of the file, so that the earlier position stays valid.
	slices.SortFunc(changes, func(a, b change) int { return b.from - a.from })
	out := slices.Clone(data)
	for _, c := range changes {
		if bytes.HasSuffix(data[:c.from], []byte("/>")) {
			return nil, ErrXMLUnknown // <name/> has no place for a value
		}
		if c.value != c.text {
			out = slices.Replace(out, c.from, c.to, []byte(escapeXML(c.text))...)
		}
	}
	return out, nil
}

// locate finds the one cluster element and the places of its values.
func locate(data []byte) (xmlValues, error) {
	if len(data) > sizelimit.KSYSConfig.Max() {
		return xmlValues{}, ErrXMLTooLarge
	}
	d := xml.NewDecoder(bytes.NewReader(data))
	l := locator{data: data}
	for {
		before := int(d.InputOffset())
		tok, err := d.RawToken()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return l.found, fmt.Errorf("%w: %v", ErrXMLSyntax, err)
		}
		if err := l.token(tok, before, int(d.InputOffset())); err != nil {
			return l.found, err
		}
	}
	if err := wellFormed(data); err != nil {
		return l.found, err
	}
	complete := l.found.name.set && l.found.state.set && l.found.typ.set
	if l.clusters != 1 || !complete {
		return l.found, ErrXMLUnknown
	}
	return l.found, nil
}

// locator follows the tokens of a document for locate.
type locator struct {
	data     []byte
	found    xmlValues
	clusters int   // how many cluster elements were seen
	depth    int   // 0 outside the cluster element, 1 in it, 2 in a child, and so on
	in       *span // the value being read
	plain    bool  // that value has held only text so far, and so can be replaced as a whole
}

// valueDepth is the depth of the cluster element's children.
const valueDepth = 2

// token takes the token at data[before:after].
func (l *locator) token(tok xml.Token, before, after int) error {
	inValue := l.in != nil && l.depth == valueDepth
	switch t := tok.(type) {
	case xml.Directive:
		return ErrXMLDeclaration
	case xml.StartElement:
		return l.open(t, before, after)
	case xml.CharData:
		if inValue {
			l.in.to = after
			l.in.value += string(t)
		}
	case xml.Comment, xml.ProcInst:
		l.plain = false
	case xml.EndElement:
		if inValue {
			if !l.plain {
				return ErrXMLUnknown // An edit would destroy the comment or element inside the value.
			}
			l.in.set = true
			trim(l.data, l.in)
			l.in = nil
		}
		l.depth = max(l.depth-1, 0)
	}
	return nil
}

// open takes the start tag at data[before:after]. Elements outside the cluster element are not counted in depth.
func (l *locator) open(t xml.StartElement, before, after int) error {
	name := strings.ToLower(t.Name.Local)
	switch {
	case l.depth > 0:
		l.depth++
		l.plain = false
		if s := l.found.of(name); s != nil && l.depth == valueDepth {
			if s.set {
				return ErrXMLUnknown // The value is given twice.
			}
			l.in, l.plain = s, true
			s.from, s.to = after, after
		}
	case name == "cluster" || name == "ksyscluster":
		l.clusters++
		l.depth = 1
		attributes(l.data[before:after], before, t, &l.found)
	}
	return nil
}

// wellFormed reads all tokens with the checks of nesting that RawToken leaves
// out.
func wellFormed(data []byte) error {
	d := xml.NewDecoder(bytes.NewReader(data))
	for {
		if _, err := d.Token(); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("%w: %v", ErrXMLSyntax, err)
		}
	}
}

// trim takes the blanks around a value out of its place.
func trim(data []byte, s *span) {
	for s.from < s.to && strings.IndexByte(" \t\r\n", data[s.from]) >= 0 {
		s.from++
	}
	for s.to > s.from && strings.IndexByte(" \t\r\n", data[s.to-1]) >= 0 {
		s.to--
	}
	s.value = strings.TrimSpace(s.value)
}

// attributes finds the values that are attributes of the cluster's start tag, which begins at offset in the file. The
// decoder does not say where they are, so the tag's own bytes are read once more. If that fails, the remaining values
// stay unset, and locate refuses a file that lacks one.
func attributes(tag []byte, offset int, t xml.StartElement, found *xmlValues) {
	at := 0
	for _, a := range t.Attr {
		key := a.Name.Local
		if a.Name.Space != "" {
			key = a.Name.Space + ":" + key
		}
		keyAt := bytes.Index(tag[at:], []byte(key))
		if keyAt < 0 {
			return
		}
		at += keyAt + len(key)
		quote := bytes.IndexAny(tag[at:], `"'`)
		if quote < 0 {
			return
		}
		from := at + quote + 1
		length := bytes.IndexByte(tag[from:], tag[at+quote]) // The value ends at the same kind of quote.
		if length < 0 {
			return
		}
		if s := found.of(key); s != nil {
			*s = span{from: offset + from, to: offset + from + length, set: true, value: a.Value}
		}
		at = from + length + 1
	}
}
