package cmdline

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/version"
)

// SuiteVersion is the release of the cluster suite whose behaviour the tools have.
const SuiteVersion = "3.1.8"

// HelpFlag returns the option --help, which shows the help instead of running the command. label is how the help lists
// the option, and also names its short forms: "-h, -?".
func HelpFlag(label, usage string) *FuncFlag {
	f := &FuncFlag{Name: "help", Label: label, Usage: usage, Instead: ShowHelp}
	for spelling := range strings.SplitSeq(label, ", ") {
		if spelling != "--help" {
			f.Aliases = append(f.Aliases, spelling[1:]) // An alias has no dash.
		}
	}
	return f
}

// VersionFlag returns an option that prints line and ends the command. It needs at least one name.
func VersionFlag(usage, line string, names ...string) *FuncFlag {
	return &FuncFlag{Name: names[0], Aliases: names[1:], Usage: usage, Instead: func(c *cli.Context) error {
		_, err := fmt.Fprintln(c.App.Writer, line)
		return err
	}}
}

// SuiteVersionFlag is -V as most tools of the cluster suite have it. Its line begins with prefix.
func SuiteVersionFlag(prefix string) *FuncFlag {
	return VersionFlag("version", fmt.Sprintf("%s %s (haobox %s)", prefix, SuiteVersion, version.String()), "V")
}

func isHelpFlag(f cli.Flag) bool { return f.Names()[0] == "help" }

// withHelpFlag adds -h and --help to flags that have no help option.
func withHelpFlag(flags []cli.Flag) []cli.Flag {
	if slices.ContainsFunc(flags, isHelpFlag) {
		return flags
	}
	return append(slices.Clip(flags), HelpFlag("--help, -h", "show help"))
}

// helpCommand returns a new subcommand "help". That of the library is a package variable, to which each run writes.
// In its actions, c.Lineage()[1] is the context of the parent command, whose help is wanted.
func helpCommand(onUsageError cli.OnUsageErrorFunc) *cli.Command {
	showParent := func(c *cli.Context) error { return ShowHelp(c.Lineage()[1]) }
	return &cli.Command{
		Name: "help", Aliases: []string{"h"}, ArgsUsage: "[command]",
		Usage:    "list the commands, or show help for one",
		Flags:    []cli.Flag{&FuncFlag{Name: "help", Instead: showParent}},
		HideHelp: true, OnUsageError: onUsageError,
		Action: func(c *cli.Context) error {
			if c.Args().Present() {
				return cli.ShowCommandHelp(c.Lineage()[1], c.Args().First())
			}
			return showParent(c)
		},
	}
}

// declaredSubcommands returns the subcommands of c without "help", which Run has added as the last one.
func declaredSubcommands(c *cli.Command) []*cli.Command {
	if c.HideHelpCommand {
		return c.Subcommands
	}
	return c.Subcommands[:len(c.Subcommands)-1]
}

// ShowHelp prints the help of the command on standard output.
func ShowHelp(c *cli.Context) error {
	_, err := io.WriteString(c.App.Writer, Help(c))
	return err
}

// Help returns the help of the command.
//
// A command that comes from RHEL 6 has its layout in CustomAppHelpTemplate, which also serves those of its
// subcommands that have no template. In it, {{options FLAGS INDENT WIDTH}} lists flags one a
// line: INDENT blanks, the spellings in a column of WIDTH, and the description. For other
// layouts, {{spellings FLAG}} is the first column alone.
func Help(c *cli.Context) string {
	var data any = c.App
	layout := cmp.Or(c.App.CustomAppHelpTemplate, cli.AppHelpTemplate)
	own := c.Command.CustomHelpTemplate
	isSubcommand := c.Command.HelpName != c.App.Name
	// Run gives cli.CommandHelpTemplate to a subcommand that has neither a template nor subcommands.
	sharesLayout := c.App.CustomAppHelpTemplate != "" && own == cli.CommandHelpTemplate
	if isSubcommand && !sharesLayout {
		data, layout = c.Command, cmp.Or(own, cli.SubcommandHelpTemplate)
	}
	spellings := func(f cli.Flag) string {
		head, _ := helpEntry(f)
		return head
	}
	// The library's own list shows defaults such as "false" and "0s".
	layout = strings.ReplaceAll(layout, `{{template "visibleFlagTemplate" .}}`, "\n{{optionList .VisibleFlags}}")
	optionList := func(flags []cli.Flag) string { return strings.TrimSuffix(OptionList(flags), "\n") }
	var b strings.Builder
	cli.HelpPrinterCustom(&b, layout, data,
		map[string]any{"optionList": optionList, "options": listOptions, "spellings": spellings})
	return b.String()
}

// listOptions is the template function "options".
func listOptions(flags []cli.Flag, indent, width int) string {
	var b strings.Builder
	for _, f := range flags {
		head, usage := helpEntry(f)
		if usage == "" {
			continue
		}
		if len(head) >= width {
			head += "  "
		}
		usage = strings.ReplaceAll(usage, "\n", "\n"+strings.Repeat(" ", indent+width))
		fmt.Fprintf(&b, "%*s%-*s%s\n", indent, "", width, head, usage)
	}
	return b.String()
}

// helpEntry returns the spellings of a flag with the name of its value, and its description.
// In a command that comes from RHEL 6, a flag of the library names its value first: "`FILE` read this one".
func helpEntry(f cli.Flag) (head, usage string) {
	var label, arg string
	switch f := f.(type) {
	case *FuncFlag:
		label, arg, usage = f.Label, f.Arg, f.Usage
	case cli.DocGenerationFlag:
		usage = f.GetUsage()
		if strings.HasPrefix(usage, "`") {
			arg, usage, _ = strings.Cut(usage[1:], "` ")
		}
	}
	var spellings []string
	for _, name := range f.Names() {
		spellings = append(spellings, Dashed(name))
	}
	return strings.TrimSpace(cmp.Or(label, strings.Join(spellings, ", ")) + " " + arg), usage
}
