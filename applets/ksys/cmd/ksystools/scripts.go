// This file has the command lines of the four scripts that PowerHA calls, and of the resource agent.

package ksystools

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/applets/ksys"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/internal/util/getopt"
	"github.com/haobox/haobox/internal/util/version"
	"github.com/haobox/haobox/platform"
)

const scriptHelp = `{{.Name}} - {{.Usage}}

usage: {{.Name}} [--explain | --version | --help]

{{options .Flags 2 11}}`

// Script returns the program for one of the four scripts. run is the method Startup, Start, Longrun or Stop, and
// returns the exit status. PowerHA calls the scripts without arguments. An unknown argument therefore comes from a
// person who expects it to have an effect, so it is refused and not ignored.
func Script(name, summary string, run func(*ksys.Script, context.Context) int) Program {
	return func(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error {
		help := cmdline.HelpFlag("--help", "show this help")
		help.Aliases = []string{"h"}
		// With FaultsAreOperands, an unknown option reaches the action as an argument.
		return cmdline.Dialect{Syntax: getopt.POSIX, FaultsAreOperands: true}.Run(ctx, env, &cli.App{
			Name: name, Usage: summary, CustomAppHelpTemplate: scriptHelp,
			Flags: []cli.Flag{
				&cli.BoolFlag{Name: "explain", Usage: "only print the facts behind the decision, as JSON"},
				&cli.StringFlag{Name: "compare", Hidden: true}, // Another node calls this; see ksys.Script.Compare.
				cmdline.VersionFlag("print the version", name+" (haobox) "+version.String(), "version"),
				help,
			},
			Action: func(c *cli.Context) error {
				if c.Args().Present() {
					const isSubcommand = false
					err := fmt.Errorf("unknown argument %q; nothing was done", c.Args().First())
					return usageError(c, err, isSubcommand)
				}
				if err := requireNode(env, name, ksys.ExitMissing); err != nil {
					return err
				}
				s := ksys.NewScript(env, m, name)
				if c.Bool("explain") {
					return exit.With(s.Explain(ctx))
				}
				if c.IsSet("compare") {
					return exit.With(s.Compare(c.String("compare")))
				}
				return exit.With(run(s, ctx))
			},
		}, args)
	}
}

// RunAgent runs the resource agent for the KSYS daemon.
func RunAgent(ctx context.Context, env platform.Env, m ksys.Machine, args []string) error {
	return cmdline.Dialect{FaultsAreOperands: true}.Run(ctx, env, &cli.App{
		CustomAppHelpTemplate: ksys.AgentUsage,
		Action: func(c *cli.Context) error {
			return exit.With(ksys.Agent(ctx, env, m, c.Args().Slice()))
		},
	}, args)
}
