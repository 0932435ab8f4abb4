package confchange

import (
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff/lcs"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Line is a line of cluster.conf as people may see it. Mark is "+", "-" or "".
type Line struct {
	Mark, Text string
	// real has the secrets, so a changed password shows as a changed line.
	real string
}

// Listing prints one tag per line, without secrets and without comments: people write
// passwords there, too.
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
	return append(lines, Line{Text: end, real: end + e.Get("name") + e.Get("ref") + e.Get("address")})
}

// merge returns all lines of both lists, marked. The library gives up after about 100 changed lines, and reports the
// rest as one replacement, so merge asks again about each replacement.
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

// Diff returns the changed lines with a few around them.
func Diff(old, now *xmldoc.Document) (lines []Line) {
	const around, gap = 2, "…"
	hide := config.RedactorOf(old, now)
	all := merge(Listing(hide, old.Root, ""), Listing(hide, now.Root, ""))
	for i, l := range all {
		if slices.ContainsFunc(all[max(0, i-around):min(len(all), i+around+1)], func(l Line) bool {
			return l.Mark != ""
		}) {
			lines = append(lines, l)
		} else if len(lines) > 0 && lines[len(lines)-1].Text != gap {
			lines = append(lines, Line{Text: gap})
		}
	}
	return lines
}
