// This file generates the help from the commands and from the table of applets.

package haobox

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/version"
)

// helpWidth is the column at which prose and lists of names are wrapped.
const helpWidth = 100

const helpHead = `haobox keeps services running when a node fails.

USAGE:
   haobox COMMAND [options]
   haobox APPLET [options]

YOUR FIRST CLUSTER:
   n1# haobox init web --zvm vm.example.org --user HAO
   n2# haobox join n1 TOKEN
   n1# haobox service add shop --ip 10.0.0.5/24 --fs LABEL=shop:/var/www/html --unit nginx
   n1# haobox drill
`

const helpTail = `
Every command accepts --help, --json and --yes. Exit status: 0 success, 1 failure, 2 usage error.
`

// showOverview prints "haobox --help".
func (t tool) showOverview(c *cli.Context) error {
	return cmdline.Print(c.App.Writer, helpHead+section("COMMANDS", commandList(c.App.VisibleCommands()))+
		section("APPLETS", t.appletList())+section("OPTIONS", cmdline.OptionList(c.App.VisibleFlags()))+helpTail)
}

// showHelp prints the help of a command.
func showHelp(c *cli.Context) error {
	command := c.Command
	synopsis := strings.TrimSpace(command.HelpName + " [options] " + command.ArgsUsage)
	if len(command.Subcommands) > 0 {
		synopsis = command.HelpName + " COMMAND [options]"
	}
	return cmdline.Print(c.App.Writer, command.HelpName+" - "+command.Usage+"\n"+
		section("USAGE", indent(cmp.Or(command.UsageText, synopsis)))+
		section("DESCRIPTION", paragraphs(command.Description))+
		section("COMMANDS", commandList(command.VisibleCommands()))+
		section("OPTIONS", cmdline.OptionList(command.VisibleFlags())))
}

func helpFlag(show cli.ActionFunc) cli.Flag {
	return &cmdline.FuncFlag{Name: "help", Aliases: []string{"h"}, Usage: "show help", Instead: show}
}

// section returns a heading with its lines, or "" if there are none.
func section(heading, lines string) string {
	if lines == "" {
		return ""
	}
	return "\n" + heading + ":\n" + lines
}

func indent(text string) string { return "   " + strings.ReplaceAll(text, "\n", "\n   ") + "\n" }

// paragraphs lays out a description. Examples, and paragraphs with indented lines, keep their line breaks.
func paragraphs(text string) string {
	var out []string
	for p := range strings.SplitSeq(text, "\n\n") {
		switch {
		case strings.HasPrefix(p, "Example") || strings.Contains(p, "\n "):
			out = append(out, indent(p))
		case p != "":
			// A command in quotes stays on one line, so that it can be copied.
			out = append(out, fill("  ", regexp.MustCompile(`(?:"[^"\n]*"|\S)+`).FindAllString(p, -1)))
		}
	}
	return strings.Join(out, "\n")
}

// fill wraps words into lines. The first line begins with label, and the others with as many blanks.
func fill(label string, words []string) string {
	var b strings.Builder
	line := label
	for i, word := range words {
		if i > 0 && len(line)+len(word) >= helpWidth {
			b.WriteString(line + "\n")
			line = strings.Repeat(" ", len(label))
		}
		line += " " + word
	}
	return b.String() + line + "\n"
}

func commandList(commands []*cli.Command) string {
	var b strings.Builder
	width, heading := 0, ""
	for _, c := range commands {
		width = max(width, len(c.Name))
	}
	for _, c := range commands {
		if c.Category != heading {
			heading = c.Category
			fmt.Fprintf(&b, "  %s:\n", heading)
		}
		fmt.Fprintf(&b, "   %-*s  %s\n", width, c.Name, c.Usage)
	}
	return b.String()
}

func (t tool) appletList() string {
	var b strings.Builder
	for _, group := range applet.Groups() {
		var names []string
		for _, e := range t.Applets {
			if e.Group == group {
				names = append(names, e.Name)
			}
		}
		if names != nil { // Some exist only on Linux.
			b.WriteString(fill(fmt.Sprintf("   %-16s", group+":"), names))
		}
	}
	return b.String()
}

// help is "haobox help [COMMAND...]".
func (t tool) help() *cli.Command {
	return &cli.Command{
		Name: "help", Usage: "show help for a command or an applet", ArgsUsage: "[COMMAND...]",
		Action: func(c *cli.Context) error {
			name, words := c.Args().First(), append(c.Args().Slice(), "--help")
			if slices.ContainsFunc(c.Args().Slice(), func(w string) bool { return strings.HasPrefix(w, "-") }) {
				return usage(c, "name only the command") // An option could take --help as its value.
			}
			for _, e := range t.Applets {
				if e.Answers(name) && c.App.Command(name) == nil {
					return e.Run(c.Context, t.env, words)
				}
			}
			return t.Run(c.Context, t.env, append([]string{Name}, words...))
		},
	}
}

// version is "haobox version".
func (t tool) version() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version", Flags: []cli.Flag{jsonFlag()},
		Action: func(c *cli.Context) error {
			err := operands(c, 0, 0)
			if err != nil {
				return err
			}
			return t.result(c, map[string]string{"version": version.String()}, "haobox "+version.String()+"\n")
		},
	}
}

func findCommand(commands []*cli.Command, name string) *cli.Command {
	for _, c := range commands {
		if c.HasName(name) {
			return c
		}
	}
	return nil
}

func visibleNames(commands []*cli.Command) (names []string) {
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}
