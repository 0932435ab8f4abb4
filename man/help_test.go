// This file reads what the binary says about its commands.

package man_test

import (
	"encoding/xml"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A binary is the path of haobox.
type binary string

// output runs an applet, and returns its standard output.
func (b binary) output(t *testing.T, words ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), string(b))
	cmd.Args, cmd.Env = words, []string{"LC_ALL=C"}
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", strings.Join(words, " "), err)
	}
	return string(out)
}

// An entry is a line of a list in a help text, such as an option with its description.
type entry struct{ head, text string }

var optionName = regexp.MustCompile(`(?:^|, )(--?[\w?$][-\w]*)`)

// names returns the spellings of an option.
func (e entry) names() (names []string) {
	for _, m := range optionName.FindAllStringSubmatch(e.head, -1) {
		names = append(names, m[1])
	}
	return names
}

// A command is an applet or one of its subcommands, as its --help describes it (see applet.Applet).
type command struct {
	entry
	usage       []string
	description string
	options     []entry
	subcommands []*command
	// hasHelp is true for a subcommand that has a help of its own.
	hasHelp bool
}

// hasPage reports whether a command of haobox has a manual page of its own.
func (c *command) hasPage() bool { return c.head != "help" }

// describe reads the help of a command, and of all its subcommands.
func (b binary) describe(t *testing.T, words ...string) *command {
	t.Helper()
	words = slices.Clip(words)
	c := parseHelp(b.output(t, append(words, "--help")...))
	for _, sub := range c.subcommands {
		if sub.hasHelp && sub.head != "help" {
			line := sub.entry
			*sub = *b.describe(t, append(words, sub.head)...)
			sub.entry = line
		}
	}
	return c
}

var (
	usageLines  = regexp.MustCompile(`(?i)(?:(?:\A|\n)usage:\s*)((?:.*\S\n)+)`)
	description = regexp.MustCompile(`\nDESCRIPTION:\n((?:(?: .*)?\n)+)`)
	// A line that is indented further than any entry continues the one before it.
	continuation = regexp.MustCompile(`\n {7,}`)
	entryLine    = regexp.MustCompile(`^( +)(\S.*?)(?:  +|\t)(.*)$`)
	// tightLine is an option that fills its column, so that only one space follows.
	tightLine = regexp.MustCompile(`^( +)((?:-\S+, )*-\S+(?: [A-Z]{2,})?) (.*)$`)
	// noise is what urfave/cli adds without telling a reader anything.
	noise = regexp.MustCompile(` \(default: (false|0|0s)\)| \[ --.*? \]`)
)

func parseHelp(help string) *command {
	c := new(command)
	if m := description.FindStringSubmatch(help); m != nil {
		c.description, help = m[1], strings.Replace(help, m[0], "\n", 1)
	}
	help = noise.ReplaceAllString(help, "")
	usage, _, _ := strings.Cut(help, "\n")
	if m := usageLines.FindStringSubmatch(help); m != nil {
		usage = m[1]
	}
	for line := range strings.Lines(usage) {
		line = strings.TrimSpace(line)
		if strings.HasPrefix(line, "-") || strings.HasSuffix(line, ":") {
			break
		}
		c.usage = append(c.usage, line)
	}
	c.parseLists(continuation.ReplaceAllString(help, " "))
	return c
}

// parseLists reads the options and the subcommands. cman_tool lists its commands right below the usage, each with its
// own options.
func (c *command) parseLists(help string) {
	heading, owner := "", c
	for line := range strings.SplitSeq(help, "\n") {
		m := entryLine.FindStringSubmatch(line)
		if m == nil {
			m = tightLine.FindStringSubmatch(line)
		}
		if m == nil {
			if strings.HasSuffix(line, ":") && line[0] != ' ' {
				heading, owner = line, c
			}
			continue
		}
		e := entry{m[2], m[3]}
		switch {
		case e.head[0] == '-', owner != c && len(m[1]) > 2:
			owner.options = append(owner.options, e)
		case strings.EqualFold(heading, "commands:"):
			e.head, _, _ = strings.Cut(e.head, ",")
			c.subcommands = append(c.subcommands, &command{entry: e, hasHelp: heading == "COMMANDS:"})
		case heading == "Usage:":
			owner = &command{entry: e}
			c.subcommands = append(c.subcommands, owner)
		}
	}
}

// A parameter is one of a resource agent's metadata.
type parameter struct {
	Name     string `xml:"name,attr"`
	Primary  bool   `xml:"primary,attr"`
	Required bool   `xml:"required,attr"`
	Inherit  string `xml:"inherit,attr"`
	Text     string `xml:"longdesc"`
	Content  struct {
		Default string `xml:"default,attr"`
	} `xml:"content"`
}

func (b binary) parameters(t *testing.T, agent string) []parameter {
	t.Helper()
	var metadata struct {
		Parameters []parameter `xml:"parameters>parameter"`
	}
	if err := xml.Unmarshal([]byte(b.output(t, agent, "meta-data")), &metadata); err != nil {
		t.Fatalf("%s meta-data: %v", agent, err)
	}
	return metadata.Parameters
}
