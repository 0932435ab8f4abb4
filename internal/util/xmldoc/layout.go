package xmldoc

import "strings"

const declaration = `<?xml version="1.0"?>`

// Layout writes a tree with one element in each line. Unlike Document.Bytes, it drops the white space and the comments
// of the source, so that equal trees give equal bytes.
type Layout struct {
	// Indent is put in front of an element once for each of its ancestors.
	Indent string
	// Width is the column at which the attributes of a tag are wrapped, or 0 for never.
	Width int
}

// Write returns the text of a file with this root.
func (l Layout) Write(root *Element) []byte {
	var b strings.Builder
	b.WriteString(declaration + "\n")
	l.element(&b, root, "")
	return []byte(b.String())
}

// element writes e with its descendants. The Note of an element becomes a comment before it.
func (l Layout) element(b *strings.Builder, e *Element, indent string) {
	if e.Note != "" {
		// An XML comment must not hold two hyphens in a row. One pass is not enough, because it turns "---" into "-
		// --".
		note := strings.ReplaceAll(strings.ReplaceAll(e.Note, "--", "- -"), "--", "- -")
		b.WriteString(indent + "<!-- " + strings.ReplaceAll(note, "\n", "\n"+indent) + " -->\n")
	}
	l.startTag(b, e, indent)
	children, text := e.Elements(), strings.TrimSpace(e.Text())
	if len(children) == 0 && text == "" {
		b.WriteString("/>\n")
		return
	}
	b.WriteString(">" + Escape(text))
	if len(children) > 0 {
		b.WriteByte('\n')
		for _, c := range children {
			l.element(b, c, indent+l.Indent)
		}
		b.WriteString(indent)
	}
	b.WriteString("</" + e.Name + ">\n")
}

// startTag writes the start tag without its closing ">" or "/>". Wrapped attributes line up with the first one.
func (l Layout) startTag(b *strings.Builder, e *Element, indent string) {
	head := indent + "<" + e.Name
	b.WriteString(head)
	column := len(head)
	for i, a := range e.Attrs {
		attr := " " + a.text()
		overflows := l.Width > 0 && column+len(attr) > l.Width-len("/>")
		if overflows && i > 0 {
			b.WriteString("\n" + strings.Repeat(" ", len(head)))
			column = len(head)
		}
		b.WriteString(attr)
		column += len(attr)
	}
}
