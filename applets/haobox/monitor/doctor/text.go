package doctor

import (
	"fmt"
	"strings"

	"github.com/haobox/haobox/internal/util/finding"
	"github.com/haobox/haobox/internal/util/phrase"
)

// Line is one line of the answer.
type Line struct {
	Verdict string `json:"verdict"`
	Check   string `json:"check"`
	Text    string `json:"text"`
	// Fix says what to do; "" if there is nothing.
	Fix string `json:"fix,omitempty"`
	// Safe says that Fix is a command that disturbs nothing that runs.
	Safe bool `json:"safe,omitempty"`
}

// Lines returns findings as the JSON of "haobox doctor" spells them.
func Lines(all []finding.Finding) (lines []Line) {
	for _, f := range all {
		lines = append(lines, Line{f.Level.Verdict(), string(f.Kind), f.Text, f.Remedy, f.Safe})
	}
	return lines
}

// Text formats findings as a table for people, in the given order. The fix of a finding is on a line below it, and a
// summary comes last.
func Text(all []finding.Finding) string {
	const verdictWidth = len("WARNING") // No verdict is longer.
	counts, checkWidth := map[finding.Level]int{}, 0
	for _, f := range all {
		counts[f.Level]++
		checkWidth = max(checkWidth, len(f.Kind))
	}
	var b strings.Builder
	for _, f := range all {
		verdict := strings.ToUpper(f.Level.Verdict())
		if f.Level == finding.Good {
			verdict = "ok"
		}
		fmt.Fprintf(&b, "%-*s  %-*s  %s\n", verdictWidth, verdict, checkWidth, f.Kind, f.Text)
		if f.Remedy == "" {
			continue
		}
		hint := ""
		if f.Safe { // The fix disturbs nothing that runs, so doctor can apply it.
			hint = "   (or: haobox doctor --fix)"
		}
		fmt.Fprintf(&b, "%*s  %*s  -> %s%s\n", verdictWidth, "", checkWidth, "", f.Remedy, hint)
	}
	b.WriteString("\n" + summary(counts) + "\n")
	return b.String()
}

// summary returns a sentence with the number of findings of each verdict other than ok.
func summary(counts map[finding.Level]int) string {
	var parts []string
	if counts[finding.Bad] > 0 {
		parts = append(parts, phrase.Count(counts[finding.Bad], "problem"))
	}
	if counts[finding.Warning] > 0 {
		parts = append(parts, phrase.Count(counts[finding.Warning], "warning"))
	}
	if counts[finding.Unknown] > 0 {
		parts = append(parts, fmt.Sprintf("%d unknown", counts[finding.Unknown]))
	}
	if len(parts) == 0 {
		return "Nothing is wrong."
	}
	text := strings.Join(parts, ", ")
	return strings.ToUpper(text[:1]) + text[1:] + "."
}
