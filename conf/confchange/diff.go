package confchange

import (
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff/lcs"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Line is a line of cluster.conf as people may see it. Mark is "+", "-" or "".
type Line struct {
	Mark, Text string
	// real is what lines are compared by. It has the secrets, so a changed password shows as a changed line.
	real string
}

// Listing returns an element with one tag per line and without secrets. It leaves out comments, because people write
// passwords there too.
func Listing(hide *config.Redactor, e *xmldoc.Element, indent string) []Line {
	tag := Line{Text: indent + "<" + e.Name}
	tag.real = tag.Text
	for _, a := range e.Attrs {
		tag.Text += " " + a.Name + `="` + xmldoc.Escape(hide.Value(e.Name, a.Name, a.Value)) + `"`
		tag.real += "\x00" + a.Name + "=" + a.Value
	}
	tag.real += "\x00" + strings.TrimSpace(e.Text()) // An event script may have secrets too.
	if len(e.Elements()) == 0 {
		return []Line{{Text: tag.Text + "/>", real: tag.real + "\x00"}}
	}
	tag.Text += ">"
	lines := []Line{tag}
	for _, c := range e.Elements() {
		lines = append(lines, Listing(hide, c, indent+"  ")...)
	}
	end := indent + "</" + e.Name + ">"
	// For the comparison, an end tag includes what identifies its element, so that it matches only its own.
	return append(lines, Line{Text: end, real: end + e.Get("name") + e.Get("ref") + e.Get("address")})
}

// merge returns the lines of a and b as one list, in which those only in a are marked "-", and those only in b "+".
// The library gives up after about 100 changed lines, and reports the rest as one replacement. So merge compares each
// replacement again, as long as that is smaller than a, which ends the recursion.
func merge(a, b []Line) (all []Line) {
	next := 0
	for _, d := range lcs.DiffLines(realTexts(a), realTexts(b)) {
		all = append(all, a[next:d.Start]...)
		next = d.End
		removed, added := a[d.Start:d.End], b[d.ReplStart:d.ReplEnd]
		if len(removed) < len(a) {
			all = append(all, merge(removed, added)...)
		} else {
			all = append(append(all, marked("-", removed)...), marked("+", added)...)
		}
	}
	return append(all, a[next:]...)
}

func realTexts(lines []Line) []string {
	texts := make([]string, len(lines))
	for i, l := range lines {
		texts[i] = l.real
	}
	return texts
}

func marked(mark string, lines []Line) (all []Line) {
	for _, l := range lines {
		all = append(all, Line{Mark: mark, Text: l.Text})
	}
	return all
}

// Diff returns the changed lines with a few around them. A line "…" stands for those that are left out after them.
func Diff(old, now *xmldoc.Document) (lines []Line) {
	const around, gap = 2, "…"
	hide := config.RedactorOf(old, now)
	all := merge(Listing(hide, old.Root, ""), Listing(hide, now.Root, ""))
	isChanged := func(l Line) bool { return l.Mark != "" }
	for i, l := range all {
		nearby := all[max(0, i-around):min(len(all), i+around+1)]
		if slices.ContainsFunc(nearby, isChanged) {
			lines = append(lines, l)
		} else if len(lines) > 0 && lines[len(lines)-1].Text != gap {
			lines = append(lines, Line{Text: gap})
		}
	}
	return lines
}
