package doctor

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/severity"
)

// Text is the table for people: the worst first, and what to do below each line.
func Text(all []Finding) string {
	var b strings.Builder
	n, width, safe := map[severity.Level]int{}, 0, 0
	for _, f := range all {
		n[f.Verdict]++
		width = max(width, len(f.Check))
		if f.Safe {
			safe++
		}
	}
	for _, f := range all {
		word := strings.ToUpper(string(f.Verdict))
		if f.Verdict == severity.OK {
			word = "ok"
		}
		fmt.Fprintf(&b, "%-7s  %-*s  %s\n", word, width, f.Check, f.Text)
		if f.Fix != "" {
			mark := ""
			if f.Safe {
				mark = "   (or: haobox doctor --fix)"
			}
			fmt.Fprintf(&b, "%*s  -> %s%s\n", 7+2+width, "", f.Fix, mark)
		}
	}
	b.WriteString("\n" + summary(n) + "\n")
	return b.String()
}

// summary is the last line, which stays on the screen.
func summary(n map[severity.Level]int) string {
	var parts []string
	if n[severity.Problem] > 0 {
		parts = append(parts, phrase.Count(n[severity.Problem], "problem"))
	}
	if n[severity.Warning] > 0 {
		parts = append(parts, phrase.Count(n[severity.Warning], "warning"))
	}
	if n[severity.Unknown] > 0 {
		parts = append(parts, fmt.Sprintf("%d unknown", n[severity.Unknown]))
	}
	if len(parts) == 0 {
		return "Nothing is wrong."
	}
	return strings.ToUpper(parts[0][:1]) + parts[0][1:] +
		strings.TrimSuffix(", "+strings.Join(parts[1:], ", "), ", ") + "."
}
