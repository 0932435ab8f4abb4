// This file has what makes all commands behave alike: --json, --yes and exit statuses.

package haobox

import (
	"errors"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/admin/operate"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/prompt"
)

func jsonFlag() cli.Flag { return &cli.BoolFlag{Name: "json", Usage: "print JSON"} }

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask"}
}

// operands returns a usage error unless the command has between least and most operands. most is -1 for any number.
// The message shows the command's ArgsUsage.
func operands(c *cli.Context, least, most int) error {
	switch {
	case c.NArg() < least:
		return usage(c, "an argument is missing: %s %s", c.Command.HelpName, c.Command.ArgsUsage)
	case most >= 0 && c.NArg() > most:
		return usage(c, "'%s' is an unexpected argument; see '%s --help'", c.Args().Get(most), c.Command.HelpName)
	}
	return nil
}

// usage returns the error of a wrong command line. It begins with the command's name.
func usage(c *cli.Context, format string, args ...any) error {
	return exit.Errorf(cmdline.ExitUsage, "%s: %w", c.Command.HelpName, fmt.Errorf(format, args...))
}

// failed returns the error of a command that has failed or was refused. It begins with the command's name. It
// passes on nil, and an error that has its exit status already.
func failed(c *cli.Context, err error) error {
	var final *exit.Error
	if err == nil || errors.As(err, &final) {
		return err
	}
	return cmdline.Fail("%s: %w", c.Command.HelpName, err)
}

// result prints what a command has achieved: value with --json, else text, which ends with a newline.
func (t tool) result(c *cli.Context, value any, text string) error {
	if c.Bool("json") {
		return cmdline.PrintJSON(t.env.Stdout, value)
	}
	return cmdline.Print(t.env.Stdout, text)
}

// progress tells the user on standard error what the command does now, or what it waits for.
func (t tool) progress(line string) { fmt.Fprintln(t.env.Stderr, line) }

// confirm asks a question, unless --yes answers it. It returns nil for "y" or "yes".
func (t tool) confirm(c *cli.Context, question string) error {
	if c.Bool("yes") {
		return nil
	}
	answer, err := t.prompter.Line(c.Context, t.env, question+" [y/N] ")
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return failed(c, err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	if answer != "y" && answer != "yes" {
		return failed(c, errors.New("nothing was done; answer 'y', or give --yes"))
	}
	return nil
}

// local returns the cluster of which this machine is a member.
func (t tool) local() operate.Local {
	return operate.Local{Node: assemble.Rollout(t.env)}
}

// applyOptions say who changes the configuration with this command.
func (t tool) applyOptions(c *cli.Context) api.ApplyOptions {
	words := append([]string{c.Command.HelpName}, c.Args().First())
	return api.ApplyOptions{
		By: t.requester(), Reason: strings.TrimSpace(strings.Join(words, " ")), Force: c.Bool("force"),
	}
}
