package doctor

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/util/phrase"
	"github.com/haobox/haobox/internal/util/severity"
)

// Text formats findings as a table for people, in the given order. The fix of a finding is on a line below it, and a
// summary comes last.
func Text(all []Finding) string {
	const verdictWidth = len("WARNING") // No verdict is longer.
	counts, checkWidth := map[severity.Level]int{}, 0
	for _, f := range all {
		counts[f.Verdict]++
		checkWidth = max(checkWidth, len(f.Check))
	}
	var b strings.Builder
	for _, f := range all {
		verdict := strings.ToUpper(string(f.Verdict))
		if f.Verdict == severity.OK {
			verdict = "ok"
		}
		fmt.Fprintf(&b, "%-*s  %-*s  %s\n", verdictWidth, verdict, checkWidth, f.Check, f.Text)
		if f.Fix == "" {
			continue
		}
		hint := ""
		if f.Safe { // The fix disturbs nothing that runs, so doctor can apply it.
			hint = "   (or: haobox doctor --fix)"
		}
		fmt.Fprintf(&b, "%*s  %*s  -> %s%s\n", verdictWidth, "", checkWidth, "", f.Fix, hint)
	}
	b.WriteString("\n" + summary(counts) + "\n")
	return b.String()
}

// summary returns a sentence with the number of findings of each verdict other than ok.
func summary(counts map[severity.Level]int) string {
	var parts []string
	if counts[severity.Problem] > 0 {
		parts = append(parts, phrase.Count(counts[severity.Problem], "problem"))
	}
	if counts[severity.Warning] > 0 {
		parts = append(parts, phrase.Count(counts[severity.Warning], "warning"))
	}
	if counts[severity.Unknown] > 0 {
		parts = append(parts, fmt.Sprintf("%d unknown", counts[severity.Unknown]))
	}
	if len(parts) == 0 {
		return "Nothing is wrong."
	}
	text := strings.Join(parts, ", ")
	return strings.ToUpper(text[:1]) + text[1:] + "."
}
