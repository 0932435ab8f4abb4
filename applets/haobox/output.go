// This file has the terminal, and what makes all commands behave alike: --json, --yes and exit statuses.

package haobox

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/haobox/service"
	"github.com/haobox/haobox/applets/internal/assemble"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/shell"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/proc"
)

// terminal is how a command talks to the person who runs it, and to the machine on which it runs. It knows nothing
// of --server.
type terminal struct {
	env platform.Env
	// prompter is the only reader of standard input. All copies of a terminal share it, because it reads ahead.
	prompter *prompt.Prompter
}

func jsonFlag() cli.Flag { return &cli.BoolFlag{Name: "json", Usage: "print JSON"} }

func noFirewallFlag() cli.Flag {
	return &cli.BoolFlag{Name: "no-firewall", Usage: "do not offer to open ports in firewalld"}
}

func dryRunFlag() cli.Flag {
	return &cli.BoolFlag{Name: "dry-run", Usage: "show what would happen, without changing anything"}
}

func yesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Usage: "do not ask for confirmation"}
}

// addYes lets scripts pass --yes to every command. Only those that declare the option list it in their help.
func addYes(command *cli.Command) {
	if !hasFlag(command, "yes") {
		command.Flags = append(slices.Clip(command.Flags),
			&cli.BoolFlag{Name: "yes", Aliases: []string{"y"}, Hidden: true})
	}
}

// hasFlag reports whether a command has an option with that main name. Aliases do not count.
func hasFlag(command *cli.Command, name string) bool {
	return slices.ContainsFunc(command.Flags, func(f cli.Flag) bool { return f.Names()[0] == name })
}

// anyNumber is the upper limit of a command that takes any number of operands.
const anyNumber = -1

// operands returns a usage error unless the command has between least and most operands. most may be anyNumber.
// The message shows the command's ArgsUsage.
func operands(c *cli.Context, least, most int) error {
	switch {
	case c.NArg() < least:
		return usage(c, "an argument is missing: %s %s", c.Command.HelpName, c.Command.ArgsUsage)
	case most != anyNumber && c.NArg() > most:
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
func (t terminal) result(c *cli.Context, value any, text string) error {
	if c.Bool("json") {
		return cmdline.PrintJSON(t.env.Stdout, value)
	}
	return cmdline.Print(t.env.Stdout, text)
}

// progress tells the user on standard error what the command does now, or what it waits for.
func (t terminal) progress(line string) { fmt.Fprintln(t.env.Stderr, line) }

var errDeclined = errors.New("nothing was done; answer 'y', or use --yes")

// confirm asks a question, unless --yes answers it. It returns nil for "y" or "yes".
func (t terminal) confirm(c *cli.Context, question string) error {
	if c.Bool("yes") {
		return nil
	}
	answer, err := t.prompter.Line(c.Context, t.env, question+" [y/N] ")
	if err != nil && !errors.Is(err, prompt.ErrNoAnswer) {
		return failed(c, err)
	}
	answer = strings.ToLower(strings.TrimSpace(answer))
	if answer != "y" && answer != "yes" {
		return failed(c, errDeclined)
	}
	return nil
}

// local returns the cluster of which this machine is a member.
func (t terminal) local() clusterops.Local {
	return clusterops.Local{Node: assemble.ConfigApply(t.env)}
}

// readConf parses a cluster.conf. who begins the message if the file cannot be read.
func (t terminal) readConf(who, file string) (*xmldoc.Document, error) {
	text, err := config.Read(t.env.FS, file)
	if err != nil {
		return nil, cmdline.Fail("%s: read the configuration: %w", who, err)
	}
	return config.Parse(file, text)
}

// daemons returns a client of this node's daemons.
func (t terminal) daemons() api.Client { return api.NewClient(t.env.FS) }

// serviceResult returns the function that prints what a command has done with a service. It takes both results of a
// call, so that a command can end with "return t.serviceResult(c)(call(...))".
func (t terminal) serviceResult(c *cli.Context) func(service.Result, error) error {
	return func(r service.Result, err error) error {
		if err != nil {
			return err
		}
		text := r.Name + " is " + r.State
		switch r.State {
		case "started":
			text = r.Name + " is running on " + r.Node
			if r.Unhealthy != "" {
				text = "Warning: " + r.Name + " is started, but " + r.Unhealthy
			}
		case "disabled":
			text = fmt.Sprintf(`%s is stopped, and stays stopped until "haobox service start %s"`,
				r.Name, shell.Word(r.Name))
		}
		switch {
		case c.Bool("dry-run") && r.Changed: // Only add, set and remove get here, and they always set r.Change.
			text = changeText(*r.Change) + "All nodes accept the change; nothing was done"
		case c.Bool("dry-run"):
			text = r.Name + " is already configured that way; nothing would change"
		case !r.Changed:
			text += "; nothing has changed"
		}
		return t.result(c, r, text+".\n")
	}
}

// askSecret returns the function that prompts for a secret. A terminal does not show what is typed.
func (t terminal) askSecret(c *cli.Context) func(string) (string, error) {
	return t.askWith(c, t.prompter.Secret)
}

// askWith is askSecret with another method of the prompter.
func (t terminal) askWith(
	c *cli.Context, read func(context.Context, platform.Env, string) (string, error),
) func(string) (string, error) {
	return func(what string) (string, error) {
		if !proc.IsTerminal(t.env.Stdin) {
			defer t.progress("") // Piped input is not echoed, so the line of the prompt must be ended here.
		}
		return read(c.Context, t.env, what)
	}
}
