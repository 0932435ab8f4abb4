// Package agentline is the command line of our fence agents. An agent's table of options also gives the keys of
// standard input, the metadata and the help, so the flags are made from it.
package agentline

import (
	"context"
	"fmt"

	"github.com/urfave/cli/v2"

	"github.com/haobox/haobox/applets/applet"
	"github.com/haobox/haobox/applets/internal/cmdline"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/agentproto"
	"github.com/haobox/haobox/internal/util/exit"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/argv"
	"github.com/haobox/haobox/platform/proc"
)

// WithTwoNames is the row of a fence agent whose usual name may be taken by the distribution's agent. It gets a second
// name that only haobox uses.
func WithTwoNames(a *applet.Applet) applet.Entry {
	own := config.OwnAgentName(a.Name)
	return applet.Entry{
		Applet: a, Group: applet.FenceAgents, Aliases: []string{own}, Links: []string{"sbin/" + own, "sbin/" + a.Name},
	}
}

// Run runs a fence agent, which returns its exit status. args[0] is the name of the program. Without further
// arguments, the agent gets a nil command line, which tells it to read its options from standard input.
func Run(
	ctx context.Context, env platform.Env, options []agentproto.Option, args []string,
	agent func(context.Context, platform.Env, *agentproto.CommandLine) int,
) error {
	run := func(line *agentproto.CommandLine) error { return exit.With(agent(ctx, env, line)) }
	if len(args) == 1 {
		AnnounceInput(env, args[0])
		return run(nil)
	}
	return parseAgentLine(ctx, env, options, args, run)
}

// AnnounceInput tells a person at a terminal why an agent without arguments is waiting.
func AnnounceInput(env platform.Env, name string) {
	if proc.IsTerminal(env.Stdin) {
		fmt.Fprintf(env.Stderr, "%s: reading NAME=VALUE lines until Ctrl-D; see '%[1]s --help'\n", name)
	}
}

// parseAgentLine parses the command line of a fence agent, and calls run with the result. It also does so if the line
// cannot be parsed, so that the agent reports the error in its own words and with its own exit status.
func parseAgentLine(
	ctx context.Context, env platform.Env, options []agentproto.Option, args []string,
	run func(*agentproto.CommandLine) error,
) error {
	var line agentproto.CommandLine
	return cmdline.Run(ctx, env, &cli.App{
		Flags: agentFlags(options, &line),
		BashComplete: func(*cli.Context) {
			for _, o := range options {
				if o.Long != "" && !o.Ignored {
					fmt.Fprintln(env.Stdout, "--"+o.Long)
				}
			}
		},
		OnUsageError: func(_ *cli.Context, err error, _ bool) error { return run(&agentproto.CommandLine{Err: err}) },
		Action: func(c *cli.Context) error {
			line.Operands = c.Args().Slice()
			return run(&line)
		},
	}, args)
}

// agentFlags returns flags that add their settings to line. The long and the short names of
// an option are two flags, because a letter may mean another option (agentproto.Option.Redirect).
func agentFlags(options []agentproto.Option, line *agentproto.CommandLine) []cli.Flag {
	flags := make([]cli.Flag, 0, 2*len(options))
	add := func(o *agentproto.Option, dashes, name string, aliases []string) {
		f := &cmdline.FuncFlag{Name: name, Aliases: aliases, Set: cmdline.NeverFails(func(value string) {
			if o.Name == "password" {
				argv.Hide(value) // Otherwise ps(1) would show the password.
			}
			line.Settings = append(line.Settings,
				agentproto.Setting{Name: o.Name, Spelling: dashes + name, Value: value})
		})}
		if o.TakesValue() {
			f.Arg = "value"
		}
		flags = append(flags, f)
	}
	for i := range options {
		o := &options[i]
		if o.Long != "" {
			add(o, "--", o.Long, o.OtherLong)
		}
		for _, letter := range o.Short {
			add(o, "-", string(letter), nil)
		}
	}
	return flags
}
