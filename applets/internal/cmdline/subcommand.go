// This file lets the options of a command with subcommands stand
// anywhere, as getopt(3) does. urfave/cli wants them before the operands.

package cmdline

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
)

// Arrange sorts a command line: options of the whole command first, then the
// subcommand with its own options and its operands. args[0] is the name of the
// command.
func Arrange(flags []cli.Flag, commands []*cli.Command, args []string) ([]string, error) {
	if slices.Contains(args, "--generate-bash-completion") {
		return args, nil
	}
	common := slices.DeleteFunc(optionsOf(flags), func(o getopt.Option) bool { return o.Name == "help" })
	all := append(slices.Clone(common), getopt.Option{Name: "help", Short: "h"})
	for _, c := range commands {
		for _, o := range optionsOf(c.Flags) {
			if !slices.ContainsFunc(all, func(x getopt.Option) bool { return x.Name == o.Name }) {
				all = append(all, o)
			}
		}
	}
	settings, operands, err := getopt.Parse(all, args[1:])
	if err != nil {
		return nil, err
	}
	out, own := args[:1:1], []string(nil)
	for _, s := range settings {
		if slices.ContainsFunc(common, func(o getopt.Option) bool { return o.Name == s.Name }) || len(operands) == 0 {
			out = append(out, s.Flag())
		} else {
			own = append(own, s.Flag())
		}
	}
	if len(operands) == 0 {
		return out, nil
	}
	return slices.Concat(out, operands[:1], own, []string{"--"}, operands[1:]), nil
}

// OptionsFirst is Canonical for the words behind a subcommand, at any depth. args[0] is the name of the
// command. A line that does not begin with a subcommand stays as it is. An error has the status ExitUsage.
func OptionsFirst(commands []*cli.Command, args []string) ([]string, error) {
	var flags []cli.Flag
	n := 1
	for ; len(commands) > 0; n++ {
		i := slices.IndexFunc(commands, func(c *cli.Command) bool { return n < len(args) && c.HasName(args[n]) })
		if i < 0 || slices.Contains(args, "--generate-bash-completion") {
			return args, nil
		}
		flags, commands = commands[i].Flags, commands[i].Subcommands
	}
	rest, err := Canonical(flags, args[n:])
	if err != nil {
		name := strings.Join(args[:n], " ")
		return nil, exit.Errorf(ExitUsage, "%s: %v; see '%s --help'", name, err, name)
	}
	if slices.Contains(rest[:slices.Index(rest, "--")], "--help") {
		rest = []string{"--help"} // the library would take an operand for a topic
	}
	return slices.Concat(args[:n], rest), nil
}

// Canonical is getopt.Canonical for a command with these flags and -h.
func Canonical(flags []cli.Flag, args []string) ([]string, error) {
	return getopt.Canonical(append([]getopt.Option{{Name: "help", Short: "h"}}, optionsOf(flags)...), args)
}

// optionsOf describes flags for package getopt.
func optionsOf(flags []cli.Flag) []getopt.Option {
	out := make([]getopt.Option, 0, len(flags))
	for _, f := range flags {
		o := getopt.Option{Name: f.Names()[0], Arity: getopt.Required}
		if _, ok := f.(*cli.BoolFlag); ok {
			o.Arity = getopt.None
		}
		for i, n := range f.Names() {
			if i > 0 || len(n) == 1 {
				o.Short += n
			}
		}
		out = append(out, o)
	}
	return out
}
