package cmdline

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/platform"
)

// This file makes urfave/cli ("the library") accept the command lines of getopt_long(3). Package getopt first
// rearranges the words into a form that the library can parse. A "fault" is a word that it finds invalid.

// completionFlag as the last word makes the library print what a shell can offer next.
const completionFlag = "--generate-bash-completion"

// Run parses the command line args as getopt_long(3) would, and runs app with the streams
// of env. args[0] is the name that the command was called by, and the default of app.Name.
//
// Each command gets -h and --help, unless it declares a flag "help" itself. Each mistake goes
// to OnUsageError, which subcommands inherit; the default is GetoptError. Run changes app,
// but no variable of the library, so that tests can run commands in parallel.
func Run(ctx context.Context, env platform.Env, app *cli.App, args []string) error {
	return Dialect{}.Run(ctx, env, app, args)
}

// Dialect lists the ways in which a command line may differ from that of getopt_long(3).
type Dialect struct {
	// Syntax says how long options may be written.
	Syntax getopt.Syntax
	// FaultsAreOperands hands a word that is no valid option to the action, as an operand.
	FaultsAreOperands bool
	// SkipFault, if set, is told of each invalid option, and the command goes on without it.
	SkipFault func(*getopt.SyntaxError)
	// Shared are the flags of one command whose options, and those of its subcommands, may stand on either side of the
	// subcommand's name. That command is recognized by the first of these flags.
	Shared []cli.Flag
	// Wrapper names the subcommand whose operands hold another program's command line.
	Wrapper string
}

// Run is the function Run for a command with this dialect.
func (d Dialect) Run(ctx context.Context, env platform.Env, app *cli.App, args []string) error {
	configure(app, env, args[0])
	if inspect, ok := ctx.Value(inspectKey{}).(func(*cli.App)); ok {
		inspect(app)
		return nil
	}
	asksForCompletion := args[len(args)-1] == completionFlag && !slices.Contains(args, "--")
	if app.EnableBashCompletion && asksForCompletion {
		return app.RunContext(ctx, args)
	}
	root := &cli.Command{
		Name: app.Name, Flags: app.Flags, Subcommands: app.Commands, OnUsageError: app.OnUsageError,
		HideHelpCommand: true,
	}
	rules := getopt.Rules{Syntax: d.Syntax, FaultsAreOperands: d.FaultsAreOperands}
	words, faults := rules.Rearrange(d.describe(root), args[1:])
	for _, fault := range faults {
		if d.SkipFault == nil {
			return reportFault(ctx, app, root, fault)
		}
		d.SkipFault(fault)
	}
	return app.RunContext(ctx, append([]string{args[0]}, words...))
}

type inspectKey struct{}

// Inspecting returns a context in which Run hands the command to inspect instead of running it. An applet declares its
// options only when it is called, so this is how the tests of compatibility list them all.
func Inspecting(ctx context.Context, inspect func(*cli.App)) context.Context {
	return context.WithValue(ctx, inspectKey{}, inspect)
}

// configure sets what is the same for all commands.
func configure(app *cli.App, env platform.Env, calledAs string) {
	if app.Name == "" {
		app.Name = calledAs
	}
	app.Reader, app.Writer, app.ErrWriter = env.Stdin, env.Stdout, env.Stderr
	app.ExitErrHandler = func(*cli.Context, error) {} // only main ends the process
	app.Compiled = time.Unix(0, 0)                    // spares the library a look at the binary
	// The library's help flag and help command are package variables, and each run writes to them.
	app.HideHelp, app.HideHelpCommand, app.HideVersion = true, true, true
	// A command with a help text of its own gets completion only if it brings its own function for that.
	app.EnableBashCompletion = app.CustomAppHelpTemplate == "" || app.BashComplete != nil
	if app.OnUsageError == nil {
		app.OnUsageError = GetoptError
	}
	app.Flags = withHelpFlag(app.Flags)
	configureCommands(app.Commands, app.OnUsageError)
	// A flag like --help ends the parsing with an error, which must not be reported as a mistake. The subcommands have
	// inherited the plain handler, and wrap it themselves.
	app.OnUsageError = unlessEndedByFlag(app.OnUsageError)
}

func configureCommands(commands []*cli.Command, inherited cli.OnUsageErrorFunc) {
	for _, c := range commands {
		onUsageError := c.OnUsageError
		if onUsageError == nil {
			onUsageError = inherited
		}
		c.Flags, c.HideHelp, c.OnUsageError = withHelpFlag(c.Flags), true, unlessEndedByFlag(onUsageError)
		configureCommands(c.Subcommands, onUsageError)
		if c.CustomHelpTemplate == "" && len(c.Subcommands) == 0 {
			c.CustomHelpTemplate = cli.CommandHelpTemplate
		}
		if !c.HideHelpCommand {
			c.Subcommands = append(c.Subcommands, helpCommand(c.OnUsageError))
		}
	}
}

// describe tells package getopt what c declares.
func (d Dialect) describe(c *cli.Command) getopt.Command {
	out := getopt.Command{
		Names:         c.Names(),
		Options:       make([]getopt.Option, len(c.Flags)),
		SharesOptions: len(d.Shared) > 0 && slices.Contains(c.Flags, d.Shared[0]),
		WrapsProgram:  c.Name == d.Wrapper,
	}
	for i, f := range c.Flags {
		out.Options[i] = getopt.Option{Names: f.Names(), Arity: arityOf(f), ForSubcommand: isHelpFlag(f)}
	}
	for _, sub := range declaredSubcommands(c) {
		out.Subcommands = append(out.Subcommands, d.describe(sub))
	}
	return out
}

func arityOf(f cli.Flag) getopt.Arity {
	switch f := f.(type) {
	case *cli.BoolFlag:
		return getopt.None
	case *FuncFlag:
		return f.arity()
	}
	return getopt.Required
}

// reportFault gives a fault that package getopt has found to the command in whose options it stands.
func reportFault(ctx context.Context, app *cli.App, root *cli.Command, fault *getopt.SyntaxError) error {
	command := *root
	for _, name := range fault.Subcommands {
		command = *command.Command(name)
	}
	command.HelpName = strings.Join(append([]string{app.Name}, fault.Subcommands...), " ")
	c := cli.NewContext(app, nil, &cli.Context{Context: ctx})
	c.Command = &command
	return command.OnUsageError(c, fault, len(fault.Subcommands) > 0)
}
