// Package haobox is the "haobox" command. It is the one tool for people, while the other applets keep the old names
// for scripts.
//
// Each group of related commands is a type, such as serviceCommands, and a large command is a package of its own.
// A group embeds only what it needs:
//
//   - terminal (output.go) prints, asks questions, and reaches the files and daemons of this machine.
//   - connection (server.go) adds the cluster on which the command acts, and the name of the person who asks.
//     A command that only calls operations (call.go) supports --server, and says so with connection.remote.
//
// To add a command, write it as a method of its group, and name it in tree.go.
package haobox

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Name and Summary describe this command in the table of applets, which are the commands that the binary can act as.
const (
	Name    = "haobox"
	Summary = "build, run and change a cluster"
)

// tool is the command as a whole. It assembles the groups of commands, and has the help and the completion.
type tool struct {
	connection
	Program
	// args is the command line as it was typed.
	args []string
}

// setupCommands create a cluster on this machine, or add the machine to one.
type setupCommands struct{ connection }

// Program is haobox with what it cannot import.
type Program struct {
	// Applets is the table of applets, which includes this one.
	Applets []applet.Entry
	// Commands are those of the features.
	Commands []Command
}

// Run runs "haobox ARGS".
func (p Program) Run(ctx context.Context, env platform.Env, args []string) error {
	out := &jsonOutput{to: env.Stdout}
	// Standard output is wrapped only for --json, because the wrapper hides whether it is a terminal.
	if wantsJSON(args) {
		env.Stdout = out
	}
	term := terminal{env: env, prompter: new(prompt.Prompter)}
	t := tool{connection: connection{terminal: term}, Program: p, args: args}
	app := t.app()
	if len(args) > 1 && args[1] == completeCommand {
		return t.complete(app, args[2:])
	}
	err := cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
	if wantsJSON(args) {
		return out.end(err) // It prints an error as JSON, unless the command has printed something.
	}
	return err
}

// IsCommand reports whether a word is a command of haobox.
func (p Program) IsCommand(word string) bool { return p.App().Command(word) != nil }

// App returns the tree of commands, for tests and generators to read.
func (p Program) App() *cli.App { return tool{Program: p}.app() }

// app returns the command line with the commands of the core, and those of the features.
func (t tool) app() *cli.App {
	// t is a copy, so each App gets its own place for the values of --server and the related options.
	t.server = &server{given: map[string]string{}, needs: maps.Clone(coreNeeds)}
	app := &cli.App{Name: Name, Usage: Summary, Commands: t.commands(), Action: t.root,
		OnUsageError: cmdline.UsageError}
	t.addCommands(app)
	app.CustomAppHelpTemplate = helpHead // Without one, cmdline would enable the library's completion.
	t.offerServer(app)
	app.Flags = append(app.Flags,
		&cli.BoolFlag{Name: "list", Usage: "list the applets, one per line"},
		&cli.BoolFlag{Name: "list-full", Usage: "list the applets with class, section, aliases, links and summary"},
		&cli.BoolFlag{Name: "version", Usage: "print the version"},
		helpFlag(t.showOverview))
	t.addCommonOptions(app.Commands)
	return app
}

// addCommonOptions gives --help to the commands and all below them, and --json and --yes to those without subcommands.
func (t tool) addCommonOptions(commands []*cli.Command) {
	for _, c := range commands {
		c.HideHelpCommand = true // a service may be called "help"
		if len(c.Subcommands) == 0 {
			t.addJSON(c)
			addYes(c)
		} else {
			refuseUnknownSubcommands(c)
			t.addCommonOptions(c.Subcommands)
		}
		c.Flags = append(slices.Clip(c.Flags), helpFlag(showHelp))
	}
}

// root is "haobox" without a command.
func (t tool) root(c *cli.Context) error {
	switch {
	case c.Bool("version"):
		return cmdline.Print(t.env.Stdout, "haobox "+version.String()+"\n")
	case c.Bool("list"), c.Bool("list-full"):
		return cmdline.Print(t.env.Stdout, t.listing(c.Bool("list-full")))
	case c.Args().Present():
		return t.unknownCommand(c, c.Args().First())
	}
	return t.showOverview(c)
}

// listing is the output of --list and --list-full.
func (t tool) listing(full bool) string {
	var b strings.Builder
	for _, e := range t.Applets {
		b.WriteString(e.Name)
		if full {
			fmt.Fprintf(&b, "\t%s\t%d\t%s\t%s\t%s",
				e.Class, e.Section, strings.Join(e.Aliases, ","), strings.Join(e.Links, ","), e.Summary)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
