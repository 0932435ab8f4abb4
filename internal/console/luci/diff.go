package luci

import (
	"slices"

	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// line is a line of cluster.conf as pages show it. Mark is "+", "-" or "".
type line struct {
	Mark, Text string
	// real has the secrets, so a changed password shows as a changed line.
	real string
}

// listing prints one tag per line, without secrets and without comments: people write
// passwords there, too.
func listing(hide *config.Redactor, e *xmldoc.Element, indent string) []line {
	tag := line{Text: indent + "<" + e.Name}
	tag.real = tag.Text
	for _, a := range e.Attrs {
		tag.Text += " " + a.Name + `="` + xmldoc.Escape(hide.Value(e.Name, a.Name, a.Value)) + `"`
		tag.real += "\x00" + a.Name + "=" + a.Value
	}
	if len(e.Elements()) == 0 {
		return []line{{Text: tag.Text + "/>", real: tag.real + "\x00"}}
	}
	tag.Text += ">"
	lines := []line{tag}
	for _, c := range e.Elements() {
		lines = append(lines, listing(hide, c, indent+"  ")...)
	}
	end := indent + "</" + e.Name + ">"
	return append(lines, line{Text: end, real: end + nameOf(e)})
}

// nextCommon finds the nearest line that both lists have, or else their ends.
func nextCommon(a, b []line) (i, j int) {
	inA, inB := map[string]int{}, map[string]int{}
	for n := range max(len(a), len(b)) {
		if n < len(a) {
			if j, ok := inB[a[n].real]; ok {
				return n, j
			}
			inA[a[n].real] = n
		}
		if n < len(b) {
			if i, ok := inA[b[n].real]; ok {
				return i, n
			}
			inB[b[n].real] = n
		}
	}
	return len(a), len(b)
}

// merge returns all lines of both lists, marked. It takes linear time, and need not
// find the shortest difference.
func merge(a, b []line) (all []line) {
	for {
		i, j := nextCommon(a, b)
		for _, l := range a[:i] {
			all = append(all, line{Mark: "-", Text: l.Text})
		}
		for _, l := range b[:j] {
			all = append(all, line{Mark: "+", Text: l.Text})
		}
		if i == len(a) {
			return all
		}
		all, a, b = append(all, a[i]), a[i+1:], b[j+1:]
	}
}

// difference returns the changed lines with a few around them.
func difference(old, now *xmldoc.Document) (lines []line) {
	const around, gap = 2, "…"
	hide := config.RedactorOf(old, now)
	all := merge(listing(hide, old.Root, ""), listing(hide, now.Root, ""))
	for i, l := range all {
		if slices.ContainsFunc(all[max(0, i-around):min(len(all), i+around+1)], func(l line) bool {
			return l.Mark != ""
		}) {
			lines = append(lines, l)
		} else if len(lines) > 0 && lines[len(lines)-1].Text != gap {
			lines = append(lines, line{Text: gap})
		}
	}
	return lines
}
