// Package haobox is the "haobox" command. It is the one tool for people, where the
// other applets keep the old names for scripts. A large subcommand has its
// own folder, a small one its own file.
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
	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/config"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/prompt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/internal/util/xmldoc"
	"github.com/haobox/haobox/platform"
)

// Name and Summary are its row in the table; the table itself is handed to
// Run, because it holds this applet too.
const (
	Name    = "haobox"
	Summary = "build, run and change a cluster"
)

// tool is what the subcommands share.
type tool struct {
	env platform.Env
	all []applet.Entry
	// args is the command line as it was typed.
	args []string
	// prompter is the only reader of standard input.
	prompter *prompt.Prompter
	server   *server
}

// Run runs "haobox ARGS" over the table all.
func Run(ctx context.Context, env platform.Env, all []applet.Entry, args []string) error {
	out := &jsonOutput{to: env.Stdout}
	if wantsJSON(args) { // else commands must see whether the output is a terminal
		env.Stdout = out
	}
	t := tool{
		env: env, all: all, args: args, prompter: new(prompt.Prompter), server: &server{given: map[string]string{}},
	}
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

// app returns all commands.
func (t tool) app() *cli.App {
	env, all := t.env, t.all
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
		Commands: []*cli.Command{
			t.agents(),
			t.apply(),
			t.arm(),
			t.attribute(),
			t.backup(),
			t.config(),
			t.corosyncConf(),
			demo.Command(env, all),
			t.destroy(),
			t.disarm(),
			t.drill(),
			doctor.Command(env),
			t.explain(),
			t.export(),
			t.help(),
			t.fence(),
			t.idle(),
			t.importCIB(),
			t.initCluster(),
			install.Command(env, all),
			t.invitations(),
			t.invite(),
			t.join(),
			t.key(),
			logsCommand{t}.command(),
			luciCommands{t}.command(),
			t.migrate(),
			t.node(),
			t.plan(),
			t.postgres(),
			t.promote(),
			qdeviceCommand(t),
			t.qdisk(),
			report.Command(env),
			t.restore(),
			t.retire(),
			t.roll(),
			t.secret(),
			t.service(),
			simulate.Command(env),
			t.standby(),
			lifecycleCommands{t}.start(),
			t.status(),
			lifecycleCommands{t}.stop(),
			t.storage(),
			t.testAlert(),
			t.trust(),
			install.Uninstall(env, all),
			t.version(),
			t.vote(),
			t.why(),
			t.zvmSetup(),
		},
		Action: t.root, OnUsageError: cmdline.UsageError,
	}
	groupByTask(app)
	t.makeAlike(app.VisibleCommands())
	t.offerServer(app)
	return app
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

// readConf parses a cluster.conf. who begins the message if the file cannot be read.
func (t tool) readConf(who, file string) (*xmldoc.Document, error) {
	text, err := config.Read(t.env.FS, file)
	if err != nil {
		return nil, cmdline.Fail("%s: read the configuration: %v", who, err)
	}
	return config.Parse(file, text)
}

// daemons returns a client of this node's daemons.
func (t tool) daemons() api.Client { return api.NewClient(t.env.FS) }

// callFailed returns the error of a command whose call to a daemon has failed. doing describes the call.
func callFailed(c *cli.Context, doing string, err error) error {
	return cmdline.Fail("haobox %s: %s: %v", c.Command.Name, doing, err)
}
