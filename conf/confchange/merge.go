package confchange

import (
	"cmp"
	"slices"
	"strings"

	"github.com/aymanbagabas/go-udiff/lcs"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

// hunk replaces the lines of the base from start up to, but not including, end. If the two are equal, it only inserts.
type hunk struct {
	start, end int
	text       string
}

// Merge returns base with the edits of both mine and theirs, and with the version of theirs. It returns false if the
// two have changed the same lines, or if one has added lines next to a change of the other: their order is unknown.
// It also returns false if the merged text cannot be parsed.
func Merge(base, mine, theirs *xmldoc.Document) (*xmldoc.Document, bool) {
	// All three get the same version, so that config_version is never a conflict.
	linesOf := func(doc *xmldoc.Document) []string {
		doc = doc.Clone()
		doc.Root.SetAttr("config_version", theirs.Root.Get("config_version"))
		return slices.Collect(strings.Lines(string(doc.Bytes())))
	}
	old := linesOf(base)
	var hunks []hunk
	for _, lines := range [][]string{linesOf(mine), linesOf(theirs)} {
		for _, d := range lcs.DiffLines(old, lines) {
			hunks = append(hunks, hunk{d.Start, d.End, strings.Join(lines[d.ReplStart:d.ReplEnd], "")})
		}
	}
	slices.SortStableFunc(hunks, func(a, b hunk) int { return cmp.Or(a.start-b.start, a.end-b.end) })
	var text strings.Builder
	last := hunk{}
	for i, h := range slices.Compact(hunks) { // An edit that both have made is applied once.
		eitherInserts := h.start == h.end || last.start == last.end
		overlaps := h.start < last.end
		orderUnknown := h.start == last.end && eitherInserts
		conflicts := overlaps || orderUnknown
		if i > 0 && conflicts {
			return nil, false
		}
		text.WriteString(strings.Join(old[last.end:h.start], "") + h.text)
		last = h
	}
	text.WriteString(strings.Join(old[last.end:], ""))
	doc, err := config.Parse(mine.Name, []byte(text.String()))
	return doc, err == nil
}
