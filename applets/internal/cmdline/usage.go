// This file has the messages for mistakes on a command line. The tools that replace those of Red Hat's cluster suite
// keep its wording and its exit status, and the other commands have a wording of their own.

package cmdline

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/suggest"
)

// GetoptError is the cli.OnUsageErrorFunc of the tools of the cluster suite: the words of
// glibc's getopt(3), and exit status 1. A bad value gets one line with the command's name.
func GetoptError(c *cli.Context, err error, _ bool) error {
	var fault *getopt.SyntaxError
	if !errors.As(err, &fault) {
		return exit.Errorf(ExitFailed, "%s: %w", c.App.Name, err)
	}
	return exit.Errorf(ExitFailed, "%s: %s\nPlease use '-h' for usage.", c.App.Name, GlibcWording(fault))
}

// GlibcWording returns a fault as glibc's getopt(3) reports it.
func GlibcWording(fault *getopt.SyntaxError) string {
	name, isShort := fault.Spelling[1:], len(fault.Spelling) == 2
	switch {
	case errors.Is(fault, getopt.ErrMissingValue):
		return fmt.Sprintf("option requires an argument -- '%s'", strings.TrimPrefix(name, "-"))
	case errors.Is(fault, getopt.ErrUnknown) && isShort:
		return fmt.Sprintf("invalid option -- '%s'", name)
	case errors.Is(fault, getopt.ErrUnknown):
		return fmt.Sprintf("unrecognized option '%s'", fault.Spelling)
	}
	return fault.Error()
}

// UsageError is the cli.OnUsageErrorFunc of the commands that the cluster suite did not have:
// one line that names the help, and ExitUsage.
func UsageError(c *cli.Context, err error, _ bool) error {
	command := c.App.Name
	if c.Command != nil && c.Command.HelpName != "" {
		command = c.Command.HelpName
	}
	var fault *getopt.SyntaxError // It stays nil for other errors.
	// A command without subcommands gives its full name. All other messages begin with that of the program.
	if errors.As(err, &fault) && len(declaredSubcommands(c.Command)) == 0 {
		return exit.Errorf(ExitUsage, "%s: %v%s", command, fault, optionHint(c, fault, command))
	}
	text := err.Error()
	if c.Command != nil {
		// The flag package rejects a number or a duration with a bare "parse error". Say what is expected instead.
		for _, f := range c.Command.Flags {
			want, name := "it must be a number", f.Names()[0]
			if _, ok := f.(*cli.DurationFlag); ok {
				want = "use a time such as 90s, 30m or 48h"
			}
			text = strings.Replace(text, "flag -"+name+": parse error", Dashed(name)+": "+want, 1)
		}
	}
	return exit.Errorf(ExitUsage, "%s: %s%s", c.App.Name, text, optionHint(c, fault, command))
}

// Misuse is UsageError for a mistake that the action of a command has found.
func Misuse(c *cli.Context, err error) error {
	const isSubcommand = true // UsageError ignores it.
	return UsageError(c, err, isSubcommand)
}

// optionHint ends the line of a mistake: it names the option that was probably meant, or else the help. fault may
// be nil.
func optionHint(c *cli.Context, fault *getopt.SyntaxError, command string) string {
	if fault != nil && errors.Is(fault, getopt.ErrUnknown) {
		var names []string
		for _, f := range c.Command.Flags {
			names = append(names, f.Names()[0])
		}
		name := suggest.Closest(strings.TrimLeft(fault.Spelling, "-"), names)
		if len(name) > 1 { // Only long options are suggested.
			return fmt.Sprintf("; did you mean '--%s'?", name)
		}
	}
	return fmt.Sprintf("; see '%s --help'", command)
}

// RefuseOperands returns an action for a tool of the cluster suite that has no operands.
func RefuseOperands(action cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if c.Args().Present() {
			return exit.Errorf(ExitFailed, "%s: unknown option %s", c.App.Name, c.Args().First())
		}
		return action(c)
	}
}
