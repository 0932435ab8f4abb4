package convert

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// lineWidth is where the attributes of a tag go on in the next line.
const lineWidth = 120

// tag is an element of the file that is written.
type tag struct {
	name string
	// attrs are names and values in turn.
	attrs    []string
	comment  string
	children []*tag
}

// add appends a child. attrs are as for set.
func (t *tag) add(name string, attrs ...string) *tag {
	child := &tag{name: name}
	child.set(attrs...)
	t.children = append(t.children, child)
	return child
}

// set takes names and values in turn. It leaves out the attributes whose value is "".
func (t *tag) set(attrs ...string) {
	for pair := range slices.Chunk(attrs, 2) {
		if i := t.find(pair[0]); i >= 0 && pair[1] != "" {
			t.attrs[i+1] = pair[1]
		} else if pair[1] != "" {
			t.attrs = append(t.attrs, pair...)
		}
	}
}

func (t *tag) get(name string) string {
	if i := t.find(name); i >= 0 {
		return t.attrs[i+1]
	}
	return ""
}

func (t *tag) find(name string) int {
	for i := 0; i < len(t.attrs); i += 2 {
		if t.attrs[i] == name {
			return i
		}
	}
	return -1
}

func (t *tag) bytes() []byte {
	var b strings.Builder
	b.WriteString("<?xml version=\"1.0\"?>\n")
	t.write(&b, "")
	return []byte(b.String())
}

func (t *tag) write(b *strings.Builder, indent string) {
	if t.comment != "" {
		// A comment must not hold two hyphens in a row.
		text := strings.ReplaceAll(strings.ReplaceAll(t.comment, "--", "- -"), "--", "- -")
		b.WriteString(indent + "<!-- " + strings.ReplaceAll(text, "\n", "\n"+indent) + " -->\n")
	}
	line := indent + "<" + t.name
	hang := strings.Repeat(" ", len(line))
	for pair := range slices.Chunk(t.attrs, 2) {
		attr := " " + pair[0] + `="` + xmldoc.Escape(pair[1]) + `"`
		if len(line)+len(attr) > lineWidth-len("/>") && len(line) > len(hang) {
			b.WriteString(line + "\n")
			line = hang
		}
		line += attr
	}
	if len(t.children) == 0 {
		b.WriteString(line + "/>\n")
		return
	}
	b.WriteString(line + ">\n")
	for _, child := range t.children {
		child.write(b, indent+"  ")
	}
	b.WriteString(indent + "</" + t.name + ">\n")
}

// flag returns "1", or for false the empty text that set leaves out.
func flag(on bool) string {
	if on {
		return "1"
	}
	return ""
}

// isName reports whether a text can be the name of an attribute.
func isName(text string) bool {
	const letters = "abcdefghijklmnopqrstuvwxyz_"
	text = strings.ToLower(text)
	return text != "" && strings.Contains(letters, text[:1]) && strings.Trim(text, letters+"0123456789-.") == ""
}
