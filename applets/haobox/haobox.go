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
// To add a command, write it as a method of its group, and name it in tool.commands and in tasks (help.go).
package haobox

import (
	"context"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/haobox/demo"
	"github.com/haobox/haobox/applets/haobox/doctor"
	"github.com/haobox/haobox/applets/haobox/install"
	"github.com/haobox/haobox/applets/haobox/report"
	"github.com/haobox/haobox/applets/haobox/simulate"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

// Name and Summary are its row in the table; the table itself is handed to
// Run, because it holds this applet too.
const (
	Name    = "haobox"
	Summary = "build, run and change a cluster"
)

// tool is the command as a whole. It assembles the groups of commands, and has the help and the completion.
type tool struct {
	connection
	all []applet.Entry
	// args is the command line as it was typed.
	args []string
}

// setupCommands create a cluster on this machine, or add the machine to one.
type setupCommands struct{ connection }

// Run runs "haobox ARGS" over the table all.
func Run(ctx context.Context, env platform.Env, all []applet.Entry, args []string) error {
	out := &jsonOutput{to: env.Stdout}
	if wantsJSON(args) { // else commands must see whether the output is a terminal
		env.Stdout = out
	}
	term := terminal{env: env, prompter: new(prompt.Prompter)}
	t := tool{connection: connection{terminal: term}, all: all, args: args}
	app := t.app()
	if len(args) > 1 && args[1] == completeCommand {
		return t.complete(app, args[2:])
	}
	err := cmdline.Dialect{Syntax: getopt.Go}.Run(ctx, env, app, args)
	if wantsJSON(args) {
		return out.end(err)
	}
	return err
}

// HasCommand reports whether haobox has a command of this name.
func HasCommand(name string) bool { return tool{}.app().Command(name) != nil }

// HasSubcommand reports whether two words are a command of haobox and one of its subcommands.
func HasSubcommand(name, sub string) bool {
	c := tool{}.app().Command(name)
	return c != nil && findCommand(c.Subcommands, sub) != nil
}

// app returns the command line with all commands.
func (t tool) app() *cli.App {
	t.server = &server{given: map[string]string{}}
	app := &cli.App{
		Name:  Name,
		Usage: Summary,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "list", Usage: "print the names of all applets, one a line"},
			&cli.BoolFlag{
				Name: "list-full", Usage: "print name, class, section, aliases, links and summary, separated by tabs",
			},
			&cli.BoolFlag{Name: "version", Usage: "print the version"},
		},
		Commands: t.commands(),
		Action:   t.root, OnUsageError: cmdline.UsageError,
	}
	groupByTask(app)
	t.makeAlike(app.VisibleCommands())
	t.offerServer(app)
	return app
}

// commands returns the commands in the order of their names.
func (t tool) commands() []*cli.Command {
	env, all, term, conn := t.env, t.all, t.terminal, t.connection
	return []*cli.Command{
		hostCommands{term}.agents(),
		conn.remote(configCommands{conn}.apply()),
		conn.remote(maintenanceCommands{conn}.arm()),
		conn.remote(attributeCommands{conn}.attribute()),
		backupCommands{conn}.backup(),
		conn.remote(configCommands{conn}.config()),
		fileCommands{term}.corosyncConf(),
		demo.Command(env, all),
		retireCommands{conn}.destroy(),
		conn.remote(maintenanceCommands{conn}.disarm()),
		conn.remote(drillCommand{conn}.drill()),
		doctor.Command(env),
		fileCommands{term}.explain(),
		fileCommands{term}.export(),
		t.help(),
		conn.remote(fenceCommands{conn}.fence()),
		conn.remote(maintenanceCommands{conn}.idle()),
		importCommand{term}.importCIB(),
		setupCommands{conn}.initCluster(),
		install.Command(env, all),
		setupCommands{conn}.invitations(),
		conn.remote(setupCommands{conn}.invite()),
		setupCommands{conn}.join(),
		securityCommands{conn}.key(),
		conn.remote(logsCommand{conn}.command()),
		luciCommands{term}.command(),
		fileCommands{term}.migrate(),
		nodeCommands{conn}.node(),
		conn.remote(operationCommands{conn}.command()),
		conn.remote(statusCommands{conn}.plan()),
		postgresCommands{conn}.postgres(),
		conn.remote(serviceCommands{conn}.promote()),
		qdeviceCommand(conn),
		quorumCommands{term}.qdisk(conn),
		report.Command(env),
		backupCommands{conn}.restore(),
		rollCommand{connection: conn, args: t.args}.command(),
		conn.remote(securityCommands{conn}.secret()),
		conn.remote(serviceCommands{conn}.service()),
		simulate.Command(env),
		conn.remote(maintenanceCommands{conn}.standby()),
		lifecycleCommands{conn}.start(),
		conn.remote(statusCommands{conn}.status()),
		lifecycleCommands{conn}.stop(),
		hostCommands{term}.storage(),
		conn.remote(maintenanceCommands{conn}.testAlert()),
		securityCommands{conn}.trust(),
		install.Uninstall(env, all),
		t.version(),
		quorumCommands{term}.vote(),
		conn.remote(statusCommands{conn}.why()),
		fileCommands{term}.zvmSetup(),
	}
}

// makeAlike gives the commands what all have in common.
func (t tool) makeAlike(commands []*cli.Command) {
	for _, c := range commands {
		c.HideHelpCommand = true // a service may be called "help"
		if len(c.Subcommands) == 0 {
			t.addJSON(c)
		} else {
			refuseUnknownSubcommands(c)
			t.makeAlike(c.Subcommands)
		}
		hideObviousDefaults(c.Flags)
	}
}

// hideObviousDefaults keeps "(default: false)" out of the help.
func hideObviousDefaults(flags []cli.Flag) {
	for _, f := range flags {
		b, ok := f.(*cli.BoolFlag)
		if ok && !b.Value {
			b.DisableDefaultText = true
		}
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
		return t.unknownCommand(c)
	}
	return cmdline.ShowHelp(c)
}

// listing is the output of --list and --list-full.
func (t tool) listing(full bool) string {
	var b strings.Builder
	for _, e := range t.all {
		b.WriteString(e.Name)
		if full {
			fmt.Fprintf(&b, "\t%s\t%d\t%s\t%s\t%s",
				e.Class, e.Section, strings.Join(e.Aliases, ","), strings.Join(e.Links, ","), e.Summary)
		}
		b.WriteByte('\n')
	}
	return b.String()
}
