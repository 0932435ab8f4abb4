// This file formats the options of a command for its help. It is for haobox's own commands, whose help need not
// imitate that of a program that they replace.

package cmdline

import (
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/urfave/cli/v2"
)

// OptionList returns a line for each flag: its spellings, its placeholder, its description and its default.
func OptionList(flags []cli.Flag) string {
	var b strings.Builder
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	for _, f := range flags {
		var spellings []string
		for _, name := range f.Names() {
			spellings = append(spellings, Dashed(name))
		}
		placeholder, text := DescribeFlag(f)
		if preset := defaultOf(f); preset != "" && !strings.Contains(text, "(default") {
			text += " (default: " + preset + ")"
		}
		fmt.Fprintf(w, "   %s\t%s\n", strings.TrimSpace(strings.Join(spellings, ", ")+" "+placeholder), text)
	}
	_ = w.Flush() // A Builder cannot fail.
	return b.String()
}

// Dashed returns the name of an option as it is typed: with one dash for a single letter, and otherwise with two.
func Dashed(option string) string { return strings.Repeat("-", min(len(option), 2)) + option }

// DescribeFlag returns the placeholder of a flag's value, or "" if it takes none, and its description.
func DescribeFlag(f cli.Flag) (placeholder, usage string) {
	switch f := f.(type) {
	case *FuncFlag:
		return f.Arg, f.Usage
	case *cli.DurationFlag:
		return "TIME", strings.ReplaceAll(f.Usage, "`", "")
	case cli.DocGenerationFlag:
		// By the convention of package cli, a word in backquotes in the description is the placeholder.
		parts := strings.Split(f.GetUsage(), "`")
		if len(parts) > 1 {
			placeholder = parts[1]
		} else if f.TakesValue() {
			placeholder = "VALUE"
		}
		return placeholder, strings.Join(parts, "")
	}
	return "", ""
}

// defaultOf returns the default of a flag as one would type it, or "" if it is empty, zero or false.
func defaultOf(f cli.Flag) string {
	documented, ok := f.(cli.DocGenerationFlag)
	if !ok {
		return ""
	}
	text := strings.Trim(documented.GetDefaultText(), `"`)
	if slices.Contains([]string{"0", "0s", "false"}, text) {
		return ""
	}
	// Shorten durations: 2h0m0s becomes 2h, and 5m0s becomes 5m.
	return strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(text)
}
