// This file has the help by task, and the suggestions after a typing mistake.

package haobox

import (
	"fmt"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/suggest"
	"github.com/haobox/haobox/internal/util/version"
)

// tasks group the commands in the help. A command that is not named here is hidden: only units and programs call
// it, or it is an older name.
var tasks = []struct{ title, commands string }{
	{"Build a cluster", "init join invite drill"},
	{"Monitoring", "status why logs doctor plan explain report luci"},
	{"Maintain it", "start stop roll operation disarm arm idle promote backup restore " +
		"secret key trust test-alert destroy"},
	{"Change it", "service postgres node fence qdevice qdisk attribute config apply"},
	{"Prepare, and move in or out", "zvm-setup migrate import export corosync-conf install uninstall"},
	{"Try it without a cluster", "demo simulate"},
	{"About haobox", "help version"},
}

const helpHead = `haobox keeps services running when a node fails.

USAGE:
   haobox COMMAND [options]
   haobox APPLET [options]   an old command or an agent; --list names them

A FIRST CLUSTER:
   n1# haobox init web --zvm vm.example.org --user HAO
   n2# haobox join n1 TOKEN
   n1# haobox service add shop --ip 10.0.0.5/24 --fs LABEL=shop:/srv/www --unit nginx
   n1# haobox drill

COMMANDS:
`

const helpTail = `
OPTIONS:
{{options .VisibleFlags 3 24}}
Each command has --help and --json. Its exit status is 0 if it is done, 1 if it has failed or was refused,
and 2 if the command line is wrong. The manual is haobox(8).
`

const commandHelp = `{{.HelpName}} - {{.Usage}}

USAGE:
   {{if .UsageText}}{{wrap .UsageText 3}}{{else}}{{.HelpName}} [options] {{.ArgsUsage}}{{end}}{{if .Description}}

DESCRIPTION:
   {{wrap .Description 3}}{{end}}

OPTIONS:{{template "visibleFlagTemplate" .}}
`

// groupByTask gives app its help, and hides the commands that belong to no task.
func groupByTask(app *cli.App) {
	var groups []string
	var shown []*cli.Command
	for _, task := range tasks {
		text := "  " + task.title + ":\n"
		for name := range strings.FieldsSeq(task.commands) {
			c := app.Command(name)
			if c != nil && !c.Hidden { // some exist only on Linux
				text += fmt.Sprintf("   %-15s%s\n", name, c.Usage)
				shown = append(shown, c)
			}
		}
		groups = append(groups, text)
	}
	for _, c := range app.Commands {
		c.Hidden = !slices.Contains(shown, c)
	}
	keepOwnHelp(app.Commands)
	app.CustomAppHelpTemplate = helpHead + strings.Join(groups, "\n") + helpTail
}

// keepOwnHelp gives each command a layout, so that it does not share the app's as those of old commands do.
func keepOwnHelp(commands []*cli.Command) {
	for _, c := range commands {
		if c.CustomHelpTemplate == "" && len(c.Subcommands) == 0 {
			c.CustomHelpTemplate = commandHelp
		}
		keepOwnHelp(c.Subcommands)
	}
}

// help is "haobox help [COMMAND...]".
func (t tool) help() *cli.Command {
	return &cli.Command{
		Name: "help", Usage: "show these commands, or the options of one", ArgsUsage: "[COMMAND...]",
		Action: func(c *cli.Context) error {
			words := append(c.Args().Slice(), "--help")
			commands := c.App.Commands
			for i, name := range c.Args().Slice() {
				found := findCommand(commands, name)
				for _, e := range t.all {
					if found == nil && i == 0 && e.Answers(name) {
						return e.Run(c.Context, t.env, words)
					}
				}
				if found == nil {
					return usage(c, "there is no command '%s'%s", name, suggest.Hint(name, visibleNames(commands)))
				}
				commands = found.Subcommands
			}
			return Run(c.Context, t.env, t.all, append([]string{Name}, words...))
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

// otherWords are what users of pcs, crmsh and other tools type, and our word for it.
var otherWords = map[string]string{
	"resource": "service", "stonith": "fence", "setup": "init", "cluster": "init", "configure": "config",
	"maintenance": "disarm", "create": "add", "delete": "remove", "rm": "remove", "ls": "list", "status": "list",
	"relocate": "move", "migrate": "move", "enable": "start", "cleanup": "start", "disable": "stop", "update": "set",
	"ack": "confirm", "test": "check", "log": "history", "rollback": "undo",
}

// meant returns "; did you mean …?" for a word that is none of the commands, or "". others are further choices.
func meant(word string, commands []*cli.Command, others ...string) string {
	names := visibleNames(commands)
	if slices.Contains(names, otherWords[word]) {
		return suggest.Hint(otherWords[word], names)
	}
	var groups []string
	for _, c := range commands {
		if !c.Hidden && findCommand(c.Subcommands, word) != nil {
			groups = append(groups, c.Name+" "+word)
		}
	}
	if len(groups) > 0 {
		return "; did you mean '" + strings.Join(groups, "' or '") + "'?"
	}
	return suggest.Hint(word, append(names, others...))
}

// unknownCommand is the error for "haobox WORD".
func (t tool) unknownCommand(c *cli.Context) error {
	var applets []string
	for _, e := range t.all {
		applets = append(applets, e.Name)
	}
	word := c.Args().First()
	hint := meant(word, c.App.Commands, applets...)
	if hint == "" {
		hint = "; 'haobox --help' prints the commands, 'haobox --list' the applets"
	}
	return exit.Errorf(cmdline.ExitUsage, "haobox: no command and no applet is called '%s'%s", word, hint)
}

// refuseUnknownSubcommands makes a command with subcommands answer any other word with a suggestion.
func refuseUnknownSubcommands(group *cli.Command) {
	alone, subcommands := group.Action, group.Subcommands
	if alone == nil {
		alone = cmdline.ShowHelp
	}
	group.Action = func(c *cli.Context) error {
		if !c.Args().Present() {
			return alone(c)
		}
		word := c.Args().First()
		return usage(c, "there is no '%s', only %s%s",
			word, strings.Join(visibleNames(subcommands), ", "), meant(word, subcommands))
	}
}
